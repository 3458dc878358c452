"""Where an engine finds its weights, and whether it can write to the cache volume."""

from dataclasses import dataclass

from noctaya_api import names
from noctaya_api.model_source import ALL_FILES, ModelSource, Scheme, cache_dir
from noctaya_api.v1alpha1 import InferenceRuntime, LLMService
from noctaya_api.v1alpha1.llmservice_delivery import CacheStrategy

from noctaya_core.engine.families import FAMILIES

_CACHE_VARIABLES = (names.ENV_HF_HOME, names.ENV_MODELSCOPE_CACHE, "HF_HUB_CACHE")


@dataclass(frozen=True, kw_only=True)
class Storage:
    """The files around an engine."""

    directory: str = ""
    """Holds the weights; empty if the engine gets the path or repository of the model URI."""
    token_file: str = ""
    """Holds the hub's token, for an engine that downloads its weights."""
    cached: bool = False
    """Whether there is a volume at `/cache`."""
    read_only: bool = False
    """Whether the engine mounts that volume read-only."""
    permitted: bool = False
    """Whether the engine's user is known to have write permission on that volume."""


def is_prewarmed(service: LLMService, source: ModelSource) -> bool:
    """Whether the prewarm agent brings the weights into the cache."""
    cache = service.spec.cache
    asked = cache.prewarm or cache.strategy is CacheStrategy.PER_REPLICA
    wanted = asked if source.is_hub else source.scheme is not Scheme.PVC
    return wanted and cache.strategy is not CacheStrategy.NONE


def token_secret(service: LLMService, source: ModelSource) -> str:
    """Name of the Secret with the token for Hugging Face; empty for none."""
    spec = service.spec.model.source
    return spec.secret_ref.name if source.scheme is Scheme.HF and spec and spec.secret_ref else ""


def cluster_storage(
    service: LLMService, runtime: InferenceRuntime, source: ModelSource, *, use_prewarmed: bool = True
) -> Storage:
    """The storage of a Pod. Without `use_prewarmed` the engine downloads the weights itself."""
    spec, strategy = service.spec.model.source, service.spec.cache.strategy
    prewarmed, cached = is_prewarmed(service, source), strategy is not CacheStrategy.NONE
    directory = (
        cache_dir(source, spec.file_filter if spec else ALL_FILES) if prewarmed and use_prewarmed else ""
    )
    needs_token = not directory and token_secret(service, source)
    downloads_into_cache = (
        source.is_hub
        and not prewarmed
        and not any(entry.name in _CACHE_VARIABLES for entry in runtime.spec.container.env)
    )
    return Storage(
        directory=directory,
        token_file=f"{names.MODEL_SECRET_DIR}/{names.MODEL_TOKEN_KEY}" if needs_token else "",
        cached=cached,
        read_only=prewarmed and (not source.is_hub or strategy is CacheStrategy.SHARED_PVC),
        permitted=cached and (downloads_into_cache or _user_may_write(service, runtime)),
    )


def _user_may_write(service: LLMService, runtime: InferenceRuntime) -> bool:
    """With `podSecurity` or PerReplica the volume belongs to the Pod's fsGroup; else only root may write."""
    security, images = runtime.spec.pod_security, FAMILIES[runtime.spec.family].root_images
    strategy = service.spec.cache.strategy
    has_group = security is not None or strategy is CacheStrategy.PER_REPLICA
    if has_group and strategy is not CacheStrategy.HOST_PATH:
        return True
    if _sets_user([runtime.spec.pod_template, service.spec.pod_template]):
        return False
    if security is not None and security.run_as_user is not None:
        return security.run_as_user == 0
    return images is not None and images.fullmatch(runtime.spec.container.image) is not None


def _sets_user(template: object) -> bool:
    """Whether any part of a Pod template asks for a user other than root."""
    if isinstance(template, dict):
        return bool(template.get("runAsUser")) or any(map(_sets_user, template.values()))
    return isinstance(template, list) and any(map(_sets_user, template))
