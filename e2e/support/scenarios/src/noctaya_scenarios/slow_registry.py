"""A registry whose one image takes as long to pull as a scenario wants.

The image is the stub with one more layer. The nodes have the stub, so they wait only for that layer.
"""

import hashlib
import io
import json
import tarfile
import threading
from collections.abc import Iterator
from contextlib import contextmanager, suppress
from dataclasses import dataclass, field
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer
from typing import Final

from noctaya_cluster import Cluster
from noctaya_cluster.host.cluster import HostCluster
from noctaya_engine import images

MEDIA: Final = "application/vnd.oci.image"
MANIFEST: Final = f"{MEDIA}.manifest.v1+json"
TAG: Final = "1"


@dataclass
class SlowImage:
    reference: str = ""
    asked: threading.Event = field(default_factory=threading.Event)
    """Set when a node has asked for the last layer."""
    release: threading.Event = field(default_factory=threading.Event)
    """Set it to let that layer through."""


@contextmanager
def slow_registry(cluster: Cluster, *, seconds: float | None = None) -> Iterator[SlowImage]:
    """Serve the image to the nodes. Its last layer comes after so many seconds, or when it is released."""
    assert isinstance(cluster, HostCluster)
    image, (manifest, config, *layers) = SlowImage(), _blobs()
    blobs = {TAG: manifest} | {_digest(blob): blob for blob in (manifest, config, *layers)}

    class Handler(BaseHTTPRequestHandler):
        def do_HEAD(self) -> None:
            self._send_head()

        def do_GET(self) -> None:
            blob = self._send_head()
            if blob is layers[-1]:
                image.asked.set()
                image.release.wait(seconds)
            with suppress(ConnectionError):  # the node is gone
                self.wfile.write(blob)

        def _send_head(self) -> bytes:
            blob = blobs.get(self.path.partition("?")[0].rpartition("/")[2], b"")
            self.send_response(200 if blob else 404)
            self.send_header("Content-Type", MANIFEST if blob is manifest else "application/octet-stream")
            self.send_header("Content-Length", str(len(blob)))
            self.send_header("Docker-Content-Digest", _digest(blob))
            self.end_headers()
            return blob

        def log_message(self, *_: object) -> None:
            pass

    with ThreadingHTTPServer((cluster.outside, 0), Handler) as server:
        host = f"{cluster.outside}:{server.server_port}"
        cluster.trust_registry(host)
        image.reference = f"{host}/engine:{TAG}"
        threading.Thread(target=server.serve_forever, daemon=True).start()
        try:
            yield image
        finally:
            image.release.set()
            server.shutdown()


def _blobs() -> list[bytes]:
    """Build the manifest, the configuration and the layers, in this order."""
    with tarfile.open(images.ensure("model-stub")["model-stub"].tar) as archive:

        def read(name: str) -> bytes:
            file = archive.extractfile(name)
            assert file is not None
            return file.read()

        (saved,) = json.loads(read("manifest.json"))
        settings, layers = json.loads(read(saved["Config"])), [read(name) for name in saved["Layers"]]
    last = io.BytesIO()
    with tarfile.open(fileobj=last, mode="w") as layer:
        layer.addfile(tarfile.TarInfo("slow"))
    layers.append(last.getvalue())
    settings["rootfs"]["diff_ids"].append(_digest(layers[-1]))
    settings.pop("history", None)
    config = json.dumps(settings).encode()
    manifest = {
        "schemaVersion": 2,
        "mediaType": MANIFEST,
        "config": _descriptor("config.v1+json", config),
        "layers": [_descriptor("layer.v1.tar", each) for each in layers],
    }
    return [json.dumps(manifest).encode(), config, *layers]


def _descriptor(kind: str, blob: bytes) -> dict[str, object]:
    return {"mediaType": f"{MEDIA}.{kind}", "digest": _digest(blob), "size": len(blob)}


def _digest(blob: bytes) -> str:
    return f"sha256:{hashlib.sha256(blob).hexdigest()}"
