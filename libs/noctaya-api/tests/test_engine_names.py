"""The names in an engine's plan: read as the kubelet, the shell and the engine read the command line."""

from __future__ import annotations

import json
import subprocess
import sys
from collections.abc import Sequence
from pathlib import Path
from typing import Any

import pytest
from hypothesis import given
from hypothesis import strategies as st
from noctaya_api.model_source import parse_model_source
from noctaya_api.v1alpha1 import InferenceRuntime, LLMService
from noctaya_core.engine._command_line import container_commands
from noctaya_core.engine.plan import EnginePlan, plan_engine
from noctaya_core.engine.storage import Storage
from noctaya_core.manifests.loading import load_manifests

SECRET = {"name": "SECRET", "valueFrom": {"secretKeyRef": {"name": "s", "key": "k"}}}
ENV = [{"name": "NAME", "value": "qwen"}, {"name": "LONG", "value": "$(NAME)-7b"}, SECRET]
SERVE = "vllm serve org/m --served-model-name"
URI = "hf://org/m"


def planned(
    command: Sequence[str], family: str = "vllm", env: Sequence[Any] = ENV, **spec: Any
) -> EnginePlan:
    container = {"image": "engine", "port": {}, "command": command, "env": env}
    runtime = {"family": family, "vendor": "cpu", "container": container}
    service = {"model": {"source": {"uri": URI}, **spec.pop("model", {})}, "runtime": {"name": "r"}, **spec}
    return plan_engine(
        LLMService.model_validate({"metadata": {"name": "chat"}, "spec": service}),
        InferenceRuntime.model_validate({"metadata": {"name": "r"}, "spec": runtime}),
        parse_model_source(URI),
        Storage(),
    )


def names(plan: EnginePlan) -> str:
    """The names, and a question mark if there is a warning."""
    return " ".join((*plan.models, *"?" * bool(plan.models_warning)))


@pytest.mark.parametrize(
    ("argument", "expected"),
    [
        ("$(NAME)", "qwen"),
        ("$(LONG)", "qwen-7b"),
        ("$$(NAME)", "$(NAME)"),
        ("$(UNDECLARED)", "$(UNDECLARED)"),
        ("$NAME", "$NAME"),
        ("my-$(SECRET)", "?"),
    ],
)
def test_references_are_expanded_as_by_the_kubelet(argument: str, expected: str) -> None:
    assert names(planned(["vllm", "serve", "org/m", f"--served-model-name={argument}"])) == expected


def test_variables_of_a_pod_template_count() -> None:
    def with_container(reference: str, **fields: Any) -> str:
        template = {"spec": {"containers": [{"name": "serving", **fields}]}}
        return names(planned([*SERVE.split(), reference], podTemplate=template))

    assert with_container("$(NAME)", env=[{"name": "NAME", "value": "own"}]) == "own"
    assert with_container("$(OTHER)", envFrom=[{"configMapRef": {"name": "settings"}}]) == "?"
    assert with_container("$(NAME)", env="malformed") == "qwen"


