from pathlib import Path

import pytest
from noctaya_bench.rates import Rates, read_rates

TABLE = "second,chat,coder\n0,0.5,0\n600,2,3\n"


def read(folder: Path, content: str | bytes) -> list[Rates]:
    (folder / "week.csv").write_bytes(content.encode() if isinstance(content, str) else content)
    return read_rates(folder / "week.csv")


@pytest.mark.parametrize(
    "content",
    [
        TABLE,
        TABLE.replace("\n", "\r\n").encode("utf-8-sig"),
        TABLE.replace("\n", "\r"),
        TABLE.replace(",", "\t").encode("utf-16"),
        TABLE.replace(",", ";").replace(".", ","),
        '\n"","chat","coder",\n1700000000, 0.5, 0,\n\n1700000600, "2" ,3e0,\n,,,',
    ],
)
def test_a_table_is_read_as_programs_save_it(tmp_path: Path, content: str | bytes) -> None:
    assert read(tmp_path, content) == [Rates("chat", 600, [2, 8]), Rates("coder", 600, [0, 8])]


def test_the_99th_percentile_becomes_8_requests_a_second_and_the_rest_is_cut_at_16(tmp_path: Path) -> None:
    lines = [f"{60 * index},{rate}" for index, rate in enumerate([1] * 197 + [2, 3, 100])]
    (rates,) = read(tmp_path, "\n".join(["second,chat", *lines]))
    assert rates.values[-4:] == [4, 8, 12, 16]


@pytest.mark.parametrize(
    ("content", "reason"),
    [
        ("", "expected a CSV table whose first line names the columns"),
        ('{"timestamp": 0, "input_length": 7}', "expected a CSV table"),
        ("0,1\n600,1\n1200,1", "expected a CSV table"),
        ("second,chat\n0,1", "at least two windows"),
        (TABLE + "1200,1", "line 4 has 2 values, but there are 3 columns"),
        (TABLE + "1200,,1", "line 4, column chat: expected a number from 0 up, not ''"),
        (TABLE + "1200,1,-1", "line 4, column coder: expected a number from 0 up, not '-1'"),
        (TABLE + "1200,1,inf", "not 'inf'"),
        (TABLE + "1800,1,1", "line 4: the first column must count seconds upwards, in equal steps"),
        ("second,chat\n0,1\n0,1", "line 3: the first column must count"),
        ("ms,chat\n0,1\n3600000,1", "it covers 83 days, but at most 31 are played"),
        ("second,chat\n0,0\n600,0", "column chat is idle in 99 % of its windows"),
    ],
)
def test_a_mistake_is_named_with_its_place(tmp_path: Path, content: str, reason: str) -> None:
    with pytest.raises(ValueError, match=rf"week\.csv: .*{reason}"):
        read(tmp_path, content)


def test_requests_arrive_at_each_windows_rate_and_by_the_seed() -> None:
    rates = Rates("chat", 600, [4, 0, 1])
    arrivals = list(rates.arrivals(1))
    counts = [sum(moment // 600 == index for moment in arrivals) for index in range(3)]
    assert counts == pytest.approx([2400, 0, 600], rel=0.1)
    assert sorted(arrivals) == list(rates.arrivals(1)) != list(rates.arrivals(2))
