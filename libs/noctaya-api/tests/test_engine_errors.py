"""Error lines and causes. `engine_logs` has the output of vLLM 0.35.0, llama-server 9222 and Ollama 0.24.0,
with shorter paths and without the source lines of tracebacks."""

import re
from pathlib import Path

import pytest
from hypothesis import given
from hypothesis import strategies as st
from noctaya_core.engine.errors import (
    MAX_ERROR,
    MAX_EXCERPT,
    MAX_LOG,
    error_line,
    known_cause,
    log_excerpt,
)
from noctaya_service.text.log_text import MAX_LINE

LOGS = Path(__file__).with_name("engine_logs")
ANSI = re.compile(r"\x1b\[[\d;]*m")
POINTER = "RuntimeError: Engine core initialization failed. See root cause above. Failed core proc(s): {}"
SECRET = "s3cr3tV4lue0123456789abc"


def recorded(name: str) -> str:
    return (LOGS / f"{name}.txt").read_bytes().decode()


def cause_of(text: str) -> str | None:
    cause = known_cause(text)
    return cause.name if cause else None


@pytest.mark.parametrize(
    ("name", "start", "cause"),
    [
        ("vllm-flag", "vllm: error: unrecognized arguments: --ctx-size 5", "BadArgument"),
        ("vllm-long", "Value error, User-specified max_model_len (100000)", "ContextBeyondModel"),
        ("vllm-kv", "ValueError: To serve at least one request with", "ContextTooLarge"),
        ("vllm-cut", "safetensors._safetensors_rust.SafetensorError: Error while", "BrokenWeights"),
        ("vllm-architecture", "Value error, The checkpoint you are trying", "UnknownArchitecture"),
        ("llama-flag", "error: invalid argument: --max-model-len", "BadArgument"),
        ("llama-value", 'error while handling argument "--ctx-size"', "BadArgument"),
        ("llama-context", "ggml_aligned_malloc: insufficient memory", "HostMemory"),
        ("llama-cut", "llama_model_load: error loading model: tensor 'blk.12", "BrokenWeights"),
        ("llama-magic", "gguf_init_from_file_ptr: invalid magic characters", "BrokenWeights"),
        ("llama-missing", "gguf_init_from_file: failed to open GGUF file", "MissingWeights"),
        ("llama-architecture", "llama_model_load: error loading model: unknown", "UnknownArchitecture"),
        ("ollama-flag", "Error: unknown parameter 'num_context'", "BadArgument"),
        ("ollama-line", "Error: (line 2): command must be one of", "BadArgument"),
        ("ollama-cut", 'Error: tensor "blk.12.attn_output.weight"', "BrokenWeights"),
        ("ollama-magic", "Error: supplied file was not in GGUF format", "BrokenWeights"),
        ("ollama-missing", "there is no .gguf file in /models", "MissingWeights"),
    ],
)
def test_real_failures_have_their_line_and_cause(name: str, start: str, cause: str) -> None:
    log = recorded(name)
    line = error_line(log)
    assert line.startswith(start)
    assert cause_of(log) == cause_of(line) == cause_of(f"exited with 1: {line}") == cause
    assert start in log_excerpt(log)
    assert len(log_excerpt(log)) <= MAX_EXCERPT
    # As with --no-log-prefix, and in builds that had no prefix by default.
    assert cause_of(re.sub(r"(?m)^[\d.]+ [A-Z] ", "", ANSI.sub("", log))) == cause


LLAMACPP_END = (
    "llama_model_load_from_file_impl: failed to load model\nmain: exiting due to model loading error"
)
BACKTRACE = "\n".join(["ggml-cuda.cu:97: CUDA error", *["libggml-base.so(+0x1840b)[0x7f0]"] * 40])
SGLANG_END = (
    "[2026-01-02 03:04:05] Received sigquit from a child process. It usually means the child failed.\n"
    "RuntimeError: Rank 0 scheduler died during initialization (exit code: -3)."
)


