from __future__ import annotations

import asyncio
from pathlib import Path

import pytest
from noctaya_gateway import lifecycle
from noctaya_gateway.settings import GatewaySettings
from noctaya_service.process.lifecycle import Stop

from .servers import refusing_address


async def test_unusable_tls_files_end_the_start_with_code_1(
    tmp_path: Path, caplog: pytest.LogCaptureFixture
) -> None:
    for name in ("crt", "key", "ca"):
        (tmp_path / name).write_text("not PEM")
    settings = GatewaySettings(
        backend_url=f"http://{refusing_address()}",
        listen_addr="127.0.0.1:0",
        scaler_listen_addr="127.0.0.1:0",
        scaler_tls_cert_file=tmp_path / "crt",
        scaler_tls_key_file=tmp_path / "key",
        scaler_tls_client_ca_file=tmp_path / "ca",
    )
    assert await asyncio.wait_for(lifecycle.serve(settings, stop=Stop()), 20) == 1
    assert "scaler TLS" in caplog.text
