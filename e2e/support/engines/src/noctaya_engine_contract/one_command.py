"""`noctaya run MODEL` with default settings, in a home folder of its own."""

import os
from collections.abc import Iterator
from contextlib import contextmanager
from pathlib import Path

import httpx
from noctaya_kit import Child, json_lines, until
from noctaya_parts import ensure
from noctaya_parts.cache import user_cache

QUESTION = [{"role": "user", "content": "What is the capital of France?"}]
OLLAMA_WITH_ONE_THREAD = """#!/bin/sh
[ "$1 $3" != "create -f" ] || echo "PARAMETER num_thread 1" >> "$4"
exec "{program}" "$@"
"""
"""Ollama has no variable like LLAMA_ARG_THREADS, so this script adds a line to each Modelfile."""


def environment_of(home: Path, programs: str, *, hub: str = "") -> dict[str, str | None]:
    """The variables to set or unset on a machine whose only engines are `programs`, separated by spaces."""
    (home / "bin").mkdir(exist_ok=True)
    for path in ensure(*programs.split()).values():
        if (program := home / "bin" / path.name).exists():
            continue
        if path.name == "ollama":
            program.write_text(OLLAMA_WITH_ONE_THREAD.format(program=path))
            program.chmod(0o755)
        else:
            program.symlink_to(path)
    return {
        "PATH": f"{home / 'bin'}:/usr/bin:/bin",
        "HOME": str(home),
        "HF_ENDPOINT": hub or os.environ.get("HF_ENDPOINT"),
        "LLAMA_ARG_THREADS": "1",  # on busy cores, threads spin while they wait for each other
        "LLAMA_LOG_VERBOSITY": "4",  # for the sizes of llama-server's buffers
        "VLLM_CACHE_ROOT": str(user_cache() / "vllm"),  # an empty one adds 16 CPU seconds to a start
        **dict.fromkeys(("XDG_CACHE_HOME", "XDG_STATE_HOME", "XDG_CONFIG_HOME", "KUBECONFIG", "PYTHONPATH")),
    }


@contextmanager
def serving(
    noctaya: Path, home: Path, programs: str, *words: str, hub: str = "", exit_codes: tuple[int, ...] = (0,)
) -> Iterator[httpx.Client]:
    """`noctaya run WORDS` in `home`, with only the engines `programs`."""
    env, events = environment_of(home, programs, hub=hub), home / "events"
    events.unlink(missing_ok=True)
    command = ["sh", "-c", 'cd && exec "$@"', "sh", str(noctaya), "run", "--logs", "--port=0"]
    run = Child("noctaya run", [*command, f"--events={events}", *words], log=home / "log", env=env)

    def find_url() -> str | None:
        run.check_running()
        return next((str(event["url"]) for event in json_lines(events) if event.get("url")), None)

    try:
        with httpx.Client(base_url=until(find_url, within=300), timeout=600, trust_env=False) as client:
            yield client
    finally:
        code = run.stop(grace=60)
        print((home / "log").read_text(errors="replace")[-10_000:])  # shown with a failure
    assert code in exit_codes


def ask(client: httpx.Client, model: str) -> str:
    """The model's answer to `QUESTION`."""
    body = {"model": model, "messages": QUESTION, "max_tokens": 12, "temperature": 0}
    answer = client.post("/chat/completions", json=body)
    assert answer.is_success, answer.text
    return str(answer.json()["choices"][0]["message"]["content"])
