"""Running engines of release 0.5.0 are not restarted to get the defaults of their family."""

from pathlib import Path

import pytest
import yaml
from noctaya_operator.intent.adoption import keep_running_template
from noctaya_operator.kube.objects import Object
from samples import backend, merged, plan, runtime, service

STORED = yaml.safe_load((Path(__file__).parents[4] / "e2e/promises/stored/engines.yaml").read_text())
HEALTH = {"httpGet": {"path": "/health", "port": "http"}}

pytestmark = pytest.mark.parametrize("stored", STORED, ids=[case["runtime"]["family"] for case in STORED])


def applied_template(stored: Object, *, replicas: int = 1, change: Object | None = None) -> object:
    planned = plan(service(**stored["service"]), on=runtime(**merged(stored["runtime"], change or {})))
    live = {"spec": {"replicas": replicas, "template": stored["template"]}}
    return keep_running_template(backend(planned), live, planned)["spec"]["template"]


def test_the_template_is_kept_until_zero_replicas(stored: Object) -> None:
    assert applied_template(stored) == stored["template"]
    assert applied_template(stored, replicas=0) != stored["template"]


@pytest.mark.parametrize(
    "change",
    [
        {"container": {"env": [{"name": "VLLM_CACHE_ROOT", "value": "/elsewhere"}]}},
        {"health": {"readiness": {**HEALTH, "timeoutSeconds": 5}}},
        {"health": {"startup": {**HEALTH, "periodSeconds": 1, "failureThreshold": 600}}},
    ],
)
def test_the_same_settings_roll_out_when_a_user_makes_them(stored: Object, change: Object) -> None:
    assert applied_template(stored, change=change) != stored["template"]
