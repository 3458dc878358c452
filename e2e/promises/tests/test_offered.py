"""What a release offered still works."""

from __future__ import annotations

import pytest
from noctaya_promises.offered import SURFACES, read_offers
from noctaya_promises.python_api import still_takes

EXACT = sorted(SURFACES.keys() - {"python"})


def offers(surface: str) -> list[str]:
    return [entry for entry, gone in read_offers(surface).items() if not gone]


@pytest.mark.parametrize("surface", EXACT)
def test_every_entry_is_offered_still(surface: str) -> None:
    missing = set(offers(surface)) - set(SURFACES[surface]())
    assert not missing


def test_functions_and_classes_take_the_calls_they_took() -> None:
    problems = {entry: problem for entry in offers("python") if (problem := still_takes(entry))}
    assert not problems


@pytest.mark.parametrize("surface", SURFACES)
def test_what_is_offered_today_is_on_the_list(surface: str) -> None:
    known = set(read_offers(surface))
    assert set(SURFACES[surface]()) <= known, "run `python -m noctaya_promises`"


@pytest.mark.parametrize(
    ("entry", "problem"),
    [
        ("noctaya_api.duration:parse_duration(text)", ""),
        ("noctaya_api.duration:parse_duration(text, unit=None)", "too many positional arguments"),
        ("noctaya_api.duration:parse_duration()", "missing a required argument: 'text'"),
        ("noctaya_api.duration:parse_time(text)", "has no attribute 'parse_time'"),
        ("noctaya_api.duration:parse_duration(words)", "missing a required argument: 'text'"),
        ("noctaya_api.v1alpha1:LLMService.spec", ""),
        ("noctaya_api.v1alpha1:LLMService.specs", "specs"),
        ("noctaya_api.durations:parse_duration(text)", "No module named"),
    ],
)
def test_a_call_that_is_no_longer_taken_is_noticed(entry: str, problem: str) -> None:
    found = still_takes(entry)
    assert problem in found
    assert bool(found) is bool(problem)
