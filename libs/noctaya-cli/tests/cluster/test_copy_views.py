"""Where `status`, `explain` and `remove` say that a model's weights are."""

import pytest
from noctaya_cli.deploy.applying import weights_on_deletion
from noctaya_cli.views.cache_copies import mounted_claim
from noctaya_cli.views.explain import Explanation, facts_of, json_of
from noctaya_cli.views.service_view import view_of
from noctaya_cli.views.status import Fleet, draw_fleet

from . import objects
from .conftest import NOW
from .fake_api import Object

FIRST = {"claim": "chat-cache", "state": "Complete", "node": "gpu-1"}
SECOND = {"claim": "chat-cache-2", "state": "Complete", "zone": "b", "mounted": True}


def with_copies(*copies: Object) -> Object:
    return objects.llm_service(cache={"copies": list(copies)})


def status(service: Object) -> str:
    return "\n".join(draw_fleet(Fleet(services=(view_of(service),)), now=NOW, everywhere=False, width=None))


def test_each_copy_is_shown() -> None:
    service = with_copies(FIRST, SECOND)
    found = Explanation(service=view_of(service), now=NOW)
    assert facts_of(found)["Cache"] == "chat-cache on node gpu-1; chat-cache-2 in zone b (in use)"
    assert json_of(found)["cache"] == {"copies": [FIRST, SECOND]}
    assert "b,gpu-1" in status(service)
    assert mounted_claim(service) == "chat-cache-2"
    service["spec"]["cache"] = {"retain": True}
    assert weights_on_deletion(service).endswith("the PVCs chat-cache, chat-cache-2")


@pytest.mark.parametrize(
    ("state", "words"), [("Filling", "is being filled"), ("Failed", "could not be filled")]
)
def test_an_unfinished_copy_gets_a_note(state: str, words: str) -> None:
    copy = FIRST | {"state": state, "message": "the disk is full"}
    shown = status(with_copies(copy, SECOND))
    assert f"the copy chat-cache on node gpu-1 {words}: the disk is full" in shown
    assert "CACHE" not in shown
    assert "the copy" not in status(with_copies(copy | {"mounted": True}))


@pytest.mark.parametrize("cache", [None, {"copies": 3}, {"copies": [None, {}]}])
def test_a_status_of_another_version_has_no_copies(cache: object) -> None:
    assert "Cache" not in facts_of(Explanation(service=view_of(objects.llm_service(cache=cache)), now=NOW))