@pytest.mark.parametrize(
    ("error", "end"),
    [
        ("ValueError: Loaded weights leave no GPU memory for the KV cache under", SGLANG_END),
        ("RuntimeError: Not enough memory. Please try to increase --mem-fraction-static.", SGLANG_END),
        ("RuntimeError: Not enough GPU memory for hybrid (mamba/linear-attention) state", SGLANG_END),
        ("RuntimeError: CUDA error: CUBLAS_STATUS_ALLOC_FAILED when calling `cublasCreate(handle)`", ""),
        ("RuntimeError: CUDA error: HIPBLAS_STATUS_ALLOC_FAILED when calling `hipblasCreate(handle)`", ""),
        ("torch.AcceleratorError: HIP error: out of memory", "For debugging consider passing"),
        ("RuntimeError: Triton Error [CUDA]: out of memory", ""),
        ("RuntimeError: MPS backend out of memory (MPS allocated: 20 GB)", ""),
        ("ROCm error: out of memory", BACKTRACE),
        ("CUDA error: the resource allocation failed", BACKTRACE),
        ("ggml_metal_buffer_init: error: failed to allocate buffer, size =  5120.00 MiB", LLAMACPP_END),
        ("error: Insufficient Memory (00000008:kIOGPUCommandBufferCallbackErrorOutOfMemory)", ""),
        ("ggml_vulkan: Device memory allocation of size 455917568 failed.", "0.01.002.003 E failed to load"),
        ("ggml_gallocr_reserve_n_impl: failed to allocate Vulkan1 buffer of size 455917568", LLAMACPP_END),
        ("ggml_backend_cuda_buffer_type_alloc_buffer: on device 0: cudaMalloc failed: out of", LLAMACPP_END),
        ("llama_model_load: error loading model: unable to allocate ROCm0 buffer", LLAMACPP_END),
    ],
    ids=lambda text: text[:40],
)
def test_each_back_end_has_its_words_for_a_full_device(error: str, end: str) -> None:
    log = f"loading\n{error}\n{end}"
    assert error_line(log) == error
    assert cause_of(log) == cause_of(f"exited with 1: {error}") == "AcceleratorMemory"


@pytest.mark.parametrize(
    ("log", "cause"),
    [
        (f"alloc_tensor_range: failed to allocate CUDA_Host buffer of size 9\n{LLAMACPP_END}", "HostMemory"),
        ("ggml_cuda_host_malloc: failed to allocate 9 MiB of pinned memory: out of memory\nloading", None),
        (
            "0.00.001.002 E ggml_cuda_init: failed to initialize CUDA: CUDA driver version is insufficient\n"
            "error: invalid argument: --fast",
            "BadArgument",
        ),
    ],
)
def test_ram_and_errors_that_llamacpp_survives_are_no_full_device(log: str, cause: str | None) -> None:
    assert cause_of(log) == cause


@pytest.mark.parametrize(
    ("before", "after"),
    [
        ("failed to create containerd task: stderr: Auto-detected mode as 'legacy'\n", ""),
        ("docker: Error response from daemon: stderr: \n", "\n\nRun 'docker run --help' for more"),
        ("", "\nError: OCI runtime error: crun: error executing hook (exit code: 1)"),
        (f"failed to create shim task: {'long ' * 200}stderr: ", ""),
    ],
    ids=["containerd", "docker", "podman", "one line"],
)
def test_the_toolkits_refusal_is_found_among_a_runtimes_words(before: str, after: str) -> None:
    refusal = "nvidia-container-cli: requirement error: unsatisfied condition: cuda>=13.2, please update"
    assert error_line(before + refusal + after) == refusal
    assert cause_of(before + refusal + after) == "DriverTooOld"


