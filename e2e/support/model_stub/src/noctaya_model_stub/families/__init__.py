"""The routes, model names and errors of each family of engines that the stub imitates."""

from ..generator import Generator
from ..settings import one_of
from .llamacpp import LlamaCpp
from .ollama import Ollama
from .plain import Plain
from .sglang import Sglang
from .vllm import LenientVllm, Vllm

FAMILIES: dict[str, type[Plain]] = {"": Plain, "vllm": Vllm, "llamacpp": LlamaCpp, "ollama": Ollama}


def family_of(generator: Generator) -> Plain:
    settings = generator.settings
    if settings.engine == "vllm" and not settings.family:
        return LenientVllm(generator)
    if settings.engine == "sglang" and not settings.family:
        return Sglang(generator)
    return FAMILIES[one_of(list(FAMILIES), "family", settings.family)](generator)
