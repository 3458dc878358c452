"""The gateway finds a conversation's slot, also if a later request has taken another slot."""

import msgspec
import pytest
from noctaya_gateway.prompt_cache.slots import Cached, EngineSlot, SlotMap


@pytest.mark.parametrize(
    "numbers",
    [{"next_token": [{"n_decoded": 7}]}, {"next_token": [{"n_decoded": 0}], "n_prompt_tokens": 2006}],
    ids=["9222", "1.0.0"],
)
def test_a_turn_is_found_beside_a_later_request(numbers):
    own = msgspec.convert({"id": 0, "is_processing": False, "id_task": 1, **numbers}, EngineSlot)
    conversation = Cached((1, 2), tokens=2000, answer_tokens=7)
    SlotMap(0).locate(conversation, [own, EngineSlot(1, is_processing=True, id_task=2)])
    assert conversation.slot is own
