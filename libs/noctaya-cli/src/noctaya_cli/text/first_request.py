"""A first request for a model of each task, as arguments of curl. Pure."""

import json
import shlex
from typing import Final

from noctaya_api.v1alpha1.inference_runtime import Family
from noctaya_api.v1alpha1.task import Task
from noctaya_core.engine.families import FAMILIES

_DOCUMENTS: Final = ("Paris is in France.", "Cats purr.")
_KEY_HEADER: Final = ' -H "Authorization: Bearer $API_KEY"'


def listing_arguments(*, url: str, keyed: bool) -> str:
    """Ask the API at `url` for its models, which works whatever their servers do."""
    return shlex.quote(f"{url.removesuffix('/v1')}/v1/models") + (_KEY_HEADER if keyed else "")


def curl_arguments(
    model: str, task: str | None, *, url: str, keyed: bool, family: Family = Family.CUSTOM
) -> str:
    """For the API at `url`, which ends in `/v1`. With `keyed`, the key comes from $API_KEY. A model of an
    unknown task is asked to chat."""
    root = url.removesuffix("/v1")
    key = _KEY_HEADER if keyed else ""
    body: dict[str, object]
    match task:
        case Task.TRANSCRIBE:
            form = f"-F {shlex.quote(f'model={model}')} -F file=@speech.wav"
            return f"{shlex.quote(f'{root}/v1/audio/transcriptions')}{key} {form}"
        case Task.EMBED:
            path, body = "/v1/embeddings", {"input": "Hello"}
        case Task.RERANK:
            path, member = FAMILIES[family].rerank_api
            body = {"query": "Where is Paris?", member: _DOCUMENTS}
        case _:
            path = "/v1/chat/completions"
            # Enough for a model that thinks first, and an end for a model that never stops.
            body = {"messages": [{"role": "user", "content": "Hello"}], "max_tokens": 1000}
    data = shlex.quote(json.dumps({"model": model, **body}, separators=(",", ":")))
    return f"{shlex.quote(root + path)}{key} -H 'Content-Type: application/json' -d {data}"
