"""`docker compose up`, as the guide prints it."""

import json
import re
import secrets
import shlex
from collections.abc import Callable, Iterator
from typing import Any, Final

import pytest
from noctaya_engine.package_index import PIP_VARIABLE, machine_settings
from noctaya_kit import until
from noctaya_pages.commands import printed_commands

from .user import LAG, User

pytestmark = pytest.mark.timeout(3600)

UP, STATUS, ADD_KEY = (
    command for command in printed_commands("docs/guides/service.md") if command.startswith("docker compose ")
)
QUESTION: Final = {
    "model": "chat",
    "messages": [{"role": "user", "content": "What is the capital of France?"}],
    "max_tokens": 200,
    "temperature": 0,
}
ASK: Final = f"curl -sS -H content-type:application/json -d {shlex.quote(json.dumps(QUESTION))}"
FREE_PORTS: Final = """
services:
  noctaya:
    ports: !override ["127.0.0.1::8080"]
  open-webui:
    ports: !override ["127.0.0.1::8080"]
"""
Shell = Callable[[str], str]


@pytest.fixture(scope="module")
def shell(user: User, hub: str | None) -> Iterator[Shell]:
    """Runs a command in the folder of compose.yaml, whose containers are up."""
    folder = user.clone / "container"
    owner = folder.stat()
    if hub:
        user.env |= machine_settings().env
    (folder / "compose.override.yaml").write_text(json.dumps(inside_own_docker(hub)) if hub else FREE_PORTS)
    (folder / ".env").write_text(f"RUN_AS={owner.st_uid}:{owner.st_gid}\n")
    # The project `noctaya` may be the user's own, with weights and chats in its volumes.
    user.env["COMPOSE_PROJECT_NAME"] = f"noctaya-test-{secrets.token_hex(4)}"

    def run(command: str) -> str:
        return user.run(f"cd container && {command}")

    try:
        run(UP)
        yield run
    finally:
        run("docker compose logs --tail=40; docker compose down --volumes --rmi=local")


def inside_own_docker(hub: str) -> dict[str, Any]:
    """Return the settings that lead the build to this machine's package index, and the run to the hub."""
    given = {"pip": {"environment": PIP_VARIABLE}}
    if bundle := machine_settings().files.get("ca"):
        given["ca"] = {"file": str(bundle)}
    service = {"build": {"network": "host", "secrets": list(given)}, "environment": {"HF_ENDPOINT": hub}}
    return {"services": {"noctaya": service}, "secrets": given}


def ask(shell: Shell, key: str = "none") -> str:
    port = "$(docker compose port noctaya '8080')"
    return shell(f"{ASK} -H 'authorization: Bearer {key}' http://{port}/v1/chat/completions")


def test_the_model_answers_at_the_published_port_and_to_open_webuis_container(shell: Shell) -> None:
    until(lambda: re.search(r"chat +asleep", shell(STATUS)), within=LAG, every=3, what="chat is downloaded")
    assert "Paris" in ask(shell)

    request = f'{ASK} -H "authorization: Bearer $OPENAI_API_KEY" $OPENAI_API_BASE_URL/chat/completions'
    assert "Paris" in shell(f"docker compose exec open-webui sh -c {shlex.quote(request)}")


def test_an_engine_has_shared_memory(shell: Shell) -> None:
    size = shell("docker compose exec noctaya df --block-size=1M --output=size /dev/shm").split()[-1]
    assert int(size) >= 1024


def test_keys_outlast_the_containers(shell: Shell) -> None:
    (key,) = set(re.findall(r"sk-\S+", shell(ADD_KEY)))
    shell("""docker compose exec open-webui sh -c 'echo lasting > "$WEBUI_SECRET_KEY_FILE"'""")

    shell("docker compose down && docker compose up --detach")

    assert "lasting" in shell("""docker compose exec open-webui sh -c 'cat "$WEBUI_SECRET_KEY_FILE"'""")
    assert "invalid_api_key" in ask(shell)
    assert "Paris" in ask(shell, key)
