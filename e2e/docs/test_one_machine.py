"""The pages about one machine work as printed, and show what their commands print.

With `-s`, the tests print each command with its whole output, from which a page can be refreshed.
"""

from pathlib import Path

import pytest
from noctaya_pages.commands import ON_ONE_MACHINE, WITH_THEIR_OWN_FILE, Example, examples_in, fences
from noctaya_pages.machine import SKIPPED, new_machine
from noctaya_pages.output import missing_lines

FIRST_GUIDE, ADD_MODELS, FROM_OLLAMA, FROM_LLAMA_SWAP, FINE_TUNES, *OTHERS = ON_ONE_MACHINE
WITH_THE_FIRST_RUN = [page for page in OTHERS if page not in WITH_THEIR_OWN_FILE]
pytestmark = pytest.mark.timeout(900)


def examples_of(page: str, *, cluster: bool | None = None) -> list[Example]:
    return [example for block in fences(page, cluster=cluster) for example in examples_in(block)]


@pytest.mark.slow
def test_the_first_guide_and_the_guides_that_use_its_run(tmp_path: Path) -> None:
    with new_machine(tmp_path, "llama-server") as machine:
        for page in (FIRST_GUIDE, *WITH_THE_FIRST_RUN):
            machine.follow(page)
    if differences := machine.differences():
        pytest.fail(differences, pytrace=False)


@pytest.mark.slow
def test_the_guide_to_adding_models(tmp_path: Path) -> None:
    with new_machine(tmp_path, "llama-server") as machine:
        machine.follow(ADD_MODELS)
    if differences := machine.differences():
        pytest.fail(differences, pytrace=False)


@pytest.mark.slow
def test_the_guide_to_fine_tunes(tmp_path: Path) -> None:
    with new_machine(tmp_path, "llama-server") as machine:
        machine.write_adapters("sql", "support")
        machine.follow(FINE_TUNES)
    if differences := machine.differences():
        pytest.fail(differences, pytrace=False)


@pytest.mark.slow
def test_the_guides_for_users_of_ollama_and_llama_swap(tmp_path: Path) -> None:
    with new_machine(tmp_path, "llama-server", "ollama") as machine:
        machine.fill_ollamas_store()
        machine.follow(FROM_OLLAMA)
        machine.follow(FROM_LLAMA_SWAP)
    if differences := machine.differences():
        pytest.fail(differences, pytrace=False)


@pytest.mark.slow
def test_the_guides_with_their_own_models_file(tmp_path: Path) -> None:
    with new_machine(tmp_path, "llama-server") as machine:
        machine.download_models_of(WITH_THEIR_OWN_FILE[0])  # the first has the models of all
        for page in WITH_THEIR_OWN_FILE:
            machine.follow(page)
            machine.stop_run()
    if differences := machine.differences():
        pytest.fail(differences, pytrace=False)


@pytest.mark.parametrize(("page", "cluster"), [(FIRST_GUIDE, False), ("docs/cluster.md", True)])
def test_the_readme_shows_a_part_of_each_start_page(page: str, cluster: bool) -> None:
    """So the tests of these pages cover the README's examples."""
    excerpts = [
        each for each in examples_of("README.md", cluster=cluster) if not each.command.startswith("./dev ")
    ]
    assert len(excerpts) >= 3
    for excerpt in excerpts:
        words = excerpt.command.partition(" #")[0].split()
        same = [each for each in examples_of(page) if each.command.partition(" #")[0].split() == words]
        assert same, f"{page} lacks {excerpt.command}"
        assert missing_lines(excerpt.shown, same[0].shown) == []


def test_what_is_skipped_is_there() -> None:
    commands = [each.command for page in ON_ONE_MACHINE for each in examples_of(page, cluster=False)]
    assert [start for start in SKIPPED if not any(each.startswith(start) for each in commands)] == []


@pytest.mark.parametrize(
    ("shown", "printed"),
    [
        ("chat  724 MiB  in 59m", "NAME\nchat 1.2 GiB in 1h5m\n"),
        ("load ██▋ 1.71 s ←", "load   ▌   0.20 s"),
        ('{"content":"The capital of France is Paris."},…}', '{"content":"Lyon"},"id":"x"}'),
        ("sk-…", "sk-3948e2"),
        ("first\n…\nlast", "first\nlast"),
    ],
)
def test_numbers_bars_and_a_models_words_may_differ(shown: str, printed: str) -> None:
    assert missing_lines(shown, printed) == []


@pytest.mark.parametrize(
    ("shown", "printed", "missing"),
    [
        ("chat awake", "chat asleep", "chat awake"),
        ("chat was added", "chat was added twice", "chat was added"),
        ("first\nlast", "last\nfirst", "last"),
        ("The capital of France is Paris.", "\n", "The capital of France is Paris."),
    ],
)
def test_other_words_and_another_order_are_noticed(shown: str, printed: str, missing: str) -> None:
    assert missing_lines(shown, printed) == [missing]
