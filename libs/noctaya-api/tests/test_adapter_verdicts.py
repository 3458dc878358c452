"""The engine's word decides which version of an adapter answers, and which stay on the disk."""

import pytest
from noctaya_api.gateway_services import ListedAdapters, RefusedAdapter
from noctaya_api.messages.adapters import MAX_MESSAGE
from noctaya_api.v1alpha1.inference_runtime import Family
from noctaya_api.v1alpha1.llmservice_variants import Variant
from noctaya_core.adapter_verdicts import ANSWERED, UNTRIED, Verdict, reported_verdicts
from noctaya_core.engine.adapters import AdapterSupport, AdapterVersion, EngineAdapters
from noctaya_core.variants import AdapterResult, Engines, report_variants

SQL = Variant.model_validate({"name": "sql", "adapter": {"uri": "hf://acme/sql"}})
REFUSED = Verdict(refusal="no such module", attempt="first")


@pytest.mark.parametrize(
    ("verdicts", "state", "offered", "kept"),
    [
        ({"c": UNTRIED, "b": UNTRIED, "a": UNTRIED}, "Ready", "c", "ca"),
        ({"c": ANSWERED, "b": UNTRIED}, "Ready", "c", "c"),
        ({"c": UNTRIED, "b": UNTRIED, "a": ANSWERED}, "Ready", "ca", "ca"),
        ({"c": UNTRIED, "b": ANSWERED, "a": ANSWERED}, "Ready", "cb", "cb"),
        ({"c": ANSWERED, "b": ANSWERED}, "Ready", "c", "c"),
        ({"c": REFUSED, "b": REFUSED, "a": ANSWERED}, "Failed", "a", "ca"),
        ({"c": REFUSED}, "Failed", "", "c"),
    ],
)
def test_the_last_proven_version_backs_the_newest(
    verdicts: dict[str, Verdict], state: str, offered: str, kept: str
) -> None:
    versions = tuple(AdapterVersion(folder=name, digest=name, rank=8) for name in verdicts)
    result = AdapterResult(versions=versions, verdicts=verdicts)
    engine = EngineAdapters(directory="/a", rank=16)
    support = AdapterSupport(loads_on_demand=True)
    engines = Engines(family=Family.VLLM, support=support, serving=engine, wanted=engine)

    report = report_variants([SQL], {"sql": result}, engines)

    (status,) = report.statuses
    adapter = report.table.variants[0].adapter
    assert adapter is not None
    assert (status.state, status.digest or "") == (state, offered[:1])
    assert (status.message or "") == verdicts["c"].refusal
    assert (adapter.folders, adapter.coming) == (tuple(offered), False)
    assert result.kept == set(kept)


def test_an_answer_lasts_and_a_refusal_holds_for_its_attempt() -> None:
    assert ANSWERED.after(REFUSED, "second") == ANSWERED
    assert REFUSED.after(ANSWERED, "first") == ANSWERED
    assert REFUSED.after(UNTRIED, "first") == REFUSED
    assert REFUSED.after(UNTRIED, "second") == UNTRIED


def test_a_refusal_counts_from_a_suited_replica_unless_another_gateway_has_an_answer() -> None:
    new = RefusedAdapter(address="new:80", message="\x1b[2J\n" * 1000)
    old = RefusedAdapter(address="old:80", message="its rank is too high")
    reports = [ListedAdapters(answered=("a",)), ListedAdapters(refused={"a": new, "b": new, "c": old})]

    verdicts = reported_verdicts(reports, should_load=lambda address, _: address == new.address)

    cause = verdicts.pop("b").refusal
    assert (cause.isprintable(), len(cause)) == (True, MAX_MESSAGE)
    assert verdicts == {"a": ANSWERED}
