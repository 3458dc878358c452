"""`noctaya keys`: the API keys of clients, on this machine or a cluster."""

from __future__ import annotations

from collections.abc import Iterator
from contextlib import contextmanager
from pathlib import Path
from typing import TYPE_CHECKING, Annotated, Any

import typer

from noctaya_cli.cluster.access import connect
from noctaya_cli.commands.options import Context, Format, Kubeconfig, Namespace, Output, named
from noctaya_cli.commands.output import complain, exit_on_error, fail, note, show, show_json, terminal_width
from noctaya_cli.text.naming import service_name
from noctaya_cli.text.table import draw_table
from noctaya_cli.text.words import listed

if TYPE_CHECKING:
    from noctaya_cli.control.cluster_keys import ClusterKeys
    from noctaya_cli.control.local_keys import LocalKeys

_SHOWN = 10
"""Mistakes or names that a message lists."""

app = typer.Typer(
    name="keys",
    short_help="Add, list or revoke API keys.",
    help="Add, list or revoke API keys: those of this machine's models file, or with -n, --context, "
    "--kubeconfig, --gateway or --service those of a cluster.",
    no_args_is_help=True,
    rich_markup_mode=None,
)


def _owner(option: str, kind: str) -> Any:
    text = f"{kind} on a cluster; not needed for a namespace's only one."
    return typer.Option(option, metavar="NAME", help=text, callback=named(service_name))


def _limit(what: str) -> Any:
    return typer.Option(metavar="N", min=0, help=f"{what}; 0 is no limit.")


Name = Annotated[str, typer.Argument(metavar="NAME", help="The key's name in usage, logs and metrics.")]
File = Annotated[
    Path | None, typer.Option("--file", "-f", metavar="FILE", help="Models file, instead of the default one.")
]
KeyFile = Annotated[
    Path | None,
    typer.Option("--api-key-file", metavar="FILE", help="Key file, instead of the models file's."),
]
Gateway = Annotated[str | None, _owner("--gateway", "LLMGateway")]
Models = Annotated[
    list[str] | None,
    typer.Option(metavar="NAMES", help="Limit the key to these models or variants, such as chat,sql."),
]
Service = Annotated[str | None, _owner("--service", "LLMService")]


@app.command(short_help="Make a random key and print it once.")
def add(
    name: Name,
    *,
    models: Models = None,
    rpm: Annotated[int | None, _limit("Requests per minute")] = None,
    tpm: Annotated[int | None, _limit("Tokens per minute")] = None,
    concurrent: Annotated[int | None, _limit("Open requests")] = None,
    admin: Annotated[bool, typer.Option("--admin", help="Also open engines' administrative routes.")] = False,
    file: File = None,
    key_file: KeyFile = None,
    gateway: Gateway = None,
    service: Service = None,
    namespace: Namespace = None,
    context: Context = None,
    kubeconfig: Kubeconfig = None,
) -> None:
    """Make a random key and print it once, alone on standard output. From then on, clients need a key."""
    from noctaya_service.keys.key_file import LARGEST, LARGEST_TPM, NAME, NAME_RULE, KeyLine  # noqa: PLC0415

    from noctaya_cli.control.local_keys import LocalKeys  # noqa: PLC0415
    from noctaya_cli.models.file.key_file import PLACEHOLDER, keys_in, new_key, unknown_models  # noqa: PLC0415

    if name == PLACEHOLDER or not NAME.fullmatch(name):
        raise typer.BadParameter(f"the name {name} is reserved" if name == PLACEHOLDER else NAME_RULE)
    limits = {"--rpm": (rpm, LARGEST), "--tpm": (tpm, LARGEST_TPM), "--concurrent": (concurrent, LARGEST)}
    for option, (value, largest) in limits.items():
        if (value or 0) > largest:
            raise typer.BadParameter(f"{option} is at most {largest}")
    if models and admin:
        raise typer.BadParameter("give either --models or --admin, since an admin key can change any model")
    line = KeyLine(name, rpm, concurrent, admin, tpm, models=_names_in(models) if models else None)
    with _store(file, key_file, gateway, service, namespace, context, kubeconfig) as store:
        keys = keys_in(store.add(key := new_key(), line))
        typer.echo(key)
        note(f"added the key {name} to {store.place}; it is not shown again")
        if line.models is not None:
            note(f"it opens only {listed(line.models, most=_SHOWN)}; gateways before 0.11 refuse it")
            for sentence in unknown_models([line], store.model_names()):
                complain(sentence, level="warning")
        if not store.required and (older := [each for each in keys.by_name if each != name]):
            note(f"the keys that were there work too, such as {', '.join(older[:_SHOWN])}")
        _report(store, keys.errors, changed=True)
        if isinstance(store, LocalKeys) and (runs := store.open_runs()):
            fail(
                f"the key is stored, but run {runs[0]} does not ask for it; fix the cause or restart the run"
            )