@pytest.mark.parametrize(
    ("script", "expected"),
    [
        (f"cp -a a b; {SERVE} x 2>&1 | tee log", "x"),
        (f"exec {SERVE} \\\n  x 'y' >log \"z\" # not --served-model-name w", "x y z"),
        (f"echo {SERVE} no; pip install vllm && /opt/bin/{SERVE} x > >(tee log) & wait", "x"),
        (f"cat <<EOF >file\n{SERVE} it's\nEOF\n{SERVE} x", "x"),
        (
            f'{SERVE} "$NAME" ${{LONG}} $(NAME)-k "${{NAME:-other}}.2" \'$NAME\'',
            "qwen qwen-7b qwen-k qwen.2 $NAME",
        ),
        (f'ARGS="x y"; NAME=other {SERVE} $ARGS $NAME', "x y qwen"),
        (f"cd /app && export NAME=x &&\n {SERVE} $NAME", "x"),
        (f"if true; then NAME=x; {SERVE} $NAME; else {SERVE} x; fi", "x"),
        (f'{SERVE} x --port $PORT --seed "$(date "+%s")"', "x"),
        ('exec "$@"', "second"),
        ("my-wrapper --served-model-name x | tee log", "x"),
        ("vllm serve org/m --port $PORT", "org/m"),
        (f"{SERVE} x $EXTRA", "x ?"),
        ("vllm serve org/m $EXTRA", "?"),
        (f"{SERVE} $SECRET", "?"),
        (f"{SERVE} ${{UNDECLARED:-x}}", "?"),
        (f"{SERVE} `hostname`", "?"),
        (f"{SERVE} model-*", "?"),
        (f"NAME=$(cat /name); {SERVE} $NAME", "?"),
        (f"test -f x && NAME=x; {SERVE} $NAME", "?"),
        (f"if test -f x; then NAME=x; fi; {SERVE} $NAME", "?"),
        (f"(NAME=x); {SERVE} $NAME", "?"),
        (f"for NAME in a b; do {SERVE} $NAME; done", "?"),
        (f". /settings; {SERVE} $NAME", "?"),
        (f"shift; {SERVE} $1", "?"),
        ('ARGS=(--served-model-name x); vllm serve org/m "${ARGS[@]}"', "?"),
        (f"case $X in a) {SERVE} x;; *) {SERVE} y;; esac", "?"),
        (f"{SERVE} 'x", "?"),
    ],
)
def test_only_the_engines_command_of_a_script_counts(script: str, expected: str) -> None:
    command = ["/bin/bash", "-euo", "pipefail", "-c", script, "--", *SERVE.split(), "second"]
    assert names(planned(command)) == expected


def test_arguments_after_a_script_do_not_reach_the_engine() -> None:
    assert names(planned(["sh", "-c", "exec vllm serve org/m", "--served-model-name", "x"])) == "org/m"


@pytest.mark.parametrize(
    "arguments",
    [
        r"""a"b c"'d "e' "" f\ g "\$A \x \\" '\'""",
        '$A "$A" x$A"y" $EMPTY "$EMPTY" ${A}z "${A:-no}" $ "$"',
        '"$@" "x$@y" $1 "$2" a#b 2>/dev/null 3 </dev/null \\\n last # comment',
    ],
)
def test_words_are_those_of_a_real_shell(arguments: str) -> None:
    env = {"A": " one  two", "EMPTY": ""}
    shown = "import json, sys; print(json.dumps(sys.argv[1:]))"
    command = ["/bin/sh", "-c", f"exec '{sys.executable}' -c '{shown}' {arguments}", "sh", "p q", "r"]
    real = json.loads(subprocess.run(command, env=env, capture_output=True, check=True).stdout)
    entries = [{"name": name, "value": value} for name, value in env.items()]
    (read,) = container_commands(command, (), entries, env_from=False)
    assert list(read.words[3:]) == real


@given(
    st.lists(st.sampled_from([*"'\"`$(){}\\\n ;&|<>#=*\r", SERVE, "A", "if", "fi", "for", "<<"])).map("".join)
)
def test_no_script_is_an_error(script: str) -> None:
    assert all(name.isprintable() for name in planned(["sh", "-c", script]).models)


def test_references_that_double_again_and_again_are_unknown() -> None:
    env = [{"name": f"V{n}", "value": f"$(V{n - 1})$(V{n - 1})"} for n in range(1, 60)]
    assert names(planned([*SERVE.split(), "$(V59)"], env=env)) == "?"
    assert names(planned(["sh", "-c", "NAME=$NAME$NAME;" * 60 + f"{SERVE} $NAME"])) == "?"


