"""Two engines with standby behind `noctaya run`: vLLM and the stub, two stubs, and two vLLMs."""

from collections.abc import Iterator
from concurrent.futures import ThreadPoolExecutor, wait
from pathlib import Path

import httpx
import psutil
import pytest
from noctaya_engine_contract.clients import QUESTION, WHO, Call
from noctaya_engine_contract.families import VLLM
from noctaya_engine_contract.long_answer import long_answer
from noctaya_engine_contract.manifests import standby_manifests
from noctaya_engine_contract.run import TIMEOUT, Run
from noctaya_kit import until
from noctaya_small_models.catalogue import MAIN, NEIGHBOUR

pytestmark = pytest.mark.timeout(900)

WITH_VLLM = [pytest.param(engines, marks=pytest.mark.release) for engines in ("vllm and stub", "vllm")]
DEVELOPMENT_ROUTES = (
    *("POST /sleep", "POST /wake_up", "GET /is_sleeping", "POST /collective_rpc", "GET /server_info"),
    *("POST /pause", "POST /abort_requests", "POST /reset_prefix_cache", "POST /update_weights"),
    *("POST /sleep/", "POST /%73leep", "POST //sleep"),
)


@pytest.fixture(params=["stub", *WITH_VLLM])
def run(request: pytest.FixtureRequest, tmp_path: Path) -> Iterator[Run]:
    run = Run(VLLM, tmp_path, stub=request.param == "stub", stub_neighbour="and stub" in request.param)
    run.manifests = standby_manifests()
    for service in run.manifests[1:]:
        service["spec"]["scaling"] |= {"minRunTime": "0s", "maxWait": "200ms", "yieldAfterIdle": "100ms"}
    try:
        run.start()
        yield run
    finally:
        run.close()


def greedy(run: Run, model: str) -> object:
    return Call(run.url, "chat", model, members=WHO).send().content


def state(run: Run, model: str) -> str:
    services = run.http.get("/noctaya/services").raise_for_status().json()["services"]
    return str(next(each for each in services if each["name"] == model).get("standby", {}).get("state"))


def engine_of(run: Run, model: str) -> psutil.Process:
    (engine,) = psutil.Process(run.engine_pid(model)).children()
    return engine


def test_two_engines_swap_without_a_start(run: Run) -> None:
    answers = {model: greedy(run, model) for model in (MAIN, NEIGHBOUR)}
    engines = {model: engine_of(run, model) for model in answers}
    assert answers[MAIN] != answers[NEIGHBOUR]
    for model, other in [(MAIN, NEIGHBOUR), (NEIGHBOUR, MAIN)]:
        assert greedy(run, model) == answers[model]
        until(lambda: state(run, other) == "standby")  # noqa: B023

    tokens = 750 if run.stub else 50  # unlike vLLM, the stub is no slower on a busy machine
    with ThreadPoolExecutor(1) as pool, long_answer(run, MAIN, tokens) as stream:
        waiting = pool.submit(greedy, run, NEIGHBOUR)
        until(lambda: state(run, MAIN) == "draining", every=0.02)
        assert not waiting.done()
        assert list(stream)[-1].choices[0].finish_reason == "length"
        assert waiting.result() == answers[NEIGHBOUR]

    assert greedy(run, MAIN) == answers[MAIN]
    check_development_routes_are_closed(run, MAIN)
    assert greedy(run, MAIN) == answers[MAIN]
    assert {model: engine_of(run, model) for model in answers} == engines
    check_sleep_routes(run, MAIN)

    processes = [process for engine in engines.values() for process in (engine, *engine.children(True))]
    run.stop()
    until(lambda: not any(process.is_running() for process in processes), what="all processes are gone")


def check_development_routes_are_closed(run: Run, model: str) -> None:
    for route in DEVELOPMENT_ROUTES:
        method, path = route.split()
        body = {"model": model, "method": "sleep"}
        assert run.http.request(method, run.url + path, json=body).status_code in {400, 403}, route
        assert run.http.request(method, run.engine_url(model) + path, json=body).status_code == 403, route


def check_sleep_routes(run: Run, model: str) -> None:
    """What the stub imitates. The test takes the supervisor's place, with the secret of its own child."""
    secret = {"x-noctaya-secret": engine_of(run, model).environ()["NOCTAYA_ENGINE_SECRET"]}
    url = run.engine_url(model)
    body = {"model": model, "prompt": QUESTION, "max_tokens": 1}
    long = body | {"max_tokens": VLLM.longest_answer, "ignore_eos": True, "stream": True}
    with (
        httpx.Client(base_url=url, headers=secret, timeout=TIMEOUT, trust_env=False) as engine,
        ThreadPoolExecutor(1) as pool,
    ):
        assert engine.get("/is_sleeping").json() == {"is_sleeping": False}
        assert engine.post("/wake_up").json() == {"status": "awake", "tags": None}
        assert (engine.get("/sleep").status_code, engine.post("/sleep?mode=x").status_code) == (405, 400)
        with engine.stream("POST", "/v1/completions", json=long) as stream:
            lines = stream.iter_lines()
            next(lines)
            assert engine.post("/sleep").json() == {"status": "sleeping", "level": 1}
            assert any('"finish_reason":"abort"' in line for line in lines)
        assert engine.post("/sleep?mode=wait").json() == {"status": "sleeping", "level": 1}
        assert engine.get("/is_sleeping").json() == {"is_sleeping": True}
        assert engine.get("/health").status_code == 200
        hanging = pool.submit(engine.post, "/v1/completions", json=body)
        answered_asleep = wait([hanging], timeout=1).done
        assert engine.post("/wake_up").json() == {"status": "awake", "tags": None}
        assert not answered_asleep
        assert hanging.result().is_success
