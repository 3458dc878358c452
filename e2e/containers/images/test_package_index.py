"""Settings of the package index reach a build and stay in no image."""

from __future__ import annotations

import base64
import gzip
import io
import secrets
import tarfile
import threading
import zipfile
from collections.abc import Iterator
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer
from pathlib import Path
from typing import Literal

import pytest
from noctaya_engine import Built, Engine
from noctaya_engine.archive import member, read_image
from noctaya_engine.catalogue import IMAGES
from noctaya_engine.images import base_options
from noctaya_engine.package_index import machine_settings

GZIP = b"\x1f\x8b"
WHEEL = "trialpackage-1.0-py3-none-any.whl"
REFERENCE = "localhost/noctaya-trial-package-index:1"
DOCKERFILE = """\
ARG PYTHON_IMAGE=python:3.11-slim-bookworm
FROM ${PYTHON_IMAGE} AS build
RUN python3 -m venv /tools
RUN --mount=type=secret,id=pip,target=/etc/pip.conf --mount=type=secret,id=ca \\
    /tools/bin/pip install --no-cache-dir --root-user-action ignore --target /installed trialpackage
FROM scratch
COPY --from=build /installed /installed
COPY --from=build /etc /etc
COPY --from=build /run /run
"""


def wheel() -> bytes:
    file = io.BytesIO()
    with zipfile.ZipFile(file, "w") as whole:
        whole.writestr("trialpackage.py", "")
        about = "trialpackage-1.0.dist-info"
        whole.writestr(f"{about}/METADATA", "Metadata-Version: 2.1\nName: trialpackage\nVersion: 1.0\n")
        whole.writestr(f"{about}/WHEEL", "Wheel-Version: 1.0\nRoot-Is-Purelib: true\nTag: py3-none-any\n")
        whole.writestr(f"{about}/RECORD", "")
    return file.getvalue()


class Index(ThreadingHTTPServer):
    """A package index with one package, for those who know the password."""

    def __init__(self, password: str) -> None:
        super().__init__(("127.0.0.1", 0), Pages)
        self.expected = "Basic " + base64.b64encode(f"reader:{password}".encode()).decode()
        self.url = f"http://reader:{password}@127.0.0.1:{self.server_port}/simple"


class Pages(BaseHTTPRequestHandler):
    server: Index

    def do_GET(self) -> None:
        if self.headers.get("Authorization") != self.server.expected:
            self.send_response(401)
            self.send_header("WWW-Authenticate", "Basic")
            self.end_headers()
            return
        page = f'<a href="/{WHEEL}">{WHEEL}</a>'.encode()
        self.send_response(200)
        self.send_header("Content-Type", "application/octet-stream" if WHEEL in self.path else "text/html")
        self.end_headers()
        self.wfile.write(wheel() if WHEEL in self.path else page)

    def log_message(self, format: str, *args: object) -> None:
        """Nothing: the test reads no log."""


@pytest.fixture
def password() -> str:
    return f"password-{secrets.token_hex(16)}"


@pytest.fixture
def index(password: str) -> Iterator[Index]:
    with Index(password) as server:
        thread = threading.Thread(target=server.serve_forever, kwargs={"poll_interval": 0.05})
        thread.start()
        yield server
        server.shutdown()
        thread.join()


def held(image: Path, texts: list[bytes]) -> set[bytes]:
    """Those of the texts that are in a layer or in the configuration with its history and labels."""
    return {text for content in unpacked(image) for text in texts if text in content}


def unpacked(image: Path) -> Iterator[bytes]:
    """Yield each file of an image's archive. Docker's containerd store saves the layers compressed."""
    with tarfile.open(image) as archive:
        _, layers = read_image(archive)
        for name in (each.name for each in archive if each.isfile()):
            content = member(archive, name).read()
            if content.startswith(GZIP):
                content = gzip.decompress(content)
            if name in layers:
                # This raises for another compression, in which a search would find nothing.
                tarfile.open(fileobj=io.BytesIO(content), mode="r:").close()
            yield content


@pytest.mark.parametrize("mode", ["w", "w:gz"])
def test_the_search_sees_into_layers_and_history(mode: Literal["w", "w:gz"], tmp_path: Path) -> None:
    (tmp_path / "pip.conf").write_text("in a layer")
    with tarfile.open(tmp_path / "layer", mode) as layer:
        layer.add(tmp_path / "pip.conf")
    (tmp_path / "config").write_text('{"history": [{"created_by": "in the history"}]}')
    (tmp_path / "manifest.json").write_text('[{"Config": "config", "Layers": ["layer"]}]')
    with tarfile.open(tmp_path / "image.tar", "w") as archive:
        for name in ("layer", "config", "manifest.json"):
            archive.add(tmp_path / name, name)
    texts = [b"in a layer", b"in the history"]
    assert held(tmp_path / "image.tar", [*texts, b"nowhere"]) == set(texts)


def test_credentials_get_a_build_its_packages_and_are_in_no_layer_and_no_history(
    bare_engine: Engine, index: Index, password: str, tmp_path: Path
) -> None:
    authorities = tmp_path / "authorities.pem"
    authorities.write_text(f"# {password}\n")
    settings = machine_settings(
        env={"PIP_INDEX_URL": index.url, "REQUESTS_CA_BUNDLE": str(authorities)}, files=(), home=tmp_path
    )
    context = tmp_path / "context"
    context.mkdir()
    (context / "Dockerfile").write_text(DOCKERFILE)
    options = [f"--tag={REFERENCE}", "--no-cache", *base_options(bare_engine, report=print)]
    bare_engine.build_with_index(settings, context, *options)
    saved = tmp_path / "image.tar"
    bare_engine("save", f"--output={saved}", REFERENCE)
    bare_engine("rmi", REFERENCE)
    assert held(saved, [b"trialpackage.py", password.encode()]) == {b"trialpackage.py"}


@pytest.mark.parametrize("name", IMAGES)
def test_no_image_holds_a_setting_of_this_machine(name: str, built: dict[str, Built]) -> None:
    settings = machine_settings()
    texts = [line.encode() for line in settings.pip.splitlines() if "://" in line]
    texts += [value.encode() for value in settings.proxies.values()]
    in_every_bill = b"bomFormat"
    assert held(built[name].tar, [*texts, in_every_bill]) == {in_every_bill}