@pytest.mark.parametrize(
    ("family", "line", "env", "expected"),
    [
        ("vllm", f"{SERVE} a b --served-model c", {}, "c"),
        ("vllm", f"{SERVE} a,b", {}, "a,b"),
        ("vllm", "vllm serve --served_model_name=a org/m", {}, "a"),
        ("vllm", "vllm serve --port 1 org/m", {}, "org/m"),
        ("vllm", "vllm serve other/m --tokenizer org/m", {}, "other/m"),
        ("vllm", "vllm serve org/m --lora-modules a=/a --lora-mod b=/b c=/c", {}, "org/m b c"),
        ("vllm", "vllm serve --tokenizer org/m/tok org/m", {}, "org/m"),
        ("vllm", "vllm serve --port 1 org/m/x.gguf --tokenizer org/m", {}, "org/m/x.gguf"),
        ("vllm", "vllm serve org/m --config c.yaml", {}, "?"),
        ("vllm", "taskset -a 3 vllm serve org/m -a x", {"LLAMA_ARG_ALIAS": "no"}, "org/m"),
        ("custom", "python -m vllm.entrypoints.openai.api_server --model org/m", {}, "org/m"),
        ("custom", "server org/m -a 0.0.0.0", {}, ""),
        ("sglang", "sglang serve --model org/m --lora-path sql=/sql /law", {}, "org/m sql /law"),
        (
            "llamacpp",
            "llama-server -c 512 -a z,y --alias x --lora a.gguf",
            {"LLAMA_ARG_ALIAS": "w"},
            "w x y z",
        ),
        ("llamacpp", "llama-server --models-dir /models", {}, ""),
        ("tgi", "launcher", {"MODEL_ID": "org/m", "LORA_ADAPTERS": "o/a@v1, b=/b"}, "org/m o/a b"),
        ("tgi", "launcher --model-id org/m --lora-adapters=c", {"LORA_ADAPTERS": "a"}, "org/m c"),
        ("tei", "router --model-id org/m", {"SERVED_MODEL_NAME": "embed"}, "embed"),
        ("ollama", "ollama serve", {}, "?"),
    ],
)
def test_each_family_reads_its_own_flags(family: str, line: str, env: dict[str, str], expected: str) -> None:
    entries = [{"name": name, "value": value} for name, value in env.items()]
    assert names(planned(line.split(), family, entries)) == expected


@pytest.mark.parametrize(
    ("script", "expected"),
    [
        ("ollama pull llama3:8b", "llama3:8b"),
        ("ollama create sql -f Adapter; ollama create -f Base chat", "chat sql"),
        ("ollama pull base; ollama cp base $NAME; ollama rm base", "qwen"),
        ("ollama pull base; ollama create mine", "mine base ?"),
        ("ollama pull a; ollama pull b", "a b ?"),
        ("ollama pull $SECRET; ollama pull b", "?"),
    ],
)
def test_ollama_serves_what_its_script_creates(script: str, expected: str) -> None:
    assert names(planned(["sh", "-c", f"ollama serve & {script}; wait"], "ollama")) == expected


def test_the_example_for_ollama_serves_the_name_of_its_service() -> None:
    found = load_manifests([Path(__file__).parents[3] / "examples" / "engines" / "ollama"])
    service = found.services[0]
    plan = plan_engine(service, found.runtimes[0], parse_model_source(URI), Storage(directory="/weights"))
    assert names(plan) == service.name


def test_only_sglang_with_adapters_needs_a_separator() -> None:
    sglang = ["sglang", "serve", "--model-path", "org/m"]
    assert planned([*sglang, "--lora-paths", "sql=/sql"], "sglang").adapter_separator == ":"
    assert planned(["/start"], "sglang", model={"servedNames": ["a", "sql"]}).adapter_separator == ":"
    assert planned([*sglang, "--enable-lora"], "sglang").adapter_separator == ":"
    assert planned(sglang, "sglang").adapter_separator == ""
    assert planned([*SERVE.split(), "a", "--lora-modules", "sql=/sql"]).adapter_separator == ""


def test_stated_names_win_and_leave_the_engine_as_it_is() -> None:
    command = [*SERVE.split(), "$(SECRET)"]
    read, stated = planned(command), planned(command, model={"servedNames": ["main", "sql", "main"]})
    assert read.models_warning == (
        "the name depends on a value that is known only at run time, so the engine is asked for chat; "
        "state the engine's names in spec.model.servedNames"
    )
    assert names(stated) == "main sql"
    assert (stated.command, stated.args, stated.env) == (read.command, read.args, read.env)
