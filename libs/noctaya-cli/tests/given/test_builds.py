"""What installed engines are asked, and what a run makes of their answers."""

import os
import platform
from dataclasses import replace
from pathlib import Path

import pytest
from noctaya_api.v1alpha1.inference_runtime import Family
from noctaya_api.v1alpha1.vendor import Vendor
from noctaya_cli.devices import amd
from noctaya_cli.local.plan.loading import make_plans
from noctaya_cli.local.replicas.accelerators import Accelerators, Share
from noctaya_cli.machine import answers
from noctaya_cli.machine.builds import check_engines, installed_build, installed_families, listed_devices
from noctaya_cli.machine.hardware import detect_hardware
from noctaya_cli.text.sizes import size_text
from noctaya_core.engine.description import Build, Device
from noctaya_kit import until

from ..conftest import is_alive
from .conftest import Host
from .test_settings import CHAT, GIB, SHAPE, cards, checkpoint, gguf, line
from .test_together import ENCODER, RAM, large_gguf, number, summary

OLD_FLAGS = "--ctx-size --parallel --host --rope-freq-base --jinja --swa-full --list-devices"
FLAGS = f"{OLD_FLAGS} --cache-ram --ctx-checkpoints --fit --fit-ctx --fit-target"
BLAS = "BLAS: MKL (0 MiB, 0 MiB free)"
CUDA = "CUDA0: NVIDIA GeForce RTX 4090 (24080 MiB, 23600 MiB free)"
INTEGRATED = "Vulkan0: Intel(R) UHD Graphics 770 (RPL-S) (48000 MiB, 43000 MiB free)"
GEFORCE = "NVIDIA GeForce RTX 4090 (24810 MiB, 24321 MiB free)"
RADEON = "AMD Radeon RX 7900 XTX (RADV NAVI31) (24560 MiB, 24000 MiB free)"
CARD = Device(vendor=Vendor.NVIDIA, id="0", product="RTX 4090", memory=24 * GIB)


