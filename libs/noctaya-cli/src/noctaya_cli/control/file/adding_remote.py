"""`noctaya add` for a remote model: one question to its server, and only then the edit."""

import asyncio
import json
import os
import ssl
from collections.abc import Callable
from dataclasses import dataclass, replace
from http import HTTPStatus
from pathlib import Path
from typing import Final
from urllib.request import getproxies_environment

import httpx
from noctaya_api.aliases import is_model_name
from noctaya_api.hub_page import read_address
from noctaya_service.no_proxy import is_exempt
from pydantic import ValidationError

from noctaya_cli.control.file.adding import check_name
from noctaya_cli.control.file.following import command_for, wait_for_runs
from noctaya_cli.errors import OptionError
from noctaya_cli.local.directory.runs import Run
from noctaya_cli.models.file.editing import Editor
from noctaya_cli.models.file.fields import RemoteFields
from noctaya_cli.models.file.reading import ModelsFile, read_models_file
from noctaya_cli.models.file.remote import RemoteEntry, plain_http_warning, read_remote_key
from noctaya_cli.models.file.splicing import with_value
from noctaya_cli.models.naming import full_name, name_meant
from noctaya_cli.models.on_disk.other_sources import name_on_ollama_page
from noctaya_cli.models.settings.arguments import with_home
from noctaya_cli.models.settings.kinds import suggestion

TIMEOUT: Final = 20.0
"""Seconds for the server's whole answer."""
MAX_BYTES: Final = 16 << 20
_BY_HAND: Final = "To add the model without this check, write it into the models file"


@dataclass(frozen=True, slots=True, kw_only=True)
class RemoteAddition:
    """What the command line asks for. `source` is a URL, or the name of one of the file's remote models."""

    path: Path
    source: str
    name: str | None
    model: str | None
    key_file: str | None
    replace: bool
    context: str | None = None


def names_remote(source: str, path: Path) -> bool:
    """Tell an API's address, or a remote model's name, from the place of a model's files."""
    if not source.lower().startswith(("http://", "https://")):
        may_be_name = "://" not in source and not os.path.lexists(source) and path.is_file()
        return may_be_name and _remote_named(read_models_file(path), source) is not None
    is_hub = name_on_ollama_page(source) or read_address(f"{source.split('/')[2]}/org/name") is not None
    return not (is_hub or source.partition("?")[0].lower().endswith((".gguf", ".safetensors")))


def _remote_named(file: ModelsFile, text: str) -> RemoteEntry | None:
    name = name_meant(text, [each.name for each in file.models])
    return next((each for each in file.remotes if each.name == name), None)


def add_remote(addition: RemoteAddition, *, say: Callable[[str], None]) -> None:
    """Raises OptionError; the file is then unchanged, unless the message is about a run."""
    check_name(addition.name)
    editor = Editor(addition.path)
    wanted = _wanted(addition, editor.preview(lambda text: text))
    key = read_remote_key(wanted)
    if key and (text := plain_http_warning(wanted.url)):
        say(f"warning: {text}")
    model = _choose(wanted.model, wanted.name, asyncio.run(_list_models(wanted.url, key)))
    name = wanted.name or full_name(model)
    fields = {"url": wanted.url, "model": model, "keyFile": str(wanted.key_file or "")}
    fields["context"] = addition.context or ""
    outcome = "was added to"

    def change(text: str) -> str:
        nonlocal outcome
        file = editor.parse(text)
        if (old := file.remote(name) or file.entry(name)) is None:
            return with_value(text, ("models", name), {key: each for key, each in fields.items() if each})
        outcome = "was changed in"
        if isinstance(old, RemoteEntry) and old.url == wanted.url:
            had = {"model": old.model, "keyFile": str(old.key_file or "")}
            had["context"] = fields["context"] if old.context == wanted.context else ""
            changed = [field for field, value in had.items() if fields[field] not in {value, ""}]
            outcome = outcome if changed else "is already in"
            for field in changed:
                text = with_value(text, ("models", old.name, field), fields[field])
            return text
        if not addition.replace:
            raise OptionError(
                f"{old.place}: the name {old.name} is taken; choose another --name, or add --replace"
            )
        return with_value(text, ("models", old.name), {key: each for key, each in fields.items() if each})

    entry = editor.save(change).remote(name)
    assert entry is not None
    os.utime(addition.path)  # a run then looks at the key file again
    say(f"{entry.name}: {wanted.url} has {model}")
    say(f"{entry.name} {outcome} {addition.path}")
    _report_runs(addition.path, entry, say=say)


