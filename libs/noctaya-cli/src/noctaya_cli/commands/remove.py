"""`noctaya remove`."""

from __future__ import annotations

import re
from collections.abc import Sequence
from contextlib import suppress
from pathlib import Path
from typing import TYPE_CHECKING, Annotated

import typer
from noctaya_service.text.labels import distinct_label, short_label

from noctaya_cli.commands.deploy import DEPLOYER
from noctaya_cli.commands.options import Context, Kubeconfig, ModelsPath, Namespace, file_place
from noctaya_cli.commands.output import can_ask, confirm, exit_on_error, fail, show
from noctaya_cli.errors import ClusterError

if TYPE_CHECKING:
    from noctaya_cli.control.choice import Place
    from noctaya_cli.control.cluster import ClusterControl


def remove(
    names: Annotated[list[str], typer.Argument(metavar="NAME...", help="As `noctaya list` shows them.")],
    file: ModelsPath = None,
    namespace: Namespace = None,
    kubeconfig: Kubeconfig = None,
    context: Context = None,
) -> None:
    """Remove models or variants from the models file. Their files stay; see `noctaya cache`.

    With -n, --context or --kubeconfig, remove them from a cluster instead.
    """
    place = file_place(file, namespace, kubeconfig, context)
    if not all(any(map(str.isalnum, name)) for name in names) and place.only_cluster:
        raise typer.BadParameter("a name needs a letter or a digit")
    with exit_on_error(role=DEPLOYER):
        if place.only_cluster:
            _from_cluster(place.cluster(), names)
        else:
            _from_file(file, names, place)


def _from_file(given: Path | None, names: Sequence[str], place: Place) -> None:
    """Nothing is removed unless every name is found."""
    from noctaya_cli.control.choice import local_controls  # noqa: PLC0415
    from noctaya_cli.control.file.following import command_for  # noqa: PLC0415
    from noctaya_cli.control.file.removing import find_entry, remove_entries, remove_variants  # noqa: PLC0415
    from noctaya_cli.models.file.editing import Editor  # noqa: PLC0415
    from noctaya_cli.models.file.reading import default_path, read_models_file  # noqa: PLC0415
    from noctaya_cli.models.naming import name_meant  # noqa: PLC0415
    from noctaya_cli.models.settings.kinds import suggestion  # noqa: PLC0415

    file = read_models_file(given) if given else Editor(default_path()).preview(lambda text: text)
    names = [name_meant(name, file.bases) or name for name in names]
    variants = [name for name in file.bases if name in names]
    found = {name: find_entry(file, name) for name in names if name not in variants}
    missing, cluster = [name for name, entry in found.items() if entry is None], None
    for name in missing:
        absent = f"there is no {name} in {file.path}"
        if run := next((each.run for each in local_controls(place) if each.run.service(name)), None):
            if other := run.state.models_file:
                fail(f"{absent}; use {command_for(Path(other), f'remove {name}')}")
            fail(f"{absent}; a run has it from its arguments, and `noctaya stop {name}` unloads it")
        if given or (cluster := _cluster_with(name, place)) is None:
            known = [*(each.name for each in file.models), *file.bases]
            fail(f"{absent}; {suggestion(name, known)}" if known else absent)
    if cluster is not None:
        where = f"only {cluster.cluster.name} has {', '.join(missing)}, in namespace {cluster.namespace}"
        if not can_ask():
            fail(f"{where}; add -n {cluster.namespace} to remove models there")
        show([where], err=True)
        confirm("Remove from the cluster?")
        _from_cluster(cluster, missing)
    if variants:
        remove_variants(file, variants, say=lambda line: show([line]))
    if entries := [entry for entry in found.values() if entry]:
        remove_entries(file, entries, say=lambda line: show([line]))


def _cluster_with(name: str, place: Place) -> ClusterControl | None:
    with suppress(ClusterError):  # a user of one machine needs no word of clusters
        if (cluster := place.cluster()).has(_service(cluster, name)):
            return cluster
    return None


def _from_cluster(control: ClusterControl, names: Sequence[str]) -> None:
    from noctaya_cli.deploy.applying import remove_service  # noqa: PLC0415
    from noctaya_cli.deploy.file import remote  # noqa: PLC0415
    from noctaya_cli.deploy.variants import bases_of, remove_variant  # noqa: PLC0415

    # A mistyped name stops the command before it deletes anything.
    bases = bases_of(control.cluster, control.namespace, names)
    services = [_service(control, each) for each in names if each not in bases]
    models = {name: control.model(name) for name in services}
    for name, base in bases.items():
        remove_variant(control.cluster, control.namespace, base, name)
        show([f"removed the variant {name} from the LLMService {base} in {control.namespace}"])
    for name, model in models.items():
        if "remote" in model.get("spec", {}):
            show(remote.remove(control.cluster, control.namespace, model["status"]["gateway"], name))
        else:
            remove_service(control.cluster, control.namespace, name, say=lambda line: show([line]))


def _service(control: ClusterControl, name: str) -> str:
    """Return the service of this name, or else the service that a models file has made for the name."""
    from noctaya_cli.deploy.applying import is_alias_of  # noqa: PLC0415

    short, distinct = short_label(name), distinct_label(name)
    if distinct != name and re.fullmatch("[a-z][a-z0-9-]*", name) and control.has(name):
        return name
    # The short label alone is no evidence, since it may be that of another name.
    is_short = short != distinct and is_alias_of(control.cluster, control.namespace, name, service=short)
    return short if is_short else distinct


COMMANDS = {remove: "Remove models from the models file or a cluster."}