@pytest.fixture(autouse=True)
def _new_process(host: Host, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(answers, "_timeouts", {})
    monkeypatch.setattr(answers, "_remembered", {})
    host.write("a.gguf", CHAT)


def llama(
    host: Host, *devices: str, flags: str = FLAGS, build: int = 9222, name: str = "llama-server"
) -> None:
    """Install a llama-server that answers as the real one does, and notes each question."""
    list_devices(host, *devices)
    script = f"""
        for flag; do :; done
        echo $flag >> {host.folder}/asked
        case $flag in
        --version) echo 'version: {build} (1a2b3c4)' >&2;;
        --help) echo '{flags}';;
        --list-devices) /bin/cat {host.folder}/devices;;
        esac"""
    host.install(name, script=script)


def list_devices(host: Host, *devices: str) -> None:
    host.write("devices", "\n  ".join(("Available devices:", *devices)).encode())


def asked(host: Host) -> list[str]:
    """Return the questions since the last call."""
    file = host.folder / "asked"
    questions = file.read_text().split() if file.exists() else []
    file.unlink(missing_ok=True)
    return questions


def ask(host: Host, family: Family = Family.LLAMACPP, *known: Device, **env: str) -> Build:
    return installed_build(family, {"PATH": host.path, **env}, known)


def variables(host: Host, *words: str, env: dict[str, str] | None = None) -> list[dict[str, str]]:
    """Collect what a replica of the first model gets on each of the run's accelerators."""
    options = host.options(*words, env=RAM | (env or {}))
    turns = make_plans(options, path=host.path)[0].turns
    pool = Accelerators(options.accelerators or 0, environment=env or {}, devices=options.devices)
    share = Share(accelerators=pool, amount=1, vendor=turns.vendor, device_names=dict(turns.device_names))
    return [share.take()[1] for _ in range(pool.count)]


def test_a_program_is_asked_again_only_when_its_answer_may_have_changed(
    host: Host, monkeypatch: pytest.MonkeyPatch
) -> None:
    def asked_by_a_new_run(**env: str) -> list[str]:
        monkeypatch.setattr(answers, "_remembered", {})
        build = ask(host, Family.LLAMACPP, CARD, **env)
        assert (build.version, "--fit" in build.flags, len(build.devices or ())) == ((9222,), True, 1)
        return asked(host)

    llama(host, CUDA)
    everything = ["--version", "--help", "--list-devices"]
    assert asked_by_a_new_run() == asked_by_a_new_run() == everything, "a script may start any build"
    monkeypatch.setattr(answers, "is_wrapper", lambda _: False)
    assert (asked_by_a_new_run(), asked_by_a_new_run()) == (everything, [])
    os.utime(host.folder / "bin/llama-server", (1, 1))
    assert (asked_by_a_new_run(), asked_by_a_new_run()) == (everything, [])
    host.write("lib/libggml-cuda.so")
    assert (asked_by_a_new_run(), asked_by_a_new_run()) == (everything, [])
    monkeypatch.setattr(answers, "DRIVER_LISTS", (host.folder / "icd.d",))
    asked_by_a_new_run()
    host.write("icd.d/intel_icd.json")  # a further Vulkan driver renumbers the devices
    assert (asked_by_a_new_run(), asked_by_a_new_run()) == (everything, [])
    for file in Path(os.environ["XDG_CACHE_HOME"]).glob("noctaya/engines/*"):
        file.write_bytes(file.read_bytes()[:-9])
    assert asked_by_a_new_run() == asked_by_a_new_run(LD_LIBRARY_PATH="/opt") == everything


@pytest.mark.parametrize("label", ["1 (3c585b3)", "1.0.0-dev (build 1, commit f5e6915)"])
def test_a_build_from_a_shallow_clone_is_named_by_its_commit(host: Host, label: str) -> None:
    host.install("llama-server", script=f"echo 'version: {label} in /home/ann' >&2")
    build = ask(host)
    assert (build.version, build.label) == ((), label)


def test_devices_and_their_free_memory_are_never_stale(host: Host) -> None:
    llama(host, BLAS)
    assert ask(host, Family.LLAMACPP, CARD).devices == ()
    list_devices(host, CUDA)  # the driver has come
    assert ask(host, Family.LLAMACPP, CARD).devices
    for free in (24000, 9000):
        list_devices(host, f"Vulkan0: {RADEON.replace('24000', str(free))}")
        assert detect_hardware({"PATH": host.path}).cards[0].free_memory == free << 20


@pytest.mark.parametrize(
    "script",
    [
        "exec /usr/bin/yes version: 5000",
        "echo version: 5000; exit 1",
        "printf 'version \\377\\0 --fit'",
        "/bin/sleep 600 & echo $! > child",
    ],
)
def test_nonsense_counts_as_the_newest_build(host: Host, script: str) -> None:
    host.install("llama-server", script=script)
    cards(host, 4096)
    assert "--fit-ctx" in host.command("a.gguf")
    assert replace(ask(host), command=()) == Build()
    if "child" in script:
        until(lambda: not is_alive(int((host.folder / "child").read_text())))


def test_a_program_that_hangs_costs_one_wait_which_is_not_kept_as_a_fact(
    host: Host, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr(answers, "is_wrapper", lambda _: False)
    host.install("llama-server", script="[ -e busy ] && exec /bin/sleep 600; echo version: 7000")
    busy = host.write("busy")
    with monkeypatch.context() as patch:
        patch.setattr(answers, "TIMEOUT", 0.05)
        assert ask(host).version == ()
    busy.unlink()
    assert ask(host).version == (), "it is not asked again at once"
    monkeypatch.setattr(answers, "PAUSE", 0)
    assert ask(host).version == (7000,)


def test_only_engines_that_matter_are_asked(host: Host) -> None:
    llama(host)
    host.install("vllm", "ollama", script=f"echo $0 >> {host.folder}/asked")
    host.command(checkpoint(host, "b", 1))
    assert asked(host) == []
    host.command("a.gguf")
    assert set(asked(host)) == {"--version", "--help", "--list-devices"}


def test_the_program_of_llamacpps_installer_is_an_engine(host: Host) -> None:
    for code in (0, 2):
        host.install(
            "llama", script=f"echo 'usage: llama [--help] {{model}}' | /usr/bin/tee -a asked; exit {code}"
        )
        os.utime(host.folder / "bin/llama", (code, code))
        assert installed_families(host.path) == installed_families(host.path) == []
        assert asked(host).count("usage:") == 1
    llama(host, name="llama")
    command = host.command("a.gguf")
    assert command[:2] == ["llama", "serve"]
    assert command[command.index("--host") + 1] == "127.0.0.1"
    llama(host)
    assert host.command("a.gguf")[0] == "llama-server"


@pytest.mark.parametrize("devices", [(), ("(none)",), (BLAS,), (INTEGRATED,)])
def test_a_build_that_cannot_use_the_card_is_sized_for_cpus(host: Host, devices: tuple[str, ...]) -> None:
    llama(host, *devices)
    cards(host, 24_564)
    (plan,) = host.plans("a.gguf", env=RAM)
    assert (plan.turns.vendor, number("--ctx-size", plan)) == ("cpu", 32_768)
    assert ("--device none" in line(plan)) == (INTEGRATED in devices)
    said = summary(host, "a.gguf")
    assert "runs with llama-server on the CPU" in said
    assert "can't use Card 24564" in said
    assert "curl -LsSf https://llama.app/install.sh | sh" in said


def test_a_model_on_cpus_leaves_the_card_to_another_engine(host: Host) -> None:
    llama(host, BLAS)
    host.install("vllm")
    cards(host, 24_564)
    on_cpus, on_card = host.plans("a.gguf", checkpoint(host, "b", 16), env=RAM)
    assert (on_cpus.turns.accelerators, on_card.turns.accelerators) == (0, 1)
    assert on_cpus.turns.size is not None
    assert on_cpus.turns.size.device == 0 < on_cpus.turns.size.host


def test_the_packages_of_ollama_and_vllm_for_cpus_get_no_card(host: Host) -> None:
    cards(host, 24_564)
    host.install("ollama", "vllm")
    host.write("lib/ollama/libggml-cpu-haswell.so")
    host.write("lib/python3.12/site-packages/vllm-0.35.0+cpu.dist-info/METADATA")
    assert summary(host, "a.gguf", checkpoint(host, "b", 1)).count("can't use Card 24564") == 2
    host.write("lib/ollama/cuda_v13/libggml-cuda.so")
    assert "runs with ollama on Card 24564" in summary(host, "a.gguf")


def test_cards_without_a_tool_come_from_the_engines_list(host: Host) -> None:
    llama(host, INTEGRATED, f"Vulkan1: {RADEON}", BLAS)
    words = large_gguf(host, "a.gguf", 16), large_gguf(host, "b.gguf", 16)
    said = summary(host, *words)
    assert "runs with llama-server on AMD Radeon RX 7900 XTX" in said
    assert "fit together" not in said
    assert variables(host, *words) == [{"LLAMA_ARG_DEVICE": "Vulkan1", "MTMD_BACKEND_DEVICE": "Vulkan1"}]
    assert variables(host, "a.gguf", "--", "--device", "Vulkan0") == [{}]
    host.install("vllm")
    assert "runs with vllm on the CPU" in summary(host, "a.gguf", checkpoint(host, "c", 1))
    for version, place in (("0.24.0", "the CPU"), ("0.40.15", "AMD Radeon")):
        host.install("ollama", script=f"echo client version is {version}")
        assert f"runs with ollama on {place}" in summary(host, "a.gguf", engine="ollama")


def test_ollama_alone_gets_the_amd_card_that_the_kernel_lists(
    host: Host, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr(amd, "DRM", host.folder / "drm")
    integrated = {"mem_info_vram_total": 32 * GIB, "mem_info_vram_used": 0}
    radeon = {"mem_info_vram_total": 24 * GIB, "mem_info_vram_used": GIB, "mem_busy_percent": 0}
    for name, files in {"card0": integrated, "card1": radeon, "renderD129": radeon}.items():
        for file, value in files.items():
            host.write(f"drm/{name}/device/{file}", b"%d\n" % value)
    host.install("ollama", script="echo client version is 0.24.0")
    assert detect_hardware({"PATH": host.path}).cards == (), "it has no Vulkan"
    host.install("ollama", script="echo client version is 0.40.15")
    (found,) = detect_hardware({"PATH": host.path}).cards
    assert (found.vendor, found.memory, found.free_memory) == ("amd", 24 * GIB, 23 * GIB)
    words = large_gguf(host, "a.gguf", 16), large_gguf(host, "b.gguf", 16)
    said = summary(host, *words)
    assert "runs with ollama on AMD GPU" in said
    assert "fit together" not in said
    assert variables(host, *words) == [{}], "the kernel's numbers are not those of HIP"


@pytest.mark.parametrize(("name", "mebibytes"), [("MTL0", 18_186), ("Metal", 18_186), ("BLAS", 16_384)])
def test_apple_silicon_has_the_memory_that_metal_lists(
    host: Host, monkeypatch: pytest.MonkeyPatch, name: str, mebibytes: int
) -> None:
    llama(host, f"{name}: Apple M4 (18186 MiB, 18185 MiB free)")
    monkeypatch.setattr(platform, "system", lambda: "Darwin")
    monkeypatch.setattr(platform, "machine", lambda: "arm64")
    capacity = host.options("a.gguf", env={"NOCTAYA_HOST_MEMORY": "24Gi"}).capacity
    assert capacity is not None
    assert capacity.host.usable == mebibytes << 20


@pytest.mark.parametrize("has_kernel", [False, True])
def test_a_card_is_preferred_to_larger_integrated_graphics(
    host: Host, monkeypatch: pytest.MonkeyPatch, has_kernel: bool
) -> None:
    monkeypatch.setattr(amd, "DRM", host.folder / "drm")
    integrated = "AMD Ryzen 7 9800X3D 8-Core Processor (RADV RAPHAEL_MENDOCINO)"
    card = "AMD Radeon RX 9070 XT (RADV GFX1201)"
    if has_kernel:
        integrated, card = "AMD Unknown", "AMD Radeon Graphics"  # both names mislead
        for index, memory in enumerate((2048, 16_304)):
            host.write(f"drm/card{index}/device/mem_info_vram_total", b"%d" % (memory << 20))
            host.write(f"drm/card{index}/device/mem_info_gtt_total", b"%d" % (30 * GIB))
        host.write("drm/card1/device/mem_busy_percent")
    llama(
        host,
        f"Vulkan0: {integrated} (32768 MiB, 32000 MiB free)",
        f"Vulkan1: {card} (16304 MiB, 16000 MiB free)",
    )
    assert [each["LLAMA_ARG_DEVICE"] for each in variables(host, "a.gguf")] == ["Vulkan1"]


def test_a_cache_that_cannot_be_written_only_costs_the_questions(
    host: Host, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr(answers, "is_wrapper", lambda _: False)
    monkeypatch.setenv("XDG_CACHE_HOME", str(host.write("file")))
    llama(host)
    assert ask(host).version == (9222,)


def test_a_vulkan_build_gets_each_card_of_the_tool_by_its_own_name(host: Host) -> None:
    def names(**env: str) -> list[str]:
        return [each["LLAMA_ARG_DEVICE"] for each in variables(host, "a.gguf", env=env)]

    small = "NVIDIA GeForce RTX 3060 (12534 MiB, 12125 MiB free)"
    llama(host, INTEGRATED, f"Vulkan1: {small}", f"Vulkan2: {GEFORCE}", f"Vulkan3: {GEFORCE}")
    cards(host, 24_564, 24_564, 12_288)
    assert names() == ["Vulkan2", "Vulkan3", "Vulkan1"]
    assert "--device none" in " ".join(host.command("a.gguf", env={"CUDA_VISIBLE_DEVICES": "-1"}))


def test_a_build_with_two_back_ends_stays_on_the_vendors_own(host: Host) -> None:
    llama(host, CUDA, f"Vulkan0: {GEFORCE}")
    cards(host, 24_564)
    assert "--device CUDA0 " in " ".join(host.command("a.gguf"))
    assert variables(host, "a.gguf") == [{"CUDA_VISIBLE_DEVICES": "0"}]


@pytest.mark.parametrize(
    ("row", "vendor", "is_integrated"),
    [
        (CUDA, "nvidia", False),
        (INTEGRATED, "intel", True),
        ("Vulkan0: Intel(R) Arc(TM) A770 Graphics (DG2) (16288 MiB, 14659 MiB free)", "intel", False),
        ("Vulkan0: AMD Radeon Graphics (RADV RENOIR) (9000 MiB, 8000 MiB free)", "amd", True),
        ("Vulkan0: AMD Radeon Graphics (RADV VEGA20) (32768 MiB, 32737 MiB free)", "amd", False),
        ("ROCm0: Radeon 8060S Graphics (98304 MiB, 98000 MiB free)", "amd", True),
        ("MTL0: Apple M4 (18186 MiB, 18185 MiB free)", "cpu", False),
    ],
)
def test_a_listed_device_is_known_by_its_name(row: str, vendor: str, is_integrated: bool) -> None:
    software = "Vulkan9: llvmpipe (LLVM 19.1.7, 256 bits) (32000 MiB, 32000 MiB free)"
    (device,) = listed_devices(f"Available devices:\n  {row}\n  {BLAS}\n  {software}\n") or ()
    assert (device.vendor, device.shares_host_memory) == (vendor, is_integrated)


def test_the_log_tells_an_integrated_gpu_and_a_list_in_another_form_tells_nothing() -> None:
    log = "ggml_vulkan: 0 = AMD Custom GPU 0405 (radv) | uma: 1 | fp16: 1\n"
    (device,) = listed_devices(f"{log}Available devices:\n  Vulkan0: AMD Custom (9 MiB, 8 MiB free)") or ()
    assert device.shares_host_memory
    assert listed_devices("Available devices:\n  CUDA0: NVIDIA L4 (22 GiB)\n") is None


def test_a_build_that_cannot_fit_is_given_its_number_of_layers(host: Host) -> None:
    llama(host, CUDA, flags=OLD_FLAGS, build=1)
    cards(host, 24_564)
    (plan,) = host.plans("a.gguf", env=RAM)
    assert number("--n-gpu-layers", plan) == 999
    assert {word for word in line(plan).split() if word.startswith(("--fit", "--cache-ram", "--jinja"))} == {
        "--jinja"
    }
    assert "warning" not in "\n".join(map(str, plan.notes))
    (plan,) = host.plans(large_gguf(host, "large.gguf", 40), env=RAM)
    assert 0.3 < number("--n-gpu-layers", plan) / SHAPE["block_count"] < 24 / 40
    assert "--n-gpu-layers" not in host.command("large.gguf", "--", "-ngl", "3", env=RAM)


@pytest.mark.parametrize(("ram", "chat"), [("8Gi", 2), ("12Gi", 5)])
def test_a_chat_model_stays_beside_an_embedder_with_a_large_vocabulary(
    host: Host, ram: str, chat: int
) -> None:
    llama(host)
    host.write("bge.gguf", gguf("bert", context_length=8192, pooling_type=2, vocab_size=250_002))
    said = summary(host, large_gguf(host, "a.gguf", chat), "bge.gguf", env={"NOCTAYA_HOST_MEMORY": ram})
    assert "a and bge fit together" in said


def test_an_encoder_on_vllm_asks_only_for_what_the_desktop_leaves(host: Host) -> None:
    host.install("vllm")
    host.write("lib/python3.12/site-packages/vllm-0.35.0.dist-info/METADATA")
    cards(host, 12_288)
    tool = host.folder / "bin/nvidia-smi"
    tool.write_text(tool.read_text().replace("s/memory.(", "s/memory.free/10500/; s/memory.("))
    (plan,) = host.plans(checkpoint(host, "encoder", 1, **ENCODER), env=RAM)
    assert number("--gpu-memory-utilization", plan) * 12_288 < 10_500


@pytest.mark.parametrize(
    ("files", "version"),
    [
        (["lib64/python3.13/site-packages/vllm-0.30.1.dev5+g1a2b3c4.dist-info"], (0, 30, 1)),
        ([f"lib/python3.{each}/site-packages/vllm-0.30.0.dist-info" for each in (1, 13)], (0, 30, 0)),
        ([f"lib/python3.13/site-packages/vllm-0.{each}.0.dist-info" for each in (30, 31)], ()),
        (["lib/python3.13/site-packages/vllm-0.1.dev1+g1a2b3c4.dist-info"], ()),
        (["lib/python3.13/site-packages/vllm_ascend-0.30.0.dist-info"], ()),
    ],
)
@pytest.mark.parametrize("way", ["link", "copy", "wrapper"])
def test_a_package_is_found_in_an_environment_of_its_own(
    host: Host, files: list[str], version: tuple[int, ...], way: str
) -> None:
    program = host.write("tool/bin/vllm", f"#!{host.folder}/tool/bin/python\n".encode())
    for name in files:
        host.write(f"tool/{name}/METADATA")
    host.install("vllm", script=f'exec {program} "$@"')
    if way != "wrapper":
        (host.folder / "bin/vllm").unlink()
        program.chmod(0o755)
        (os.symlink if way == "link" else os.link)(program, host.folder / "bin/vllm")
    assert ask(host, Family.VLLM).version == version


def test_a_package_that_is_developed_in_place_is_found(host: Host) -> None:
    host.install("sglang")
    host.write("lib/python3.12/site-packages/sglang.egg-link", f"{host.folder}/sources\n.".encode())
    host.write("sources/sglang.egg-info/PKG-INFO", b"Name: sglang\nVersion: 0.5.23\n")
    assert ask(host, Family.SGLANG).version == (0, 5, 23)


def test_an_engine_below_the_oldest_version_gets_a_warning_and_is_tried(host: Host) -> None:
    llama(host, build=5000)
    assert "warning: llama.cpp 5000 is older than 5649" in summary(host, "a.gguf")
    llama(host, build=1, flags=OLD_FLAGS.replace("--swa-full", ""))
    assert "is older than 5649" in summary(host, "a.gguf")
    host.write("conda-meta/llama.cpp-5200-cpu_mkl_h0a6386f_1.json")
    assert "llama.cpp 5200 is older" in summary(host, "a.gguf")


def test_each_engine_is_reported_with_its_problems(host: Host) -> None:
    llama(host, BLAS, build=5000)
    host.install("ollama", script="exit 1")
    reports = {each.family: each for each in check_engines({"PATH": host.path}, [CARD])}
    codes = {
        family: [each.code for each in report.problems] for family, report in reports.items() if report.build
    }
    assert codes == {Family.LLAMACPP: ["too-old", "no-accelerator"], Family.OLLAMA: ["no-answer"]}
    assert reports[Family.VLLM].install == "pip install vllm"


def test_without_an_engine_one_command_for_this_system_is_printed(
    host: Host, monkeypatch: pytest.MonkeyPatch
) -> None:
    assert host.refusal("a.gguf").splitlines()[1:] == [
        "To install llama.cpp: curl -LsSf https://llama.app/install.sh | sh"
    ]
    host.install("amd-smi", script="echo 'GPU: 0'")
    assert host.refusal(checkpoint(host, "b", 1)).endswith("https://wheels.vllm.ai/rocm/")
    monkeypatch.setattr(platform, "system", lambda: "Darwin")
    monkeypatch.setattr(platform, "machine", lambda: "x86_64")
    assert host.refusal("a.gguf", env=RAM).endswith(": brew install llama.cpp")


def test_a_builds_problem_is_said_once_for_all_its_models(host: Host) -> None:
    llama(host, build=5000)
    host.write("b.gguf", CHAT)
    assert summary(host, "a.gguf", "b.gguf").count("is older than") == 1


@pytest.mark.parametrize(
    ("script", "how"),
    [
        ("echo $0: libcudart.so.12: no such file >&2; exit 127", "exit code 127 (libcudart.so.12: no such"),
        ('echo "version \\`GLIBC_2.38\' not found"; exit 1', "exit code 1 (version `GLIBC_2.38' not found)"),
        ("ulimit -c 0; kill -SEGV $$", "was ended by SIGSEGV"),
        ("exit 132", "was ended by SIGILL"),
        ("echo unknown argument; exit 1", ""),
    ],
)
def test_an_engine_that_cannot_run_gets_a_warning_and_is_tried(host: Host, script: str, how: str) -> None:
    host.install("llama-server", script=script)
    said = summary(host, "a.gguf")
    assert how in said
    assert ("warning: llama.cpp can't run on this machine" in said) == bool(how)


def test_the_need_of_a_model_in_ram_is_the_size_that_is_counted(host: Host) -> None:
    llama(host)
    host.write("models.yaml", b"models: {a: a.gguf}")
    (plan,) = make_plans(host.options("models.yaml", env=RAM), path=host.path)
    needs = next(each.text for each in plan.notes if each.code == "needs")
    assert plan.turns.size is not None
    assert needs.startswith(f"{size_text(plan.turns.size.host)} of ")
    granted = int(line(plan).partition("--cache-ram ")[2].split()[0])
    assert f" + prompt cache {size_text(granted << 20)}" in needs


def test_a_context_beyond_the_models_limit_gets_advice_within_that_limit(host: Host) -> None:
    llama(host)
    host.write("models.yaml", b"models: {a: a.gguf, b: {source: a.gguf, context: 999999k}}")
    options = host.options("models.yaml", env=RAM)
    said = " ".join(each.text for each in make_plans(options, path=host.path)[1].notes)
    limit = options.models[1].placement.model.max_context
    assert f"the model's limit is {limit:,} tokens; a context of {limit:,} tokens would fit" in said
    assert "--accelerators" not in said
