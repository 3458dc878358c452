"""A client inside the cluster, to which network policies apply."""

from collections.abc import Iterator
from contextlib import contextmanager
from dataclasses import dataclass

from noctaya_scenarios.lab import Lab
from noctaya_scenarios.manifests import STUB_IMAGE
from noctaya_scenarios.scene import Scene

FETCH = """
import sys, urllib.request
body = sys.argv[2].encode() if len(sys.argv) > 2 else None
request = urllib.request.Request(sys.argv[1], body, {"content-type": "application/json"})
try:
    with urllib.request.urlopen(request, timeout=90 if body else 4) as answer:
        print(answer.status, answer.read().decode())
except OSError as error:
    print(type(error).__name__)
"""
WAIT = "import time; time.sleep(3600)"
QUESTION = '{"model": "stub", "messages": [], "max_tokens": 2}'


@dataclass(frozen=True)
class Visitor:
    scene: Scene

    def fetch(self, url: str, *body: str) -> str:
        """Returns status and body, or the name of the error. With a body, the request is a POST."""
        return self.scene.python("visitor", FETCH, url, *body)

    def gets(self, url: str) -> bool:
        return self.fetch(url).split(" ")[0] == "200"


@contextmanager
def visiting(lab: Lab, name: str, **labels: str) -> Iterator[Visitor]:
    """A Pod in a new namespace that has these labels."""
    with lab.scene(name) as scene:
        prefixed = {f"serving.noctaya.io/{label}": value for label, value in labels.items()}
        lab.api.merge(f"/api/v1/namespaces/{scene.namespace}", {"metadata": {"labels": prefixed}})
        container = {"name": "visitor", "image": STUB_IMAGE, "command": ["python3", "-c", WAIT]}
        scene.run_pod("visitor", {"containers": [container], "terminationGracePeriodSeconds": 0})
        yield Visitor(scene)
