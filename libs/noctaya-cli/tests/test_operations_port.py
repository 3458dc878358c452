"""`noctaya run` with an operations port."""

import re
import signal
from dataclasses import replace

import httpx
import pytest
from noctaya_cli.errors import OptionError
from noctaya_cli.local.inputs.options import RunOptions
from noctaya_cli.local.plan.gateway_plan import operations_address
from noctaya_cli.local.plan.ports import PortPool
from noctaya_kit import eventually, free_ports

from .running import Run, ask

GATEWAY = """
apiVersion: serving.noctaya.io/v1alpha1
kind: LLMGateway
metadata: {name: all}
spec: {operationsPort: 8081, aliases: {other: one}}
"""
OPTIONS = RunOptions(
    files=[], volumes={}, secrets={}, host="127.0.0.1", port=0, logs=False, events=None,
    gateway_settings={}, aliases={},
)  # fmt: skip


@pytest.mark.slow
@pytest.mark.parametrize(
    ("gateway", "options"), [("", ("--operations-port", "0")), (GATEWAY, ())], ids=["flag", "field"]
)
async def test_the_pages_move_and_the_run_still_reads_them(
    run: Run, client: httpx.AsyncClient, gateway: str, options: tuple[str, ...]
) -> None:
    run.add("one", idle="300s")
    run.manifests += gateway
    (url,) = await run.start(*options)
    (operations,) = re.findall(r"served only at (http://127\.0\.0\.1:\d+)", run.output)
    assert (await ask(client, url, "one")).status_code == 200
    for page in ("/metrics", "/noctaya/services"):
        assert (await client.get(url.removesuffix("/v1") + page)).status_code == 404
        assert (await client.get(operations + page)).status_code == 200
    await eventually(lambda: run.events("first_byte"))
    assert run.end(signal.SIGTERM) == 0


def test_the_gateways_variable_wins_and_gets_a_real_port() -> None:
    options = replace(OPTIONS, gateway_settings={"NOCTAYA_OPERATIONS_LISTEN_ADDR": "[::1]:0"})
    pool = PortPool()
    host, port = operations_address(replace(options, operations_port=1), [], pool) or ("", 0)
    assert (host, port in pool) == ("::1", True)
    assert operations_address(OPTIONS, [], pool) is None


def test_the_operations_port_is_not_the_shared_one() -> None:
    pool, (first,) = PortPool(), free_ports(1)
    with pytest.raises(OptionError, match="must differ from --port"):
        operations_address(replace(OPTIONS, port=first, operations_port=first), [], pool)
