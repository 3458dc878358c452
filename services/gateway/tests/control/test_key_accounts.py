"""A key's name, limits and sums follow the key while its file changes."""

from __future__ import annotations

from collections.abc import Iterator
from pathlib import Path

import pytest
from noctaya_gateway.errors import ConcurrencyLimitExceeded, RateLimitExceeded
from noctaya_gateway.keys.limits import Permit
from noctaya_gateway.keys.usage import Usage
from noctaya_gateway.services.service import Service
from noctaya_gateway.services.settings import ServiceSettings
from noctaya_service.keys.key_file import REMEMBERED, ClientKey, KeyNumbers

from .clock import ManualTimers
from .test_usage import listed


class Keyed:
    """A service whose key file the test rewrites."""

    def __init__(self, path: Path) -> None:
        self.path, self.timers = path, ManualTimers()
        settings = ServiceSettings(backend_url="http://h", client_api_key_file=path)
        self.service = Service(settings, timers=self.timers)

    def write(self, *lines: str) -> None:
        (new := self.path.with_suffix(".new")).write_text("\n".join(lines))
        new.replace(self.path)
        self.timers.advance(0.001)
        self.service.auth.look()

    def key(self, secret: str) -> ClientKey:
        key = self.service.auth.check(((b"x-api-key", secret.encode()),))
        assert key is not None
        return key

    def names(self, secrets: str) -> list[str]:
        return [self.key(secret).name for secret in secrets]

    def enter(self, secret: str) -> Permit:
        return self.service.limits.enter(self.key(secret))


@pytest.fixture
def keyed(tmp_path: Path) -> Iterator[Keyed]:
    keyed = Keyed(tmp_path / "keys")
    yield keyed
    keyed.service.close()


@pytest.mark.parametrize("limit", ["tpm=60", "rpm=1", "concurrent=1"])
@pytest.mark.parametrize(
    ("before", "after", "spent", "free"),
    [
        pytest.param("a, b", "b", "", "b", id="revoked"),
        pytest.param("a, b", "c, a, b", "a", "bc", id="inserted"),
        pytest.param("a, b", "b, a", "a", "b", id="reordered"),
        pytest.param("a, b", "c, b", "", "bc", id="replaced"),
        pytest.param("a, b", "a name=web, b", "a", "b", id="named"),
        pytest.param("a name=web, b", "b, a", "a", "b", id="unnamed"),
        pytest.param("a name=x, b name=y", "a name=y, b name=x", "a", "b", id="names-swapped"),
        pytest.param("a name=web, b", "b, c name=web", "c", "b", id="rotated"),
        pytest.param("a name=web, b name=web", "a name=web, b name=new", "a", "b", id="split"),
        pytest.param("a name=key-2, b", "a name=key-2, b", "a", "b", id="number-as-name"),
    ],
)
def test_what_a_key_has_used_counts_against_it_alone(
    keyed: Keyed, *, limit: str, before: str, after: str, spent: str, free: str
) -> None:
    keyed.write(*(f"{line} {limit}" for line in before.split(", ")))
    permit = keyed.enter("a")
    if limit != "concurrent=1":
        permit.release(Usage(100, 100))
    del permit
    keyed.write(*(f"{line} {limit}" for line in after.split(", ")))
    for secret in spent:
        with pytest.raises((RateLimitExceeded, ConcurrencyLimitExceeded)):
            keyed.enter(secret)
    for secret in free:
        keyed.enter(secret)


def test_a_number_is_the_first_position_and_is_never_given_to_another_key(keyed: Keyed) -> None:
    keyed.write("a", "w name=web", "b")
    assert keyed.names("ab") == ["key-1", "key-3"]
    keyed.write("c", "b rpm=many")
    assert keyed.names("bc") == ["key-3", "key-4"]
    keyed.write("b", "c", "a")
    assert keyed.names("abc") == ["key-1", "key-3", "key-4"]


async def test_sums_stay_with_their_keys_and_the_page_has_the_names_of_a_new_gateway(keyed: Keyed) -> None:
    keyed.write("a", "b", "c", "d")
    for tokens, secret in enumerate("abcd", 1):
        keyed.enter(secret).release(Usage(tokens, 0))
    assert (await listed(keyed.service))[0].renamed is None
    keyed.write("b", "c name=web", "e", "d")
    keyed.enter("b").release(Usage(10, 0))
    (page,) = await listed(keyed.service)
    assert [usage.input_tokens for usage in page.keys.values()] == [1, 12, 3, 4]
    assert page.renamed == {"key-1": "", "key-2": "key-1", "key-3": "web"}


def test_endless_rotation_takes_bounded_memory(keyed: Keyed) -> None:
    for turn in range(5):
        keyed.write(f"k{turn}")
        keyed.enter(f"k{turn}").release()
    assert keyed.service.auth.file is not None
    assert list(keyed.service.auth.file.quotas) == list(keyed.service.limits.usage()) == ["key-5"]
    numbers, names = KeyNumbers(), set()
    for turn in range(30):
        names.update(numbers.assign([(b"kept", ""), *((b"%d.%d" % (turn, n), "") for n in range(99))]))
    assert len(names) == 1 + 30 * 99
    assert len(numbers.renamed({})) == 100 + REMEMBERED
