"""Names that several services behind one LLMGateway claim."""

from __future__ import annotations

import json

from noctaya_operator.cluster.model_names import EMPTY_SHARD, NameClaims, summarize


def text(created: str, *models: str, leaving: bool = False) -> str:
    return json.dumps({"created": created, "models": models, "leaving": leaving})


def test_names_follow_services_that_come_change_and_go() -> None:
    claims, former = NameClaims(), EMPTY_SHARD

    def found(data: dict[str, str], **aliases: str) -> dict[str, str]:
        nonlocal former
        summary = summarize(data, former)
        claims.change(former.services, summary.services)
        former = summary
        return dict(claims.unreachable_names(aliases))

    data = {"old.json": text("1", "m"), "new.json": text("2", "m", "n")}
    reason = "it leads to old, which is the older service, and not to new"
    assert found(data) == {"m": reason}
    assert found(data, old="new", gone="x") == {
        "m": reason,
        "old": reason,
        "gone": "there is no LLMService x behind this gateway",
    }
    assert found(data | {"new.json": text("2", "n")}) == {}
    data |= {f"s{number}.json": text("3", "m") for number in range(5)}
    assert found(data)["m"] == f"{reason}, s0, s1 and 3 more"
    assert found(data | {"old.json": text("1", "m", leaving=True)})["m"] == (
        "it leads to new, which is the older service, and not to s0, s1, s2 and 2 more"
    )
    assert found({"new.json": data["new.json"]}) == {}
    assert found({}) == {}
