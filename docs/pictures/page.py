"""Takes ``page.png``: `noctaya ui` in front of a real run of the demo's two small language models.

They run on CPUs, in a budget of memory for two of three. ``python docs/pictures/page.py`` takes about two
minutes, and needs Chromium and the weights that ``./dev demo`` fetches.
"""

import argparse
import tempfile
import time
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path

import httpx
import yaml
from noctaya_browser.chromium import chromium
from noctaya_browser.processes import served
from noctaya_small_models.weights import MODELS, ensure_weights, folder_of, models_directory
from playwright.sync_api import expect

ROOT = Path(__file__).parents[2]
SERVICES = {"chat": MODELS[0], "summaries": MODELS[1], "support": MODELS[0]}
KEYS = {
    "web-app": "sk-picture-of-the-web-app",
    "batch": "sk-picture-of-the-batch",
    "ada": "sk-picture-of-ada",
}
TRAFFIC = (
    *((second, "chat", "web-app") for second in (0, 3, 6, 40, 44, 47)),
    *((second, "summaries", "batch") for second in (7, 8, 9, 75, 76)),
    (46, "support", "web-app"),
    (77, "support", "ada"),
)
"""When which model is asked, and with which key."""


def manifests() -> str:
    """The quickstart's runtime, and its service under three names."""
    found = [yaml.safe_load(file.read_text()) for file in (ROOT / "examples/quickstart").glob("*.yaml")]
    runtime, service = (
        next(each for each in found if each["kind"] == kind) for kind in ("InferenceRuntime", "LLMService")
    )
    documents = [yaml.safe_dump(runtime)]
    for name, model in SERVICES.items():
        service["metadata"]["name"] = name
        service["spec"]["model"]["source"]["uri"] = f"pvc://models/{folder_of(model)}"
        service["spec"]["scaling"]["scaleDownStabilization"] = "30s"
        service["spec"]["resources"]["fraction"] = {"memory": "1100Mi"}
        service["spec"]["endpoint"]["authentication"] = {"secretRef": {"name": "keys", "key": "api"}}
        documents.append(yaml.safe_dump(service))
    return "---\n".join(documents)


def send_traffic(gateway: str) -> None:
    """Send `TRAFFIC`, and wait for the answers."""

    def ask(request: tuple[int, str, str]) -> None:
        second, model, key = request
        time.sleep(second)
        body = {
            "model": model,
            "max_tokens": 48,
            "messages": [{"role": "user", "content": "Describe the sea."}],
        }
        url, headers = f"{gateway}/chat/completions", {"x-api-key": KEYS[key]}
        httpx.post(url, json=body, headers=headers, timeout=120, trust_env=False).raise_for_status()

    with ThreadPoolExecutor(len(TRAFFIC)) as pool:
        list(pool.map(ask, TRAFFIC))


def take(folder: Path, output: Path) -> None:
    """Run the models, use them, and try one in the page."""
    (folder / "all.yaml").write_text(manifests())
    (folder / "keys").mkdir()
    (folder / "keys/api").write_text("".join(f"{key} name={name}\n" for name, key in KEYS.items()))
    arguments = [str(folder / "all.yaml"), f"--volume=models={models_directory()}", "--host-memory=3Gi"]
    arguments += [f"--secret=keys={folder / 'keys'}", "--gateway-env=NOCTAYA_READY_GRACE=2s"]
    with served(folder, arguments) as running, chromium() as browser:
        send_traffic(running.gateway)
        page = browser.new_page(viewport={"width": 1360, "height": 800}, device_scale_factor=1.5)
        page.goto(running.page)
        page.get_by_label("API key").fill(KEYS["ada"])
        page.get_by_label("Try it").fill("Write one sentence about the moon.")
        page.get_by_role("button", name="Send").click()
        expect(page.locator("#progress")).to_contain_text("done after", timeout=120_000)
        page.wait_for_timeout(3000)  # until the usage of that answer is shown
        page.locator("#answer").evaluate("(box) => { box.scrollTop = 0; }")  # it follows a long answer's end
        page.screenshot(path=output, full_page=True)


if __name__ == "__main__":
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("--output", type=Path, default=Path(__file__).with_suffix(".png"))
    options = parser.parse_args()
    for each in MODELS:
        ensure_weights(models_directory(), each)
    with tempfile.TemporaryDirectory(prefix="noctaya-page-") as scratch:
        take(Path(scratch), options.output)
