"""Only a cluster whose gateway would overfill llama-server's spare slots gets `concurrency: 1`."""

import pytest
from noctaya_api.v1alpha1 import LLMService
from noctaya_cli.cluster.access import SERVICES
from noctaya_cli.deploy import lookup

from . import samples
from .conftest import Deploy
from .samples import Object
from .store import SERVICE, Store

OF_0_8: Object = {"keepWarm": {}, "overflowAfter": {}}


@pytest.mark.parametrize(("schema", "concurrency"), [(OF_0_8, 1), (LLMService.model_json_schema(), None)])
def test_concurrency_follows_the_clusters_version(
    api: Store, deploy: Deploy, monkeypatch: pytest.MonkeyPatch, schema: Object, concurrency: int | None
) -> None:
    monkeypatch.setattr(lookup, "inspect_model", lambda uri, **_: samples.gguf())
    api.objects[f"/openapi/v3{SERVICES}"] = schema
    assert deploy("--", "--kv-unified").exit_code == 0
    assert api.objects[SERVICE]["spec"]["scaling"].get("concurrency") == concurrency
