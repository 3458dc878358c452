"""What a model is for. The files decide; a name only fills a gap that they leave."""

import re
from dataclasses import dataclass
from typing import Final

from noctaya_api.v1alpha1.task import Task
from noctaya_core.engine.description import Format
from noctaya_service.weights.listing import ModelListing

from noctaya_cli.models.describe.architectures import Architecture
from noctaya_cli.models.describe.settings import Settings

_NAMES: Final = {
    Task.RERANK: re.compile(r"re-?rank|^(?:cross-?encoder|ms-marco)"),
    Task.EMBED: re.compile(r"embed(?!ded)|^(?:multilingual-)?(?:e5|gte|bge)[-_]"),
}
_GENERATOR: Final = re.compile(r"ForCausalLM|LMHeadModel|Generation$|Chat(?:GLM)?Model$")
_SCORER: Final = re.compile(r"For(?:SequenceClassification|Ranking)$")
_BACKBONE: Final = re.compile(r"(?<!Reward)Model$|ForMaskedLM$|ForRetrieval$|Col(?:BERT|Qwen)")
_OTHER_HEAD: Final = re.compile(r"Classification$|ForQuestionAnswering$|RewardModel$")
_PLAIN_FILE_NAME: Final = re.compile(r"(?:ggml-)?model\b", re.IGNORECASE)
_CLASSIFIER_TENSORS: Final = ("cls.weight", "cls.output.weight")


@dataclass(frozen=True)
class Verdict:
    """A task, whether every other one is ruled out, and a sentence on a doubt."""

    task: Task | None
    is_certain: bool = False
    note: str = ""


def checkpoint_task(
    listing: ModelListing, config: Settings, architecture: Architecture, *, class_name: str, name: str
) -> Verdict:
    """The task of a checkpoint whose model is of this class."""
    named = _named_task(name)
    if _SCORER.search(class_name):
        verdict = _scorer(config.count("num_labels") or len(config.section("id2label")), named)
        is_reward = "reward" in name.lower()
        return Verdict(None, is_certain=True, note="it is a reward model") if is_reward else verdict
    if architecture.task:
        return Verdict(architecture.task, is_certain=True)
    if listing.sentence_config.get("model_type") == "CrossEncoder":
        return Verdict(Task.RERANK)
    pools = any(module.endswith(".Pooling") for module in listing.modules)
    if pools or (architecture.is_encoder and _BACKBONE.search(class_name) and named is not Task.RERANK):
        return Verdict(Task.EMBED, is_certain=named is not Task.RERANK)
    return _by_name(named) if named else _by_class(listing, config, class_name)


def is_language_model(config: Settings, verdict: Verdict, stored: Format) -> bool:
    """Tell whether a checkpoint may work with text. `config` includes the settings of its language model."""
    if verdict.task is Task.GENERATE or (verdict.task and verdict.is_certain):
        return True
    if "conv_dim" in config:  # wav2vec 2.0 and its kin, whose vocabulary is only one of letters
        return False
    if "vocab_size" in config:
        return True
    reads_images = "num_channels" in config or "pretrained_cfg" in config
    return not (reads_images or (stored is Format.ONNX and "architectures" not in config))


def gguf_task(
    listing: ModelListing, metadata: Settings, architecture: Architecture, *, pooling: str, name: str
) -> Verdict:
    """The task of a GGUF model. The keys of `metadata` lack the architecture's name."""
    file, tensors = listing.model_file.rpartition("/")[2], listing.gguf_tensors
    # A folder's name may be about anything, so it counts only for a file without a name of its own.
    named = _named_task(name if _PLAIN_FILE_NAME.match(file) else file) or _named_task(
        metadata.text("general.name")
    )
    if pooling == "rank":
        return Verdict(Task.RERANK, is_certain=True)
    if any(tensor in tensors for tensor in _CLASSIFIER_TENSORS):
        labels = f"{metadata.text('general.architecture')}.classifier.output_labels"
        return _scorer(listing.gguf_text_counts.get(labels, 1), named)
    if named is Task.RERANK and not tensors:
        return _by_name(named)
    note = "it is named as a reranker, but lacks a classifier's tensors" if named is Task.RERANK else ""
    if pooling or architecture.is_encoder or architecture.task is Task.EMBED:
        # A reranker may state a pooling type too, so only the tensors rule it out.
        return Verdict(Task.EMBED, is_certain=bool(tensors) and not note, note=note)
    if named is Task.EMBED or (metadata.get("attention.causal") is False and not architecture.task):
        return _by_name(named) if named is Task.EMBED else Verdict(Task.EMBED, note=note)
    return Verdict(Task.GENERATE, is_certain=bool(listing.gguf_chat_template) and not note, note=note)


def _by_class(listing: ModelListing, config: Settings, class_name: str) -> Verdict:
    if any(file.path == "modules.json" for file in listing.files):
        return Verdict(Task.EMBED)
    if _GENERATOR.search(class_name):
        return Verdict(Task.GENERATE, is_certain=True)
    # The classes of multimodal models may have any name.
    is_multimodal = "audio_config" in config or "vision_config" in config
    chats = "AutoModelForCausalLM" in config.section("auto_map") or (is_multimodal and listing.chat_template)
    if not listing.config or (chats and "For" not in class_name):
        return Verdict(Task.GENERATE)
    if _BACKBONE.search(class_name) and not config.get("is_encoder_decoder"):
        return Verdict(Task.EMBED)
    note = f"the task of the architecture {class_name or 'in config.json'} is unknown"
    return Verdict(None, is_certain=bool(_OTHER_HEAD.search(class_name)), note=note)


def _scorer(labels: int, named: Task | None) -> Verdict:
    """A model with a classifier of so many labels; 0 if they are not stated."""
    if labels <= 1 or named is Task.RERANK:
        return Verdict(Task.RERANK, is_certain=labels == 1 or (not labels and named is Task.RERANK))
    return Verdict(None, is_certain=True, note=f"it is a classifier with {labels} labels, not a reranker")


def _by_name(task: Task) -> Verdict:
    return Verdict(task, note=f"its task, {task}, is guessed from its name")


def _named_task(name: str) -> Task | None:
    return next((task for task, pattern in _NAMES.items() if pattern.search(name.lower())), None)
