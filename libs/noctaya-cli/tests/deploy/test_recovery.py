"""What `noctaya deploy` sets against frozen engines, also beside objects of a release that set nothing."""

import json

import pytest
from noctaya_cli.deploy.ownership import ANNOTATION

from .conftest import Deploy
from .store import OWN_SERVICES, RUNTIMES, SERVICE, Store

NOTE = "has no health.liveness, so a frozen engine is not replaced"
NO_LIMIT = "warning: spec.endpoint.stallTimeout is not set"


@pytest.fixture
def older(api: Store, deploy: Deploy) -> None:
    """A runtime with only a startup probe, and a service without a stall timeout."""
    deploy()
    (runtime,) = api.collections[RUNTIMES]
    runtime["spec"]["health"] = {"startup": runtime["spec"]["health"]["startup"]}
    service = api.objects[SERVICE]
    record = json.loads(service["metadata"]["annotations"][ANNOTATION])
    del record["fields"]["spec"]["endpoint"]
    service["spec"]["endpoint"] = {"maxQueue": 100}  # the default of the CRD
    service["metadata"]["annotations"][ANNOTATION] = json.dumps(record)
    api.writes.clear()


@pytest.mark.parametrize(
    ("words", "path"), [((), "/health_generate"), (("--image=a.example/b:1",), "/health")]
)
def test_a_new_service_gets_a_liveness_probe_and_a_stall_timeout(
    api: Store, deploy: Deploy, words: tuple[str, ...], path: str
) -> None:
    assert NOTE not in deploy(*words).stdout
    probe = api.collections[RUNTIMES][0]["spec"]["health"]["liveness"]
    assert (probe["httpGet"]["path"], probe["terminationGracePeriodSeconds"]) == (path, 2)
    assert api.objects[SERVICE]["spec"]["endpoint"] == {"stallTimeout": "10m", "maxQueue": 1024}


@pytest.mark.usefixtures("older")
def test_a_second_run_restarts_no_engine_and_says_what_is_missing(api: Store, deploy: Deploy) -> None:
    said = deploy().stdout
    assert NOTE in said
    assert NO_LIMIT in said
    assert api.writes == []
    moved = deploy("--gateway=models").stdout
    assert NOTE in moved
    assert NO_LIMIT not in moved
    assert "updated LLMService qwen3-8b: metadata.labels.gateway, spec.endpoint.stallTimeout\n" in moved


@pytest.mark.usefixtures("older")
def test_the_limits_of_the_user_stay(api: Store, deploy: Deploy) -> None:
    api.objects[SERVICE]["spec"]["endpoint"] = {"stallTimeout": "1h", "maxQueue": 7}
    for length in (8192, 4096):
        result = deploy(f"--context-length={length}")
        assert result.exit_code == 0
        assert NO_LIMIT not in result.stdout
        assert api.objects[SERVICE]["spec"]["endpoint"] == {"stallTimeout": "1h", "maxQueue": 7}


@pytest.mark.usefixtures("older")
def test_a_new_service_on_an_older_runtime_gets_no_pod_template_which_the_chart_would_refuse(
    api: Store, deploy: Deploy
) -> None:
    assert NOTE in deploy("--name=other").stdout
    assert "podTemplate" not in api.objects[f"{OWN_SERVICES}/other"]["spec"]
    assert not any(RUNTIMES in path for _, path in api.writes)


def test_an_unchanged_model_of_a_file_gets_the_note_too(api: Store, apply: Deploy) -> None:
    text = "models: {chat: hf://org/a}"
    assert NOTE not in apply(text).stdout
    (runtime,) = api.collections[RUNTIMES]
    del runtime["spec"]["health"]["liveness"]
    assert f"chat: warning: the runtime {runtime['metadata']['name']} {NOTE}" in apply(text).stdout
    del api.objects[f"{OWN_SERVICES}/chat"]["spec"]["endpoint"]["stallTimeout"]
    assert NO_LIMIT in apply(text).stdout
