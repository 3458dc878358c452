"""The weights of the examples on a CPU: fetched from Hugging Face once, by noctaya-prewarm."""

import argparse
import json
import os
import signal
import subprocess
import sys
import tempfile
import time
from collections.abc import Callable, Iterable, Iterator
from contextlib import ExitStack, contextmanager
from pathlib import Path
from typing import Any

from noctaya_kit import Child
from noctaya_kit.unavailable import in_ci

MODEL = "HuggingFaceTB/SmolLM2-135M-Instruct"
MODELS = (MODEL, "HuggingFaceTB/SmolLM-135M-Instruct")
MODEL_SERVER = "noctaya-llamacpp"
PATIENCE = "60s"  # a person is waiting, so an unreachable hub fails soon


class WeightsUnavailable(Exception):
    """The download failed."""


def folder_of(model: str) -> str:
    return model.rpartition("/")[2].lower()


def models_directory() -> Path:
    """Stands for the claim `models`: $XDG_CACHE_HOME/noctaya/models, by default ~/.cache/noctaya/models."""
    return Path(os.environ.get("XDG_CACHE_HOME") or Path.home() / ".cache") / "noctaya" / "models"


def ensure_weights(models: Path, model: str = MODEL) -> None:
    """Download and convert a model unless it is there. An interruption leaves no partial model.gguf."""
    target = models / folder_of(model) / "model.gguf"
    if target.exists():
        return
    from noctaya_small_models.conversion import write_gguf  # noqa: PLC0415 - loads numpy

    print(f"fetching {model} from {os.environ.get('HF_ENDPOINT') or 'huggingface.co'}, 270 MB")
    target.parent.mkdir(parents=True, exist_ok=True)
    with tempfile.TemporaryDirectory(dir=models, prefix=".fetching-") as folder:
        repository, partial = Path(folder, "repository"), Path(folder, "model.gguf")
        download(model, repository)
        write_gguf(repository, partial)
        partial.replace(target)


def download(model: str, target: Path) -> None:
    settings = {"LISTEN_ADDR": "127.0.0.1:0", "TERMINATION_LOG": os.devnull, "RETRY_LIMIT": PATIENCE}
    arguments = ["download", f"--source=hf://{model}", f"--target={target}"]
    agent = [sys.executable, "-m", "noctaya_prewarm", *arguments]
    environment = {**os.environ, **{f"NOCTAYA_PREWARM_{name}": value for name, value in settings.items()}}
    record: dict[str, Any] = {"msg": "noctaya-prewarm said nothing"}
    with subprocess.Popen(agent, env=environment, stderr=subprocess.PIPE, text=True) as process:
        assert process.stderr
        try:
            for line in process.stderr:
                record = json.loads(line) if line.startswith("{") else {"msg": line.strip()}
                if record.get("state") == "Downloading":
                    print(f"{record['bytesDone'] >> 20} of {record['bytesTotal'] >> 20} MiB")
        except KeyboardInterrupt:
            process.kill()
            raise
    if process.returncode:
        raise WeightsUnavailable(f"{model} can't be fetched: {record['msg']}")


@contextmanager
def fetching(names: Iterable[str], logs: Path, report: Callable[[str], None]) -> Iterator[None]:
    """Fetch models in a process each while the block runs, then wait for them. Raises WeightsUnavailable."""
    with ExitStack() as stack:
        lines_shown = {}
        for name in names:
            command = [sys.executable, "-u", "-m", __name__, name]
            child = Child(name, command, log=logs / f"{folder_of(name)}.log")
            stack.callback(child.stop)
            lines_shown[child] = 0
        yield
        while running := [child for child in lines_shown if child.running]:
            for child in running:
                for line in child.output().splitlines()[lines_shown[child] :]:
                    lines_shown[child] += 1
                    report(line)
            time.sleep(0.1)
        for child in lines_shown:
            if child.exit_code:
                raise WeightsUnavailable(child.last_words(1))


def stand_in(error: WeightsUnavailable, *, models: Path, programs: Path) -> str:
    """Make empty models, and the stub under the engine's name; returns a notice. In CI raises `error`."""
    if in_ci():
        raise error
    for model in MODELS:
        (models / folder_of(model)).mkdir(parents=True)
    (programs / MODEL_SERVER).unlink(missing_ok=True)
    (programs / MODEL_SERVER).symlink_to(Path(sys.executable).with_name("noctaya-model-stub"))
    return f"A stub answers in place of a language model, because {error}"


if __name__ == "__main__":
    parser = argparse.ArgumentParser(description="Download the weights of one model of the demo.")
    parser.add_argument("model")
    wanted = parser.parse_args().model
    signal.signal(signal.SIGTERM, signal.default_int_handler)
    try:
        ensure_weights(models_directory(), model=wanted)
    except WeightsUnavailable as error:
        sys.exit(str(error))
