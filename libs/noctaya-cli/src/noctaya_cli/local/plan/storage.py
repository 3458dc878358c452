"""Where a local engine finds its weights, and where it keeps its own copy of them."""

import hashlib
import os
from collections.abc import Callable, Mapping
from contextlib import suppress
from dataclasses import replace
from pathlib import Path

from noctaya_api.model_source import ModelSource, Scheme
from noctaya_api.names import ENV_HF_MODULES_CACHE, MODEL_TOKEN_KEY
from noctaya_api.v1alpha1 import InferenceRuntime, LLMService
from noctaya_core.engine.expansion import expand_environment
from noctaya_core.engine.families import FAMILIES
from noctaya_core.engine.plan import EnginePlan
from noctaya_core.engine.storage import Storage, is_prewarmed, token_secret

from noctaya_cli.local.plan.service_plan import Download
from noctaya_cli.manifests.rendering import PlanError, subject_of
from noctaya_cli.models.on_disk import ollama_links
from noctaya_cli.models.on_disk.hub_cache import OFFLINE_SWITCHES, find_hub_cache, is_offline
from noctaya_cli.models.on_disk.mounts import MountHangs, read_briefly
from noctaya_cli.weights.weights_cache import cache_directory, weights_directory

_URI = "spec.model.source.uri"


def plan_download(
    service: LLMService, source: ModelSource, secrets: Mapping[str, Path], *, note: Callable[[str], None]
) -> Download | None:
    """The download of what a cluster's prewarm Job would fetch; None for other models. Raises PlanError."""
    spec = service.spec.model.source
    if source.scheme is Scheme.OCI:
        raise PlanError(
            subject_of(service),
            _URI,
            "oci:// models are fetched by a cluster's prewarm Job; here, fetch it yourself and use pvc://",
        )
    if spec is None or not (source.scheme is Scheme.S3 or is_prewarmed(service, source)):
        return None
    secret = spec.secret_ref.name if spec.secret_ref else ""
    if secret and secret not in secrets:
        note(f"without --secret {secret}=DIR the download uses this machine's own credentials")
    return Download(
        uri=source.canonical_uri,
        directory=weights_directory(source, spec.file_filter),
        files=spec.file_filter,
        endpoint=source.endpoint,
        region=spec.region or "",
        secret=secrets.get(secret),
    )


def for_engine(
    download: Download, engine: EnginePlan, service: LLMService, runtime: InferenceRuntime
) -> Download:
    """The download with the copies that this engine loads, and the Hugging Face cache that it would use."""
    download = replace(download, arguments=engine.download_args)
    if not download.uri.startswith(f"{Scheme.HF}://"):
        return download
    variables = expand_environment(((each["name"], each.get("value", "")) for each in engine.env), given={})
    # Every engine with downloaded weights gets the offline switches, also if its manifests don't name them.
    written = str([runtime.spec.container.env, runtime.spec.pod_template, service.spec.pod_template])
    declared = {
        name: value for name, value in variables.items() if name not in OFFLINE_SWITCHES or name in written
    }
    return replace(download, hub_cache=find_hub_cache(os.environ, declared))


def with_offline_mode(engine: EnginePlan, runtime: InferenceRuntime) -> EnginePlan:
    """The engine with its own switches for offline mode, if the user has turned that on."""
    if not is_offline(os.environ):
        return engine
    taken = {*os.environ, *(entry["name"] for entry in engine.env)}
    names = (name for name in FAMILIES[runtime.spec.family].offline_variables if name not in taken)
    return replace(engine, env=(*engine.env, *({"name": name, "value": "1"} for name in names)))


def locate_model(
    service: LLMService,
    source: ModelSource,
    *,
    volumes: Mapping[str, Path],
    secrets: Mapping[str, Path],
    note: Callable[[str], None],
) -> Storage:
    """The storage of a model that Noctaya doesn't download; raises PlanError."""
    if source.scheme is not Scheme.PVC:
        note(f"the engine downloads {source.uri} itself, into its own default cache")
        return Storage(token_file=_locate_token(token_secret(service, source), secrets, note=note))
    subject, directory = subject_of(service), volumes.get(source.claim)
    if directory is None:
        raise PlanError(subject, _URI, f"say where the claim {source.claim} is: --volume {source.claim}=DIR")
    path = directory / source.subpath
    with suppress(MountHangs):  # only this model fails, at its start
        if not read_briefly(Path.exists, path):
            raise PlanError(subject, _URI, f"{path} does not exist (--volume {source.claim}={directory})")
    return storage_at(path)


def storage_at(path: Path) -> Storage:
    """Weights at a path, which must survive the expansion of `$(NAME)` and `$$` in arguments."""
    return Storage(directory=str(path).replace("$", "$$"))


def _locate_token(secret: str, secrets: Mapping[str, Path], *, note: Callable[[str], None]) -> str:
    """The file with the hub's token. Without one the engine uses this machine's login."""
    directory = secrets.get(secret)
    if directory is not None and (directory / MODEL_TOKEN_KEY).is_file():
        return str(directory.absolute() / MODEL_TOKEN_KEY)
    if secret:
        note(f"the engine gets no hub token without --secret {secret}=DIR and a file DIR/{MODEL_TOKEN_KEY}")
    return ""


def ollama_store(
    runtime: InferenceRuntime, engine: EnginePlan, storage: Storage, *, name: str
) -> Path | None:
    """The store of an Ollama that imports the service's weights; None for any other engine.

    It is the service's alone, because a starting Ollama deletes blobs that another one is still importing.
    An Ollama that names a store, or serves models that the user has pulled, keeps its own.
    """
    variables = {entry["name"]: entry.get("value", "") for entry in engine.env}
    text = "\0".join((*engine.command, *engine.args, *variables.values()))
    links = ollama_links.__name__ in text and "MANIFEST" in variables
    fills = links or "ollama create" in text
    imports = bool(storage.directory) and storage.directory in text and fills
    store = FAMILIES[runtime.spec.family].store_variable
    if not store or not imports or store in variables:
        return None
    weights = [value for value in variables.values() if storage.directory in value] or [storage.directory]
    # The models in Ollama's store share one folder of blobs, so only a manifest tells them apart.
    identity = (name, variables["MANIFEST"]) if links else (*(engine.models or [name]), *weights)
    key = hashlib.sha256(os.fsencode("\0".join(identity))).hexdigest()[:16]
    return cache_directory() / f"ollama-{key}"


def with_local_folders(engine: EnginePlan, runtime: InferenceRuntime, store: Path | None) -> EnginePlan:
    """The engine with Ollama's store, and without a Pod's folder for a model's code.

    That folder is in /tmp, where other users of this machine could plant code.
    """
    declared = {entry.name for entry in runtime.spec.container.env}
    env = [
        entry for entry in engine.env if entry["name"] in declared or entry["name"] != ENV_HF_MODULES_CACHE
    ]
    if store is not None:
        name = FAMILIES[runtime.spec.family].store_variable
        env.append({"name": name, "value": str(store).replace("$", "$$")})
    return replace(engine, env=tuple(env))
