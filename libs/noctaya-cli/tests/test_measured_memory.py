"""Reading memory, what follows from a reading, and the file that remembers it."""

import json
import mmap
import os
import sys
from pathlib import Path

import pytest
from noctaya_api.v1alpha1.vendor import Vendor
from noctaya_cli.fit.size import Capacity, Memory, Size
from noctaya_cli.local.facts.ending import Exit
from noctaya_cli.local.memory import experience
from noctaya_cli.local.memory.experience import (
    FAILURE_SECONDS,
    Experience,
    Store,
    corrected,
    foreign_use,
    key_of,
)
from noctaya_cli.local.memory.lack import Lack, find_lack
from noctaya_cli.local.memory.reading import Reader, amd_allocations
from noctaya_cli.local.plan.scaling_policy import ScalingPolicy
from noctaya_cli.local.plan.service_plan import ContainerPlan, EndpointPlan, ServicePlan
from noctaya_model_stub.device import Allocation, Device, Listing
from noctaya_service.process.cgroup import memory_left

GB, NOW = 10**9, 1e9
ESTIMATE = Size(device=10 * GB, host=2 * GB, remains=2 * GB)


def size_after(known: Experience, *, least: int = 0, now: float = NOW) -> Size:
    return corrected(ESTIMATE, known, least=least, host_total=64 * GB, now=now)


@pytest.mark.parametrize(
    ("measured", "least", "counted"), [(5, 0, 5.5), (9.5, 0, 10), (20, 0, 22), (5, 10, 10), (20, 10, 22)]
)
def test_a_measurement_replaces_the_estimate_with_a_margin(
    measured: float, least: int, counted: float
) -> None:
    known = Experience().measured(device=int(measured * GB)).measured(device=GB)
    assert size_after(known, least=least * GB).device == pytest.approx(counted * GB)


def test_a_size_is_the_stated_one_until_a_measurement_exceeds_it() -> None:
    stated = Size(device=10 * GB, is_stated=True)
    sizes = [
        corrected(stated, Experience(device=each * GB), least=10 * GB, host_total=0, now=NOW)
        for each in (0, 5, 20)
    ]
    assert [(each.is_stated, each.is_measured) for each in sizes] == [(True, False)] * 2 + [(False, True)]


def test_host_memory_is_only_raised_and_remains_ignore_an_engine_that_has_woken() -> None:
    assert size_after(Experience(host=GB)).host == ESTIMATE.host
    assert size_after(Experience(host=3 * GB)).host == pytest.approx(3.3 * GB)
    known = Experience(device=10 * GB).measured(remains=GB).measured(remains=10 * GB)
    assert size_after(known).remains == pytest.approx(1.1 * GB)


def test_a_failure_means_alone_until_it_is_measured_explained_or_old() -> None:
    failed = Experience().failed(NOW, on_host=False)
    assert size_after(failed).runs_alone
    assert size_after(failed.measured(host=GB)).runs_alone
    assert not size_after(failed.measured(device=GB)).runs_alone
    assert size_after(failed.had_free(4 * GB, expected=10 * GB)) == ESTIMATE
    assert size_after(failed, now=NOW + FAILURE_SECONDS) == ESTIMATE
    assert size_after(Experience().failed(NOW, on_host=True)).host == 64 * GB


@pytest.mark.parametrize(("free", "counted"), [(12, 13.2), (23, 10)])
def test_a_start_may_need_more_than_the_ready_engine_but_not_much_more(free: int, counted: float) -> None:
    known = Experience().failed(NOW, on_host=False).had_free(free * GB, expected=10 * GB)
    assert size_after(known.measured(device=10 * GB)).device == pytest.approx(counted * GB)


@pytest.mark.parametrize(
    ("last", "used", "ours", "foreign"),
    [(1, 12, (8, 8), 4), (4, 6, (0, 8), 4), (4, 15, (0, 8), 7), (4, 1, (0, 8), 1)],
)
def test_other_programs_have_what_no_engine_can_have(
    last: int, used: int, ours: tuple[int, int], foreign: int
) -> None:
    assert foreign_use(last, used=used, ours_at_least=ours[0], ours_at_most=ours[1]) == foreign


@pytest.mark.parametrize(
    ("output", "ending", "lack"),
    [
        ("ValueError: Free memory on device cuda:0 (3.1/22.0 GiB) on startup is less", None, Lack.DEVICE),
        ("RuntimeError: Not enough memory. Please try to increase --mem-fraction-static.", None, Lack.DEVICE),
        ("[torch_memory_saver.cpp] CUresult error: 2 (out of memory)\nthe wake failed", None, Lack.DEVICE),
        (
            "0.00.412.331 E ggml: allocating 9 MiB on device 0: cudaMalloc failed: out of memory",
            None,
            Lack.DEVICE,
        ),
        ("RuntimeError: See root cause above. Failed core proc(s): {'EngineCore': -9}", None, Lack.HOST),
        ("ValueError: Available memory on node 0 (1.0/23.5 GiB) on startup is less", None, Lack.HOST),
        ("loading tensors", Exit(signal=9), Lack.HOST),
        ("loading tensors", Exit(code=1), None),
        ("KeyError: 'rope'", Exit(signal=9), None),
        ("error: unrecognized arguments: --fast", Exit(code=137), None),
        ("loading tensors", Exit(code=137), Lack.HOST),
    ],
)
def test_a_lack_of_memory_differs_from_other_failures(
    output: str, ending: Exit | None, lack: Lack | None
) -> None:
    assert find_lack(output, ending=ending, kernel_killed=True) is lack


