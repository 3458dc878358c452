"""URIs that name a GGUF model, and how an engine is told about its files."""

from typing import Any

import pytest
from noctaya_api.model_source import ModelSourceError, cache_dir, parse_model_source
from noctaya_api.v1alpha1 import InferenceRuntime, LLMService
from noctaya_core.engine.plan import EnginePlan, plan_engine
from noctaya_core.engine.storage import Storage

QUANT, FILE = "hf://org/m:Q4_K_M", "hf://org/m/sub/a.gguf"
LINK = "/w/.noctaya-gguf/model.gguf"
FROM_CACHE = ("--hf-repo", "org/m", "--offline")


def plan(
    uri: str,
    *args: str,
    family: str = "llamacpp",
    directory: str = "/w",
    files: Any = None,
    pod: Any = None,
    **container: Any,
) -> EnginePlan:
    head = {"apiVersion": "serving.noctaya.io/v1alpha1", "metadata": {"name": "a", "namespace": "b"}}
    container = {"image": "engine", "port": {"containerPort": 8000}, **container}
    engine = {"family": family, "vendor": "cpu", "container": container}
    source = {"uri": uri} | ({"files": files} if files else {})
    spec = {"model": {"source": source}, "runtime": {"name": "a", "argsOverride": list(args)}}
    spec |= {"podTemplate": {"spec": pod}} if pod else {}
    return plan_engine(
        LLMService.model_validate({**head, "kind": "LLMService", "spec": spec}),
        InferenceRuntime.model_validate({**head, "kind": "InferenceRuntime", "spec": engine}),
        parse_model_source(uri),
        Storage(directory=directory),
    )


@pytest.mark.parametrize(
    ("uri", "parts"),
    [
        ("hf://org/m:q4_k_m@refs/pr/1", ("org/m", "", "Q4_K_M", "refs/pr/1")),
        ("modelscope://org/m/sub/a.gguf@v1", ("org/m", "sub/a.gguf", "", "v1")),
        ("hf://org/m/a-00002-of-00003.gguf", ("org/m", "a-00001-of-00003.gguf", "", "")),
        ("hf://org/m@v1:Q8_0", ("org/m", "", "Q8_0", "v1")),
        ("hf://org/m@refs/pr/1/sub/a.gguf", ("org/m", "sub/a.gguf", "", "refs/pr/1")),
        ("hf://org/m.gguf", ("org/m.gguf", "", "", "")),
        ("hf://org/m/resolve/main/a.gguf", ("org/m/resolve/main/a.gguf", "", "", "")),
        ("hf://hf.co/org/m:Q8_0", ("hf.co/org/m:Q8_0", "", "", "")),
        ("s3://bucket/sub/a.gguf", ("", "a.gguf", "", "")),
        ("s3://bucket/a.gguf/", ("", "", "", "")),
    ],
)
def test_the_parts_of_a_uri(uri: str, parts: tuple[str, ...]) -> None:
    source = parse_model_source(uri)
    assert (source.repository, source.file, source.quantization, source.revision) == parts


def test_spellings_of_one_model_share_a_directory() -> None:
    uris = (QUANT, QUANT.lower(), "hf://org/m", "hf://org/m:Q8_0", FILE)
    sources = [parse_model_source(uri) for uri in uris]
    assert len(set(map(cache_dir, sources))) == len({source.canonical_uri for source in sources}) == 4


@pytest.mark.parametrize(
    ("uri", "advice"),
    [
        ("hf://org/m:", "needs a quantisation"),
        ("hf://org/m/../../a.gguf", r"without \. \.\."),
        *((path, "pvc://CLAIM/PATH") for path in ("/data/x", "./x.gguf", "~/x", "C:\\x", "file:///x")),
        *((name, "GGUF:Q4_K_M") for name in ("ollama://llama3", "llama3:8b")),
    ],
)
def test_a_wrong_uri_says_what_to_write(uri: str, advice: str) -> None:
    with pytest.raises(ModelSourceError, match=advice):
        parse_model_source(uri)


@pytest.mark.parametrize(
    ("uri", "directory", "given", "args"),
    [
        (FILE, "/w", (), ("--model", "/w/sub/a.gguf")),
        ("hf://org/m/$(A).gguf", "/w", (), ("--model", "/w/$$(A).gguf")),
        ("s3://bucket/sub/a.gguf", "/w", ("-c", "9"), ("--model", "/w/a.gguf", "-c", "9")),
        (FILE, "/w", ("-m", "{{ .Model.Path }}"), ("--model", "/w/sub/a.gguf")),
        (QUANT, "/w", (), FROM_CACHE),
        (QUANT, "/w", ("-hf", "{{ .Model.Path }}"), FROM_CACHE),
        (QUANT, "/w", ("--model", "{{ .Model.File }}"), FROM_CACHE),
        (QUANT, "/w", ("-hfd", "org/draft"), ("--model", LINK, "-hfd", "org/draft")),
        (QUANT, "", (), ("--hf-repo", "org/m:Q4_K_M")),
        (FILE, "", (), ("--hf-repo", "org/m", "--hf-file", "sub/a.gguf")),
        ("pvc://w/a.gguf", "", ("-c", "9"), ("--model", "/models/a.gguf", "-c", "9")),
        ("pvc://w/a.gguf", "/$$/a.gguf", (), ("--model", "/$$/a.gguf")),
        ("pvc://w/folder", "", (), ()),
        # What the manifests pass stays as it is.
        ("pvc://w/a.gguf", "", ("-m", "/b.gguf"), ("-m", "/b.gguf")),
        ("pvc://w/a.gguf", "", ("{{ .Model.Path }}",), ("/models/a.gguf",)),
        (QUANT, "", ("-hf", "{{ .Model.Path }}"), ("-hf", "org/m:Q4_K_M")),
        ("s3://bucket/a.gguf", "/w", ("-m", "{{ .Model.Path }}/b.gguf"), ("-m", "/w/b.gguf")),
        ("hf://org/m", "/w", (), ()),
    ],
)
def test_llamacpp_is_given_the_model_once(
    uri: str, directory: str, given: tuple[str, ...], args: tuple[str, ...]
) -> None:
    engine = plan(uri, *given, directory=directory)
    assert engine.args == args
    assert ({"name": "LLAMA_CACHE", "value": "/w/.noctaya-gguf"} in engine.env) == (args == FROM_CACHE)


