"""One run, one `noctaya ui` and one browser for all tests. Each test has a service of its own."""

import json
import sys
from collections.abc import Iterator
from pathlib import Path

import pytest
from noctaya_browser.chromium import chromium
from noctaya_browser.processes import Served, served
from playwright.sync_api import Browser, BrowserContext, Page, expect

KEY = "sk-0123456789abcdef0123"
SERVICES = (
    "broken",
    "cancelled",
    "locked",
    "nearby",
    "pressed",
    "untouched",
    "vectors",
    "weigher",
    "whisper",
)
TASKS = {"vectors": "embed", "weigher": "rerank", "whisper": "transcribe"}
VARIANTS = [{"name": f"tenant-{each}", "defaults": {"seed": each}} for each in range(200)]
TIMEOUT = 120_000
"""Milliseconds; only a failure takes that long."""
MANIFESTS = """
apiVersion: serving.noctaya.io/v1alpha1
kind: InferenceRuntime
metadata: {{name: {name}}}
spec:
  vendor: cpu
  family: custom
  container:
    image: example/stub
    command: {command}
    args: [--host, 127.0.0.1, --port, "8000"]
    env: [{{name: GATE, value: "{gate}"}}]
    port: {{}}
  health:
    startup:
      {{httpGet: {{path: /health, port: http}}, periodSeconds: 1, timeoutSeconds: 30, failureThreshold: 300}}
    readiness: {{httpGet: {{path: /health, port: http}}, periodSeconds: 5, timeoutSeconds: 30}}
---
apiVersion: serving.noctaya.io/v1alpha1
kind: LLMService
metadata: {{name: {name}}}
spec:
  model: {{source: {{uri: "pvc://models/{name}"}}, task: {task}}}
  runtime: {{name: {name}}}
  endpoint: {endpoint}
  variants: {variants}
"""


@pytest.fixture(scope="session")
def folder(tmp_path_factory: pytest.TempPathFactory) -> Path:
    """Of the run. A service's engine loads once there is a file of its name here."""
    return tmp_path_factory.mktemp("run")


@pytest.fixture(scope="session")
def running(folder: Path) -> Iterator[Served]:
    engine = [sys.executable, str(Path(__file__).with_name("engine.py"))]
    documents = []
    for name in SERVICES:
        (folder / "models" / name).mkdir(parents=True)
        endpoint = "{authentication: {secretRef: {name: keys, key: api}}}" if name == "locked" else "{}"
        gate = "-" if name == "broken" else folder / name
        flags = ["--stub-family=llamacpp", "--model", "m.gguf", "--embeddings"] if name == "vectors" else []
        command = json.dumps([*engine, *flags])
        documents.append(
            MANIFESTS.format(
                name=name,
                command=command,
                gate=gate,
                endpoint=endpoint,
                task=TASKS.get(name, "null"),
                variants=json.dumps(VARIANTS if name == "nearby" else []),
            )
        )
    (folder / "all.yaml").write_text("---".join(documents))
    (folder / "keys").mkdir()
    (folder / "keys/api").write_text(f"{KEY} name=ada\n")
    options = [f"--volume=models={folder / 'models'}", f"--secret=keys={folder / 'keys'}", "--accelerators=8"]
    with served(folder, [str(folder / "all.yaml"), *options, "--gateway-env=NOCTAYA_READY_GRACE=0s"]) as it:
        yield it


@pytest.fixture(scope="session")
def browser() -> Iterator[Browser]:
    expect.set_options(timeout=TIMEOUT)
    with chromium() as started:
        yield started


@pytest.fixture(scope="session")
def context(browser: Browser) -> Iterator[BrowserContext]:
    with browser.new_context(viewport={"width": 1280, "height": 800}, reduced_motion="reduce") as made:
        made.set_default_timeout(TIMEOUT)
        yield made


@pytest.fixture(scope="session")
def faults() -> list[str]:
    """What the page has thrown, run of markup, or asked of another server."""
    return []


@pytest.fixture(scope="session")
def tab(context: BrowserContext, running: Served, faults: list[str]) -> Page:
    """Shared, since a new one costs seconds of CPU."""
    tab, own = context.new_page(), running.page.partition("#")[0]
    tab.on("pageerror", lambda error: faults.append(f"thrown: {error.stack}"))
    tab.on("dialog", lambda dialog: faults.append(f"dialog: {dialog.message}"))
    tab.on("request", lambda sent: None if sent.url.startswith(own) else faults.append(sent.url))
    tab.on("console", lambda line: faults.append(line.text) if "Content Security" in line.text else None)
    tab.goto(running.page)
    return tab


@pytest.fixture
def page(tab: Page, faults: list[str]) -> Iterator[Page]:
    """The page, freshly loaded."""
    faults.clear()
    tab.reload()
    expect(tab.locator("#model-count")).to_have_text(f"{len(SERVICES)} models")
    yield tab
    tab.unroute_all(behavior="ignoreErrors")
    assert tab.evaluate("document.querySelectorAll('main :is(img, script, b)').length") == 0
    assert not tab.context.cookies()
    assert not faults