@pytest.mark.parametrize("output", ["loading tensors", "Failed core proc(s): {'EngineCore': -9}"])
def test_a_kill_is_no_lack_of_memory_unless_the_kernel_has_killed(output: str) -> None:
    assert find_lack(output, ending=Exit(signal=9)) is None


def test_one_good_start_clears_a_lack_of_ram_also_where_nothing_can_be_measured() -> None:
    assert size_after(Experience().failed(NOW, on_host=True).measured()) == ESTIMATE


@pytest.mark.parametrize(
    ("listing", "cards"), [("own", (3000 << 20,)), ("host", ()), ("n/a", ()), ("none", ())]
)
def test_a_reading_has_the_free_memory_and_an_engines_own_where_it_is_listed(
    tmp_path: Path, listing: Listing, cards: tuple[int, ...]
) -> None:
    device = Device(tmp_path)
    device.set_capacity(10_000, cards=2, listing=listing)
    device.write_nvidia_smi(tmp_path)
    device.use_elsewhere(500, card=1)
    allocation = Allocation(device, "a")
    allocation.plan(size=3000, remains=0, cards=(1,))
    allocation.take("start")
    reader = Reader({"PATH": str(tmp_path)}, Vendor.NVIDIA, count=2, name=lambda index: str(1 - index))
    reading = reader.read([os.getpid()])
    os.close(allocation.descriptor)
    assert reading.free == {0: 6500 << 20, 1: 10_000 << 20}
    assert reading.engines[os.getpid()].cards == cards


@pytest.mark.skipif(sys.platform != "linux", reason="only Linux names the part of mapped files")
def test_mapped_weights_count_for_an_engine_but_not_as_its_private_memory(tmp_path: Path) -> None:
    size = 8 << 20
    (weights := tmp_path / "weights").write_bytes(b"w" * size)
    with weights.open("rb") as file, mmap.mmap(file.fileno(), 0, prot=mmap.PROT_READ) as mapped:
        assert mapped.find(b"x") == -1
        usage = Reader({}, Vendor.CPU, count=0, name=str).read([os.getpid()]).engines[os.getpid()]
    assert usage.private
    assert usage.host > max(size, usage.private)


def test_amd_smi_lists_processes_by_card() -> None:
    process = "    PROCESS_INFO:\n        PID: {}\n        MEMORY_USAGE:\n            VRAM_MEM: {}\n"
    listing = f"GPU: 0\n{process.format(7, '1.5 GB')}{process.format(8, 'N/A')}"
    listing += f"GPU: 1\n{process.format(9, '2.0 MB')}"
    assert list(amd_allocations(listing)) == [(7, "0", 3 << 29), (9, "1", 2 << 20)]


def test_a_control_group_has_left_what_its_processes_hold_beside_cached_files(tmp_path: Path) -> None:
    files = {"cgroup": "0::/\n", "memory.max": "1000", "memory.current": "900"}
    for name, text in {**files, "memory.stat": "anon 300\nactive_file 200\ninactive_file 400\n"}.items():
        (tmp_path / name).write_text(text)
    assert memory_left(membership=tmp_path / "cgroup", groups=tmp_path) == 700


@pytest.mark.parametrize(
    "text",
    [
        "{",
        "[" * 100_000,
        '{"a": {"device": "1"}}',
        '{"a": {"device": -1}}',
        '{"a": {"failed_at": NaN}}',
        '{"a": {"device": 1}}' + " " * experience.MAX_BYTES,
    ],
    ids=lambda text: text[:24],
)
def test_a_damaged_or_huge_file_is_ignored_and_replaced(tmp_path: Path, text: str) -> None:
    (tmp_path / experience.FILE_NAME).write_text(text)
    assert Store(tmp_path).load("a") == Experience()
    assert Store(tmp_path).save("a", Experience(device=5))
    assert Store(tmp_path).load("a") == Experience(device=5)


def test_runs_keep_each_others_entries_and_the_oldest_goes(tmp_path: Path) -> None:
    full = Experience(device=1 << 49, host=1 << 49, remains=1 << 49, too_little=1 << 49, failed_at=NOW)
    entries = {f"{number:032}": {"device": 1} for number in range(experience.MAX_ENTRIES)}
    (tmp_path / experience.FILE_NAME).write_text(json.dumps(entries))
    one, other = Store(tmp_path), Store(tmp_path)
    assert one.save("a", full)
    assert other.save("b", full)
    assert [one.load(key).device for key in ("a", "b", f"{1:032}", f"{2:032}")] == [1 << 49, 1 << 49, 0, 1]


def test_the_key_follows_weights_settings_and_cards_but_not_the_engines_key(tmp_path: Path) -> None:
    def key(*arguments: str, secret: str = "s", total: int = GB) -> str:
        words, variables = (f"--model={tmp_path}", *arguments), (("LLAMA_API_KEY", secret),)
        container = ContainerPlan(command=("engine",), arguments=words, environment=variables)
        plan = ServicePlan(
            name="m",
            namespace="n",
            runtime="r",
            model="m",
            container=container,
            endpoint=EndpointPlan(),
            scaling=ScalingPolicy(minimum=0, maximum=1, target=1, stabilization=1),
        )
        return key_of(plan, Capacity(devices=(Memory(total=total),)), path="")

    first = key()
    assert key(secret="other") == first
    assert first not in {key("--ctx-size=1"), key(total=2 * GB)}
    (tmp_path / "model.gguf").write_text("weights")
    assert key() != first
