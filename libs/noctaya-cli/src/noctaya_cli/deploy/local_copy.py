"""Sizes a model of a registry or a volume, which only the cluster reads, from a copy on this machine."""

from dataclasses import replace
from typing import Final

from noctaya_api.gguf_names import is_gguf
from noctaya_api.model_source import ModelSource, Scheme, parse_model_source

from noctaya_cli.errors import ModelUnavailable, OptionError
from noctaya_cli.models.settings.arguments import with_home
from noctaya_cli.planner.spec import ModelSpec
from noctaya_cli.weights.contents import read_contents

_UNLISTED: Final = frozenset({Scheme.OCI, Scheme.PVC})


def copy_problem(source: ModelSource, local_copy: str) -> str:
    """Say why a source can't be deployed with this `localCopy`; empty if it can."""
    if source.scheme not in _UNLISTED:
        return "`localCopy` is only for oci:// and pvc:// sources; remove it" if local_copy else ""
    if not local_copy:
        return (
            f"the size of {source.uri} can't be read from here; in a models file, set `localCopy` to a "
            "folder on this machine with the same files, or write a manifest"
        )
    if is_gguf(source.subpath):
        return f"write {source.uri.rpartition('/')[0]} as the source, and name the GGUF file in `localCopy`"
    return ""


def with_local_listing(spec: ModelSpec) -> ModelSpec:
    """Give a spec the contents of its local copy. Raises OptionError."""
    path = spec.folder / with_home(spec.local_copy)
    try:
        if not path.exists():
            raise OptionError(f"`localCopy`: there is no file or folder {path}")
        contents = read_contents(path)
    except (ModelUnavailable, OSError) as error:
        raise OptionError(f"`localCopy`: {path} can't be read: {error}") from error
    source = parse_model_source(spec.uri, allow_tags=True)
    # The model's description must not depend on where the copy lies.
    listing = contents.listing.model_copy(update={"source": source.canonical_uri})
    return replace(spec, contents=replace(contents, label=spec.uri, source=source, listing=listing))