@pytest.mark.parametrize(
    "log",
    [
        "RuntimeError: Unexpected error from cudaGetDeviceCount(). Error 804: forward compatibility was "
        "attempted on non supported HW",
        "RuntimeError: The NVIDIA driver on your system is too old (found version 12080).",
        "CUDA error: the provided PTX was compiled with an unsupported toolchain.",
    ],
)
def test_an_engine_that_finds_an_old_driver_says_so(log: str) -> None:
    assert cause_of(log) == "DriverTooOld"


@pytest.mark.parametrize(
    ("error", "cause"),
    [
        ("torch.OutOfMemoryError: CUDA out of memory. Tried to allocate 1.16 GiB.", "AcceleratorMemory"),
        ("ValueError: No available memory for the cache blocks. Try increasing", "AcceleratorMemory"),
        ("ValueError: Cannot auto-fit max_model_len: not enough GPU memory available", "AcceleratorMemory"),
        ("ValueError: Free memory on device cuda:0 (3.1/22.0 GiB) on startup is less", "AcceleratorInUse"),
        ("ValueError: Bfloat16 is only supported on GPUs with compute capability", "AcceleratorTooOld"),
        ("KeyError: 'layers.0.weight'", None),
    ],
)
def test_the_error_of_a_vllm_worker_is_found_behind_all_that_point_to_it(error: str, cause: str) -> None:
    log = [
        f"(Worker_TP0 pid=9) ERROR 12-26 10:48:30 [multiproc_executor.py:80] {error}",
        "(Worker_TP1 pid=10) INFO 12-26 10:48:30 [multiproc_executor.py:70] Parent process exited",
        "(EngineCore pid=8) Exception: WorkerProc initialization failed. See stack trace for root cause.",
        *['(APIServer pid=7)   File "core.py", line 1, in run'] * 200,
        f"(APIServer pid=7) {POINTER}",
        "resource_tracker.py:279: UserWarning: There appear to be 1 leaked shared_memory objects",
    ]
    assert error_line("\n".join(log)) == error
    assert cause_of("\n".join(log)) == cause


@pytest.mark.parametrize("error", ["gguf.cpp:143: GGML_ASSERT(n) failed", "CUDA error: out of memory"])
def test_an_abort_is_found_behind_a_debuggers_list_of_threads(error: str) -> None:
    threads = [f"[New LWP {number}]" for number in range(300)]
    log = "\n".join([error, *threads, "[Inferior 1 (process 7) detached]"])
    assert error_line(log) == error


def test_a_traceback_that_the_engine_survived_is_not_its_error() -> None:
    before_error = recorded("vllm-kv").partition("EngineCore failed to start")[0].rpartition("\n")[0]
    assert "ModuleNotFoundError" in before_error
    assert error_line(f"{before_error}\n{POINTER}") == POINTER
    assert "INFO" in error_line(before_error.partition("Loading model from scratch")[0])


@pytest.mark.parametrize(
    ("log", "line"),
    [
        ("", ""),
        ("0.00.017.353 E not available in cache: /org_repo_preset.ini\n0.00.018.001 E no model", "no model"),
        ("loading\nKilled\n\n", "Killed"),
        ("noctaya supervisor: waiting for device cpu", ""),
        ("Killed\nnoctaya supervisor: waiting for device cpu", "Killed"),
        ("noctaya supervisor: error: too slow\nshutting down", "noctaya supervisor: error: too slow"),
        ('{"level": "ERROR", "msg": "no model"}', "no model"),
        ("[" * 4000, "[" * (MAX_ERROR - 1) + "…"),
        ("\x1b[31mError: \x1b]0;title\x07\u202eno", r"Error: \x1b]0;title\x07\u202eno"),
        (
            "x.ValidationError: 1 validation error for CacheConfig\nsize\n  must be 1 [type=less, input=2]",
            "size: must be 1",
        ),
    ],
)
def test_other_logs(log: str, line: str) -> None:
    assert error_line(log) == line


