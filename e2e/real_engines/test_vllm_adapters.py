"""Adapters come, change and go on a running vLLM, and each answer is that of vLLM alone."""

import threading
from collections.abc import Iterator, Mapping
from concurrent.futures import ThreadPoolExecutor
from contextlib import contextmanager
from pathlib import Path

import httpx
import pytest
from noctaya_engine_contract.fine_tunes import ARGUMENTS, BASE, CONTEXT, VARIABLES, FineTunes, train
from noctaya_kit import Child, free_ports, until
from noctaya_kit.child import start_server
from noctaya_parts import ensure
from noctaya_small_models.random_checkpoint import write_random_checkpoint

pytestmark = [pytest.mark.xdist_group("others"), pytest.mark.timeout(1200), pytest.mark.release]
SEEDS = {"sql": 1, "law": 2, "retrained": 3, "poems": 4}
MESSAGES = [{"role": "user", "content": " ".join(map(str, range(60)))}]
"""Longer than a block of the prefix cache."""
Answer = tuple[str, float]
"""The text, and the sum of its logprobs."""


def ask(http: httpx.Client, name: str) -> Answer | None:
    """Return None for an unknown name."""
    body = {"model": name, "messages": MESSAGES, "max_tokens": 4, "temperature": 0, "logprobs": True}
    response = http.post("/chat/completions", json=body)
    if response.status_code == 404:
        return None
    assert response.is_success, response.text
    assert response.json()["model"] == name
    (choice,) = response.json()["choices"]
    return choice["message"]["content"], sum(each["logprob"] for each in choice["logprobs"]["content"])


def answers_alone(base: Path, folder: Path) -> dict[str, Answer | None]:
    """Ask a vLLM without Noctaya and without a prefix cache, which gets the adapters at its start."""
    command = [str(ensure("vllm")["vllm"]), "serve", str(base), f"--served-model-name={BASE}", *ARGUMENTS]
    command += [f"--max-model-len={CONTEXT}", "--enforce-eager", "--no-enable-prefix-caching"]
    command += ["--host=127.0.0.1", "--enable-lora", "--lora-modules"]
    command += [f"{name}={train(folder / name, base, seed)}" for name, seed in SEEDS.items()]
    with httpx.Client(timeout=600, trust_env=False) as http:

        def start() -> Child:
            (port,) = free_ports(1)
            http.base_url = httpx.URL(f"http://127.0.0.1:{port}/v1")
            return Child("vllm", [*command, f"--port={port}"], log=folder / "log", env=VARIABLES)

        engine = start_server(start, lambda: http.get("/models"), within=600)
        try:
            return {name: ask(http, name) for name in (BASE, *SEEDS)}
        finally:
            engine.stop(grace=60)  # SIGKILL would leave its core running


class Judge:
    """Tells by the answers of vLLM alone which weights have answered."""

    def __init__(self, http: httpx.Client, alone: Mapping[str, Answer | None]) -> None:
        self._http, self._alone = http, alone

    def who_answers(self, name: str) -> str | None:
        if (answer := ask(self._http, name)) is None:
            return None
        same = [weights for weights, own in self._alone.items() if own == pytest.approx(answer, abs=1e-3)]
        assert len(same) == 1, (name, answer, self._alone)
        return same[0]

    def next_to_answer(self, name: str, *, after: str | None) -> str | None:
        """Ask until other weights answer, and return the first of them."""
        (found,) = until(lambda: {self.who_answers(name)} - {after}, every=0.2, within=120)
        return found

    @contextmanager
    def traffic(self, *names: str) -> Iterator[None]:
        """Keep asking for these names at once, and require that each gives its own answer."""
        done = threading.Event()

        def keep_asking(name: str) -> None:
            assert self.who_answers(name) == name
            while not done.wait(0.2):
                assert self.who_answers(name) == name

        with ThreadPoolExecutor() as pool:
            asking = pool.map(keep_asking, names)
            try:
                yield
            finally:
                done.set()
            list(asking)


def test_an_adapter_is_added_retrained_broken_and_removed_without_a_restart(tmp_path: Path) -> None:
    base = write_random_checkpoint(tmp_path / BASE)
    alone = answers_alone(base, tmp_path / "alone")
    for name in ("sql", "law", "poems"):
        train(tmp_path / name, base, SEEDS[name])
    run = FineTunes(tmp_path, base)
    run.declare("sql")
    with run.running() as http:
        judge = Judge(http, alone)
        assert judge.who_answers("sql") == "sql"
        with judge.traffic(BASE, "sql"):
            run.declare("sql", "law")
            assert judge.next_to_answer("law", after=None) == "law"

            train(tmp_path / "law", base, SEEDS["retrained"])
            assert judge.next_to_answer("law", after="law") == "retrained"

            # With these names of tensors, vLLM alone would give the base's answer.
            weights = tmp_path / "law/adapter_model.safetensors"
            weights.write_bytes(weights.read_bytes().replace(b".layers.", b".blocks."))
            until(lambda: run.variants()["law"]["state"] == "failed", every=1, within=120)
            status = run.variants()["law"]
            assert "blocks" in status["message"]
            assert judge.who_answers("law") == "retrained"

            run.declare("sql", "poems")
            assert judge.next_to_answer("law", after="retrained") is None
            assert judge.who_answers(f"law-{status['digest']}") is None  # vLLM still has it
        assert len(run.events("replica_starting")) == 1

        run.fall_asleep()
        for name in ("poems", "sql", BASE):  # no engine has loaded the first so far
            assert judge.who_answers(name) == name
        assert len(run.events("replica_starting")) == 2

        proven = run.variants()["poems"]["digest"]
        train(tmp_path / "poems", base, SEEDS["retrained"])
        (digest,) = until(lambda: {run.variants()["poems"]["digest"]} - {proven}, every=1, within=120)
        # The flaw comes after the check, so that no better check can take it from this test.
        (copy,) = tmp_path.rglob(f"poems-{digest}/adapter_model.safetensors")
        copy.write_bytes(copy.read_bytes().replace(b".v_proj.", b".x_proj."))
        assert judge.who_answers("poems") == "poems"
        until(lambda: run.variants()["poems"]["state"] == "failed", every=1, within=120)
        status = run.variants()["poems"]
        assert (status["digest"], "could not be loaded" in status["message"]) == (proven, True)
        assert judge.who_answers("poems") == "poems"
