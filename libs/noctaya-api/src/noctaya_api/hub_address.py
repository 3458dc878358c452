"""The model URI for an address that was copied from a hub's page."""

from noctaya_api.hub_page import read_address


def address_advice(address: str) -> str:
    """Say what to write instead of the address of a model's page; empty if it is no such address."""
    if (page := read_address(address)) is None:
        return ""
    advice = f"write {page.uri}"
    if page.mirror:
        advice += f", with model.source.endpoint {page.mirror}"
    if page.files:
        advice += f", and list {page.files!r} in model.source.files.include"
    return advice