@pytest.mark.parametrize(
    "text",
    [
        f"https://user:{SECRET}@hub.example/model",
        f"https://{SECRET}@hub.example/model",
        f"https://user:a@{SECRET}@hub.example/model",
        f"s3://key:{SECRET}/more@bucket/model",
        f"https://bucket.example/a?X-Amz-Signature={SECRET}&b=1",
        f"https://account.example/a?sv=1&sig={SECRET}",
        f"{{'api_key': ['first', '{SECRET}'], 'port': 1}}",
        f"{{'hf_token': 'with blank {SECRET}'}}",
        f'{{"password": "{SECRET}"}}',
        f"unrecognized arguments: --api-key {SECRET}",
        f"['--hf-token', '{SECRET}']",
        f"--api-key={SECRET}",
        f"AWS_SECRET_ACCESS_KEY={SECRET}",
        f"Authorization: Basic {SECRET}",
        f"sent Bearer {SECRET}",
        f"sent Bearer  {SECRET}",
        f"invalid: hf_{SECRET}",
        f"invalid: hf_\x1b[1m{SECRET}",
        f"invalid: b'\\nhf_{SECRET}'",
        f"https://hub.example/?header=Bearer%20hf_{SECRET}",
        f"invalid: sk-proj-{SECRET}",
        f"-----BEGIN PRIVATE KEY-----\\n{SECRET}",
        f"-----BEGIN RSA PRIVATE KEY-----\n{SECRET}\n{SECRET}==\n-----END RSA PRIVATE KEY-----",
        f"token={'x' * (MAX_LINE - 60)} https://user:{SECRET}{'y' * 60}@hub.example",
    ],
    ids=lambda text: text[:30],
)
def test_secrets_are_masked(text: str) -> None:
    log = f"Error: {text}"
    assert SECRET not in error_line(log) + log_excerpt(log)
    assert error_line(log).startswith("Error: ")


def test_a_private_key_in_a_json_message_is_masked() -> None:
    log = f'{{"msg": "bad key -----BEGIN PRIVATE KEY-----\\n{SECRET}\\n{SECRET}"}}'
    assert error_line(log) == "bad key -----BEGIN PRIVATE KEY-----***"


def test_what_only_resembles_a_secret_stays() -> None:
    line = "Error: max_tokens=5 tokenizer='a' --max-num-batched-tokens 9 at http://hub:8080/org/model@main"
    assert error_line(line) == line


def test_the_rest_of_a_line_that_was_cut_is_not_shown() -> None:
    log = f"token={SECRET}\n" + "x" * (MAX_LOG - len(SECRET) - 1)
    assert SECRET not in log_excerpt(log)


@pytest.mark.parametrize(
    "unit", ["a", "://", "://a:", "token", "token=[", "--", " --a", "\x1b[1", "(a pid=1) "]
)
def test_a_huge_repetitive_log_gives_a_bounded_answer(unit: str) -> None:
    """A pattern that backtracks would run into the suite's time limit."""
    log = ((unit * MAX_LINE)[: MAX_LINE - 1] + "\n") * 500
    assert len(error_line(log)) <= MAX_ERROR
    assert len(log_excerpt(log)) <= MAX_EXCERPT


@given(st.text(st.characters(exclude_categories=())))
def test_any_log_gives_printable_text(log: str) -> None:
    assert error_line(log).isprintable()
    assert log_excerpt(log).replace("\n", "").isprintable()


def test_a_failed_assertion_is_shown_and_not_its_backtrace() -> None:
    assertion = "gguf.cpp:143: GGML_ASSERT(!key.empty()) failed"
    backtrace = "/llama/bin/llama-server(+0x5b678)[0x55b0cf3bb678]\n" * 30
    assert error_line(f"/src/ggml/src/{assertion}\n{backtrace}") == assertion


def test_an_empty_gguf_file_is_broken() -> None:
    cause = known_cause("0.00.021.399 E gguf_init_from_file_ptr: failed to read magic")
    assert cause is not None
    assert cause.name == "BrokenWeights"