@app.command("list")
def list_keys(
    *,
    output: Output = Format.TEXT,
    file: File = None,
    key_file: KeyFile = None,
    gateway: Gateway = None,
    service: Service = None,
    namespace: Namespace = None,
    context: Context = None,
    kubeconfig: Kubeconfig = None,
) -> None:
    """List names and limits, never the keys."""
    from noctaya_cli.models.file.key_file import keys_in  # noqa: PLC0415

    with _store(file, key_file, gateway, service, namespace, context, kubeconfig) as store:
        keys = keys_in(store.read() if store.exists else b"")
        fields = ["name", "rpm", "tpm", "concurrent", "admin"]
        if any(line.models for line in keys.lines.values()):
            fields.append("models")
        rows = [{field: getattr(line, field) for field in fields} for line in keys.lines.values()]
        if output is Format.JSON:
            source = store.place if store.required else None
            show_json({"source": source, "keys": rows, "mistakes": keys.errors})
            return
        if not store.required:
            note(f"{store.subject} asks for no key; `noctaya keys add NAME` makes one")
            if not rows:
                return
            note(f"these keys are in {store.place}, but {store.subject} does not name that file")
        if rows:
            cells = [[_cell(field, row[field]) for field in fields] for row in rows]
            show(draw_table([field.upper() for field in fields], cells, width=terminal_width()))
        else:
            note(f"{store.place} has no key, so every request is refused")
        _report(store, keys.errors, changed=False)


@app.command(short_help="Delete a key by its name.")
def revoke(
    name: Name,
    *,
    file: File = None,
    key_file: KeyFile = None,
    gateway: Gateway = None,
    service: Service = None,
    namespace: Namespace = None,
    context: Context = None,
    kubeconfig: Kubeconfig = None,
) -> None:
    """Delete every key of this name. Running requests finish. With no key left, all requests are refused."""
    from noctaya_cli.control.cluster_keys import ClusterKeys  # noqa: PLC0415
    from noctaya_cli.models.file.key_file import keys_in  # noqa: PLC0415

    with _store(file, key_file, gateway, service, namespace, context, kubeconfig) as store:
        if not store.exists:
            fail(f"{store.subject} asks for no key, so there is none to revoke")
        keys = keys_in(store.revoke(name))
        show([f"revoked the key {name} in {store.place}"])
        if not store.required:
            note(f"{store.subject} asks for no key; `noctaya keys add NAME` makes one")
        elif not keys.lines:
            note("that was the last key, so every request is refused until you add a key")
        _report(store, keys.errors, changed=store.required)
        if isinstance(store, ClusterKeys):
            for warning in store.still_valid(name):
                complain(warning, level="warning")


@contextmanager
def _store(  # noqa: PLR0917 - the options that all three commands share
    file: Path | None,
    key_file: Path | None,
    gateway: str | None,
    service: str | None,
    namespace: str | None,
    context: str | None,
    kubeconfig: Path | None,
) -> Iterator[LocalKeys | ClusterKeys]:
    """The keys that the options name. An error in the block ends the command."""
    from noctaya_cli.control.cluster_keys import ClusterKeys  # noqa: PLC0415
    from noctaya_cli.control.local_keys import LocalKeys  # noqa: PLC0415

    on_cluster = any(each is not None for each in (gateway, service, namespace, context, kubeconfig))
    if sum(map(bool, (file, key_file, on_cluster))) > 1:
        raise typer.BadParameter("give only one of --file, --api-key-file and the options for a cluster")
    if gateway and service:
        raise typer.BadParameter("give either --gateway or --service")
    with exit_on_error(role="noctaya-deployer"):
        if on_cluster:
            cluster = connect(kubeconfig, context)
            yield ClusterKeys(cluster, namespace or cluster.namespace, gateway=gateway, service=service)
        else:
            yield LocalKeys(models_file=file, key_file=key_file)


def _report(store: LocalKeys | ClusterKeys, mistakes: list[str], *, changed: bool) -> None:
    for mistake in mistakes[:_SHOWN]:
        complain(f"{store.place}, {mistake}", level="warning")
    if (rest := len(mistakes) - _SHOWN) > 0:
        complain(f"{store.place} has {rest} more; `noctaya keys list -o json` shows all", level="warning")
    for sentence in store.reach(changed=changed):
        note(sentence)


def _names_in(options: list[str]) -> tuple[str, ...]:
    from noctaya_service.keys.key_file import parse_models  # noqa: PLC0415

    try:
        return parse_models([name.strip() for option in options for name in option.split(",")])
    except ValueError as error:
        raise typer.BadParameter(str(error), param_hint="--models") from None


def _cell(field: str, value: Any) -> str:
    if field == "models":
        return ",".join(value or ["(all)"])
    if isinstance(value, bool):
        return "yes" if value else "no"
    return "-" if value is None else str(value or "unlimited")
