"""The suite's models. Their Jinja and Go templates write the same prompts, so token counts must agree."""

import json
import shutil
import struct
from dataclasses import dataclass
from pathlib import Path
from typing import Final

from gguf import GGUF_DEFAULT_ALIGNMENT, GGUFValueType
from noctaya_small_models.catalogue import EMBEDDER, GGUF, MAIN, MODELS, ensure_model
from noctaya_small_models.random_models import write_projector

from ..families import CONTEXT_LENGTH, TOOL_TEMPLATE

CHAT: Final = MAIN
"""It has tools. Its name is that of the contract's service, whose start of vLLM the suite shares."""
PLAIN: Final = "org/Plain:135m"
THINKER: Final = "thinker"
VISION: Final = "vision"
CODER: Final = "coder"
EMBED: Final = "embed"
PROJECTOR: Final = "mmproj.gguf"

_GO_PLAIN: Final = """\
{{ if not .System }}<|im_start|>system
You are a helpful AI assistant named SmolLM, trained by Hugging Face<|im_end|>
{{ end }}{{ range .Messages }}<|im_start|>{{ .Role }}
{{ .Content }}<|im_end|>
{{ end }}<|im_start|>assistant
"""
_GO_TOOLS: Final = """\
{{ if .Tools }}<|im_start|>system
Tools: {{ range .Tools }}{{ .Function.Name }} {{ end }}<|im_end|>
{{ end }}{{ range .Messages }}<|im_start|>{{ .Role }}
{{ .Content }}{{ if .ToolCalls }}{{ range .ToolCalls }}<tool_call>
{"name": "{{ .Function.Name }}", "arguments": { \
{{- range $name, $value := .Function.Arguments }}"{{ $name }}": "{{ $value }}"{{ end }}}}
</tool_call>{{ end }}{{ end }}<|im_end|>
{{ end }}<|im_start|>assistant
"""
_GO_THOUGHTS: Final = """\
{{ range .Messages }}<|im_start|>{{ .Role }}
{{ if .Thinking }}<think>
{{ .Thinking }}
</think>
{{ end }}{{ .Content }}<|im_end|>
{{ end }}<|im_start|>assistant
{{ if and .IsThinkSet (not .Think) }}<think>

</think>
{{ end }}"""
_GO_INSERT: Final = """\
{{ if .Suffix }}<issue_start>{{ .Prompt }}<issue_comment>{{ .Suffix }} h{{ else }}{{ .Prompt }}{{ end }}"""
_INSERT_TOKENS: Final = {"pre": "<issue_start>", "suf": "<issue_comment>", "mid": "Ġh"}
"""SmolLM2 has no such tokens, so others stand in. It continues a suffix that ends with the letter g."""


@dataclass(frozen=True)
class Model:
    repository: str
    go_template: str = ""
    jinja_template: Path | None = None
    """Replaces the repository's chat template."""
    sees_images: bool = False
    inserts: bool = False


SUITE_MODELS: Final = {
    CHAT: Model(MODELS[MAIN], _GO_TOOLS, TOOL_TEMPLATE),
    PLAIN: Model(MODELS[MAIN], _GO_PLAIN),
    THINKER: Model(MODELS[MAIN], _GO_THOUGHTS, Path(__file__).with_name("thoughts.jinja")),
    VISION: Model(MODELS[MAIN], _GO_PLAIN, sees_images=True),
    CODER: Model(MODELS[MAIN], _GO_INSERT, inserts=True),
    EMBED: Model(EMBEDDER),
}


def write_gguf_files(model: Model, folder: Path) -> Path:
    """Write the model's GGUF file, and its projector if it has one, into a new folder."""
    folder.mkdir(parents=True)
    original = ensure_model(model.repository)
    data = (original / GGUF).read_bytes()
    metadata: dict[str, str | int] = {"general.name": folder.name}  # Ollama takes equal files for one model
    if model.jinja_template:
        data = data.replace(b"tokenizer.chat_template", b"tokenizer.former_format", 1)
        metadata["tokenizer.chat_template"] = model.jinja_template.read_text()
    if model.inserts:
        data = data.replace(
            b"<reponame>", b"<not_used>", 1
        )  # after it llama-server would add a project's name
        ids = json.loads((original / "tokenizer.json").read_text())["model"]["vocab"]
        metadata |= {
            f"tokenizer.ggml.fim_{role}_token_id": ids[text] for role, text in _INSERT_TOKENS.items()
        }
    (folder / GGUF).write_bytes(_with_metadata(data, metadata))
    if model.sees_images:
        write_projector(folder / PROJECTOR)
    return folder


def write_modelfile(model: Model, folder: Path) -> Path:
    """Write what `ollama create` needs into a new folder."""
    lines = [f"FROM {file}" for file in sorted(write_gguf_files(model, folder).iterdir(), reverse=True)]
    lines.append("PARAMETER num_thread 1")
    if model.go_template:
        lines += [f'TEMPLATE """{model.go_template}"""', f"PARAMETER num_ctx {CONTEXT_LENGTH}"]
        lines += ["PARAMETER temperature 0", "PARAMETER repeat_penalty 1"]  # the command has no such options
    (folder / "Modelfile").write_text("\n".join(lines))
    return folder / "Modelfile"


def write_repository(model: Model, folder: Path) -> Path:
    """Copy the model's safetensors and its other files into a new folder."""
    # The second file would give the embedder a shorter context than its GGUF file has.
    left_out = shutil.ignore_patterns(GGUF, "sentence_bert_config.json")
    shutil.copytree(ensure_model(model.repository), folder, ignore=left_out)
    if model.jinja_template:
        shutil.copy(model.jinja_template, folder / "chat_template.jinja")
    return folder


def _with_metadata(gguf: bytes, metadata: dict[str, str | int]) -> bytes:
    """Insert entries after the header, which is much faster than to convert the weights again."""
    entries = b"".join(_entry(key, value) for key, value in metadata.items())
    padding = -len(entries + _entry("general.description", "")) % GGUF_DEFAULT_ALIGNMENT
    entries += _entry("general.description", " " * padding)
    (count,) = struct.unpack_from("<Q", gguf, 16)
    return gguf[:16] + struct.pack("<Q", count + len(metadata) + 1) + entries + gguf[24:]


def _entry(key: str, value: str | int) -> bytes:
    head = struct.pack("<Q", len(key)) + key.encode()
    if isinstance(value, int):
        return head + struct.pack("<II", GGUFValueType.UINT32, value)
    return head + struct.pack("<IQ", GGUFValueType.STRING, len(value.encode())) + value.encode()