def _wanted(addition: RemoteAddition, file: ModelsFile) -> RemoteEntry:
    """Complete the command line from the file. The name and the model are empty where neither gives them."""
    old = _remote_named(file, addition.source)
    try:
        given = {"url": old.url if old else addition.source, "context": addition.context or "auto"}
        checked = RemoteFields.model_validate(given)
    except ValidationError as error:
        problem = error.errors()[0]["msg"].removeprefix("Value error, ").replace("keyFile", "--key-file")
        subject = "--context" if error.errors()[0]["loc"] == ("context",) else "the URL"
        raise OptionError(f"{subject}: {problem}") from None
    url = checked.url
    # A stored key goes only to the server that it was stored for.
    if not old and (named := file.remote(addition.name or "")) and named.url == url:
        old = named
    old = old or RemoteEntry(name="", url=url, model="", key_file=None, place="", service="")
    key_file = Path(with_home(addition.key_file)).absolute() if addition.key_file else old.key_file
    return replace(
        old,
        name=addition.name or old.name,
        model=addition.model or old.model,
        key_file=key_file,
        context=checked.context,
    )


async def _list_models(url: str, key: bytes | None) -> list[str]:
    """Ask for the server's models, which costs no tokens. No message repeats the server's own words."""
    try:
        async with asyncio.timeout(TIMEOUT):
            status, body = await _get(httpx.URL(f"{url}/models"), key)
    except TimeoutError:
        raise OptionError(f"{url} did not answer within {TIMEOUT:g} s") from None
    except httpx.ConnectError as error:
        advice = "; SSL_CERT_FILE names a private CA" if "CERTIFICATE_VERIFY" in str(error) else ""
        raise OptionError(f"{url} can't be reached: {error}{advice}") from None
    except (httpx.HTTPError, httpx.InvalidURL, ValueError, ImportError) as error:
        raise OptionError(f"{url} can't be reached ({type(error).__name__}); check any HTTPS_PROXY") from None
    if status in {HTTPStatus.UNAUTHORIZED, HTTPStatus.FORBIDDEN}:
        cause = "refuses the key" if key else "asks for a key; save the key in a file, and give --key-file"
        raise OptionError(
            f"{url} {cause} (HTTP {status})" + (f". {_BY_HAND}" if status == HTTPStatus.FORBIDDEN else "")
        )
    if httpx.codes.is_redirect(status):
        raise OptionError(f"{url} redirects, and no redirect is followed; give the API's final address")
    try:
        listed = json.loads(body if status == HTTPStatus.OK else b"")
        ids = [str(each["id"]) for each in (listed if isinstance(listed, list) else listed["data"])]
    except (ValueError, LookupError, TypeError, RecursionError):
        advice = "" if url.endswith("/v1") else "; the URL of an API often ends in /v1"
        raise OptionError(
            f"{url}/models gives no list of models (HTTP {status}){advice}. {_BY_HAND}"
        ) from None
    return [each for each in ids if is_model_name(each) and not (key and key.decode() in each)]


async def _get(url: httpx.URL, key: bytes | None) -> tuple[int, bytes]:
    """Reach the server as a run does: with the system's authorities, and through a proxy only for https."""
    proxies = getproxies_environment()
    is_direct = url.scheme != "https" or is_exempt(url.host, url.port or 443, proxies.get("no", ""))
    proxy = None if is_direct else proxies.get("https")
    headers = {b"Accept-Encoding": b"identity"} | ({b"Authorization": b"Bearer " + key} if key else {})
    if key and key.startswith(b"sk-ant-"):  # Anthropic lists its models only in its own API
        headers |= {b"x-api-key": key, b"anthropic-version": b"2023-06-01"}
    client = httpx.AsyncClient(
        verify=ssl.create_default_context(),
        proxy=f"http://{proxy}" if proxy and "://" not in proxy else proxy,
        trust_env=False,
        timeout=None,  # noqa: S113 - the caller limits the whole exchange
    )
    async with client, client.stream("GET", url, headers=headers) as response:
        body = bytearray()
        async for part in response.aiter_raw():
            body += part
            if len(body) > MAX_BYTES:
                raise OptionError(f"{url} sends more than {MAX_BYTES >> 20} MiB, which is no list of models")
        return response.status_code, bytes(body)


def _choose(model: str, name: str, listed: list[str]) -> str:
    """Return the model's name on the server: as it was given, else its name here, else the only one."""
    wanted = model or name
    # Gemini and Ollama take a name without the prefix or the tag that they list.
    if wanted and not {wanted, f"models/{wanted}", f"{wanted}:latest"}.isdisjoint(listed):
        return wanted
    if not model and len(listed) == 1:
        return listed[0]
    advice = suggestion(wanted, listed) if listed else "it lists none"
    if model:
        raise OptionError(f"the server lists no model {model}; {advice}\n{_BY_HAND}")
    raise OptionError(f"give the model's name on that server as --model; {advice}")


def _report_runs(path: Path, entry: RemoteEntry, *, say: Callable[[str], None]) -> None:
    saved = path.stat().st_mtime_ns

    def has_read(run: Run) -> bool:
        return (run.state.edit_time or 0) >= saved

    if not (runs := wait_for_runs(path, has_read)):
        say(f"{command_for(path, 'run', option='')} serves it")
    for run in runs:
        if not has_read(run):
            say(f"the run doesn't serve it yet; {command_for(path, 'list')} shows when it does")
        elif refusal := run.state.edit_refusal or run.state.left_out.get(entry.service):
            raise OptionError(f"the run doesn't serve it: {refusal}")
        else:
            say(f"it is served at {run.state.url}")
