"""`noctaya ps`."""

from datetime import UTC, datetime

from noctaya_cli.commands.options import Context, Format, Kubeconfig, Namespace, Output
from noctaya_cli.commands.output import OBSERVER, exit_on_error, note, show, show_json, terminal_width


def ps(
    output: Output = Format.TEXT,
    namespace: Namespace = None,
    kubeconfig: Kubeconfig = None,
    context: Context = None,
) -> None:
    """List the models that take memory on this machine, how much, and when they sleep.

    With -n, --context or --kubeconfig, list those of a cluster.
    """
    from noctaya_cli.control.choice import NO_RUN, Place, local_controls  # noqa: PLC0415
    from noctaya_cli.control.file.listing import run_rows  # noqa: PLC0415
    from noctaya_cli.views.model_list import draw_loaded, loaded_json, rows_of  # noqa: PLC0415

    place = Place(namespace=namespace, kubeconfig=kubeconfig, context=context)
    with exit_on_error(role=OBSERVER):
        runs = local_controls(place)
        groups = [rows_of(place.cluster().fleet())] if place.only_cluster else map(run_rows, runs)
        rows, now = [row for group in groups for row in group], datetime.now(UTC)
    if output is Format.JSON:
        show_json(loaded_json(rows, now))
        return
    show(draw_loaded(rows, now=now, width=terminal_width()))
    if not runs and not place.only_cluster:
        note(NO_RUN)


COMMANDS = {ps: "List the models that take memory."}
