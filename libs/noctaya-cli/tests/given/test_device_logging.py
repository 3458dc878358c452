"""An installed llama-server is asked to log where its weights are, which 1.0.0 doesn't do by default."""

import platform

import pytest
from noctaya_cli.local.plan.loading import make_plans

from .conftest import Host
from .test_builds import CUDA, _new_process, llama  # noqa: F401 - a fixture
from .test_together import RAM

VERBOSITY = "LLAMA_ARG_LOG_VERBOSITY"
METAL = "MTL0: Apple M4 (18186 MiB, 18185 MiB free)"


@pytest.mark.parametrize(("devices", "level"), [([CUDA], "4"), ([METAL], "4"), ([], None)])
def test_an_engine_with_an_accelerator_logs_its_devices(
    host: Host, monkeypatch: pytest.MonkeyPatch, devices: list[str], level: str | None
) -> None:
    monkeypatch.setattr(platform, "system", lambda: "Darwin" if METAL in devices else "Linux")
    monkeypatch.setattr(platform, "machine", lambda: "arm64")
    llama(host, *devices)
    (plan,) = make_plans(host.options("a.gguf", env=RAM), path=host.path)
    assert plan.container.process_environment(port=1, base={}).get(VERBOSITY) == level
    description = plan.endpoint.served.description
    assert bool(description.device_memory) is bool(devices)
