"""Tells the servers of model sources apart, so that a token for one is never sent to another."""

from contextlib import suppress

from noctaya_api.model_source import ModelSourceError, parse_model_source


def server_of(uri: str, endpoint: str | None) -> tuple[str, str, str]:
    """Identify the server that a source's credentials are sent to."""
    with suppress(ModelSourceError):
        uri = parse_model_source(uri).canonical_uri
    scheme, _, rest = uri.lower().partition("://")
    registry = rest.partition("/")[0] if scheme == "oci" else ""
    return scheme, registry, endpoint or ""
