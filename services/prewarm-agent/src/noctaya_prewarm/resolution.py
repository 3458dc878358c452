"""`resolve`: the revision that all replicas of a service will download, found before any of them starts."""

from pathlib import Path

from noctaya_prewarm.cache.disk import human
from noctaya_prewarm.errors import NoSpace, NotFound, RevisionGone
from noctaya_prewarm.inspection import check_access
from noctaya_prewarm.oci.manifest_check import resolve_artifact
from noctaya_prewarm.process.progress import State
from noctaya_prewarm.process.run import Run
from noctaya_prewarm.selection.choice import Wanted
from noctaya_prewarm.sources.origin import NO_REUSE, Origin
from noctaya_prewarm.sources.source import parse_source


def resolve(
    run: Run,
    *,
    source: str,
    wanted: Wanted,
    revision: str = "",
    room: int | None = None,
    config: Path | None = None,
    plain_http: bool = False,
) -> None:
    """Put a model's revision and size into the termination message.

    Args:
        run: settings and progress.
        source: the URI.
        wanted: which files count.
        revision: an earlier result, which stays if the source still has it.
        room: bytes that the model may have; None for any number.
        config: what `registry-auth` wrote; None for a public registry.
        plain_http: whether the registry has no TLS.

    Raises:
        PrewarmError: a download would fail in the same way.
    """
    run.progress.enter(State.LISTING)
    run.outcome = "the revision is pinned"
    if source.startswith("oci://"):
        size = resolve_artifact(run, source=source, config=config, plain_http=plain_http)
    else:
        try:
            size = _list(run, source, wanted, revision)
        except RevisionGone:
            size = _list(run, source, wanted, "")
    run.progress.plan(total=size)
    if room is not None and size > room:
        raise NoSpace(f"the model has {human(size)}, but its volume only {human(room)}; raise cache.size")


def _list(run: Run, source: str, wanted: Wanted, revision: str) -> int:
    """List the model, check that it may be read, and return its size."""
    origin = Origin(run, parse_source(source, run.settings), wanted, NO_REUSE, revision=revision)
    choice = origin.supply().choice
    listing = choice.listing
    if run.settings.prune and choice.missing:
        raise NotFound(f"with these file patterns, the model lacks {choice.missing}")
    # Weights will be deleted on the strength of this answer, and a bucket can refuse single files.
    probed = listing.files if run.settings.prune else [max(listing.files, key=lambda file: file.size)]
    check_access(run, origin.hub, probed)
    run.revision = listing.revision
    return listing.total