def test_a_script_or_a_variable_may_name_the_model() -> None:
    assert not plan("pvc://w/a.gguf", command=["/start.sh"], directory="").args
    assert plan("pvc://w/a.gguf", command=["/app/llama-server"], directory="").args
    assert not plan("pvc://w/a.gguf", env=[{"name": "M", "value": "{{ .Model.Path }}"}], directory="").args
    assert not plan(QUANT, command=["sh", "-c", "exec llama-server $ARGS"]).args
    assert not plan(QUANT, env=[{"name": "LLAMA_ARG_HF_REPO", "value": "a/b"}], directory="").args


@pytest.mark.parametrize(
    ("uri", "directory", "value"),
    [
        (QUANT, "/w", LINK),
        (FILE, "/w", "/w/sub/a.gguf"),
        ("hf://org/m", "/w", "/w"),
        (QUANT, "", "org/m:Q4_K_M"),
    ],
)
def test_the_file_in_templates(uri: str, directory: str, value: str) -> None:
    engine = plan(uri, "{{ .Model.File }}", family="custom", directory=directory)
    assert (engine.args, engine.notes) == ((value,), ())


def test_a_file_that_does_not_reach_the_engine_is_noted() -> None:
    assert "use {{ .Model.File }}" in plan(QUANT, "{{ .Model.Path }}", family="vllm").notes[0]
    assert "set cache.prewarm" in plan(QUANT, family="ollama", directory="").notes[0]


@pytest.mark.parametrize(
    ("family", "args", "kept"),
    [
        ("vllm", ("{{ .Model.Path }}", "--chat-template", "{{ .Model.Path }}/t.jinja"), ()),
        ("vllm", ("--load_format=mistral",), ("--keep=consolidated*",)),
        ("vllm", ("{{ .Model.Path }}/original",), ("--keep=original/",)),
        ("llamacpp", ("-m", "{{ .Model.Path }}/m-q8_0.gguf"), ("--keep=*m-q8_0.gguf*",)),
        ("llamacpp", ("-m", "{{ .Model.Path }}/M.GGUF"), ("--keep=*M.GGUF*",)),
        ("llamacpp", ("-m", "{{ .Model.Path }}/m-$(QUANT).gguf"), ("--keep=*m-*.gguf*",)),
        ("llamacpp", ('exec llama-server -m "$W/${NAME}.gguf"',), ("--keep=*.gguf*",)),
        ("ollama", ('"$WEIGHTS"/*Q8_0*.gguf',), ("--keep=*Q8_0*.gguf*",)),
        ("vllm", ("{{ .Model.Path }}/original/mp8",), ("--keep=original/mp8/",)),
        ("vllm", ("--tokenizer-mode", "mistral"), ("--keep=consolidated*",)),
        ("vllm", ("--ignore-patterns", "*.bin"), ()),
        ("ollama", ('"$WEIGHTS"/*.gguf',), ("--keep-gguf",)),
        ("llamacpp", ("--models-dir", "{{ .Model.Path }}"), ("--keep=*.gguf",)),
        ("tei", (), ("--keep=onnx/model.onnx*", "--keep=model.onnx*")),
        ("custom", (), ("--keep=*",)),
    ],
)
def test_a_download_keeps_what_the_engine_may_load(
    family: str, args: tuple[str, ...], kept: tuple[str, ...]
) -> None:
    assert plan("hf://org/m", *args, family=family).download_args == kept
    assert not plan("hf://org/m", *args, family=family, files={"exclude": ["a"]}).download_args


def test_a_file_that_a_pod_template_names_is_kept() -> None:
    pod = {"containers": [{"name": "serving", "env": [{"name": "FILE", "value": "m-Q8_0.gguf"}]}]}
    engine = plan("hf://org/m", "-m", "{{ .Model.Path }}/$(FILE)", pod=pod)
    assert engine.download_args == ("--keep=*m-Q8_0.gguf*",)


def test_a_file_is_kept_in_a_folder_of_a_bucket_that_ends_in_gguf() -> None:
    engine = plan("s3://bucket/m.gguf", "-m", "{{ .Model.Path }}/m-Q8_0.gguf")
    assert engine.download_args == ("--keep=*m-Q8_0.gguf*",)
