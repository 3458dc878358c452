"""Every setting of a model. The models file, the commands' options and the digests follow from here."""

# ruff: noqa: RUF009 - `setting` returns a field

from collections.abc import Hashable, Iterable, Mapping
from copy import copy
from dataclasses import dataclass, field, fields, replace
from typing import TYPE_CHECKING, Any, Final, Self, TypeVar

from noctaya_api.names import MAX_COPIES
from noctaya_api.v1alpha1.task import Task

from noctaya_cli.models.settings import kinds
from noctaya_cli.models.settings.declaration import Command, Flag, InFile, Kind, Setting
from noctaya_cli.models.settings.variant import VariantSetting
from noctaya_cli.text.amounts import MAX_CONCURRENCY, MAX_REPLICAS

if TYPE_CHECKING:
    from noctaya_api.v1alpha1.inference_runtime import Family

T = TypeVar("T")


def setting(
    *,
    default: T,
    kind: Kind[T],
    restarts: bool,
    file: InFile | None = None,
    run: Flag | None = None,
    add: Flag | None = None,
    deploy: Flag | None = None,
    dropped: str = "",
    in_manifest: str = "",
) -> T:
    """Declare a field of `Settings`.

    `default` is the value of a model that lacks the setting. It stays out of the digests.
    `restarts` is false if a change leaves the model's fit and its engine's command line as they are.
    `file`, `run`, `add` and `deploy` are where a user can give it. `deploy` records its flags for `--keep`.
    `dropped` is what follows when a later `deploy` leaves the flag out; empty for no warning.
    `in_manifest` is what a manifest has in its place. `run` then refuses the flag if it has only manifests.
    """
    offered: dict[Command, Flag | None] = {"run": run, "add": add, "deploy": deploy}
    flags = {command: flag for command, flag in offered.items() if flag}
    unnamed = Setting("", default, kind, restarts, file, flags, dropped, in_manifest)
    if isinstance(default, Hashable):
        return field(default=default, metadata={"setting": unnamed})
    return field(default_factory=lambda: copy(default), metadata={"setting": unnamed})


@dataclass(frozen=True, kw_only=True)
class Settings:
    """What a user can ask for one model. An empty value leaves the choice to the planner.

    Clusters store digests of these fields, so a field keeps its name, the form of its value and `restarts`.
    """

    engine: "Family | None" = setting(
        default=None,
        kind=kinds.ENGINE,
        restarts=True,
        file=InFile(
            "engine",
            "The engine; by default the best one for the model.",
            manual="`vllm`, `sglang`, `llamacpp`, `ollama`, `tei` or `tgi`",
            default="[the best that is available](../concepts/engine-choice.md#models-without-manifests)",
        ),
        run=Flag("vllm, sglang, llamacpp, ollama, tei or tgi; by default the best one that is installed."),
        add=Flag("vllm, sglang, llamacpp, ollama, tei or tgi."),
        deploy=Flag("vllm, sglang, llamacpp, ollama, tgi or tei.", metavar="FAMILY"),
        dropped="the engine is chosen anew",
        in_manifest="spec.runtime",
    )
    program: str = setting(
        default="",
        kind=kinds.PROGRAM,
        restarts=True,
        file=InFile(
            "program",
            "On one machine: the path of the engine's program, such as a second build of llama-server.",
            manual="the path of [another build](#another-build) of the engine; `deploy` refuses it",
            default="the program on your `PATH`",
        ),
    )
    runtime: str = setting(
        default="",
        kind=kinds.OBJECT_NAME,
        restarts=True,
        deploy=Flag("Use this InferenceRuntime."),
        dropped="the runtime is chosen anew",
    )
    image: str = setting(
        default="",
        kind=kinds.TEXT,
        restarts=True,
        deploy=Flag("The engine's image.", metavar="IMAGE"),
        dropped="the image is chosen anew",
    )
    accelerators: int | None = setting(
        default=None,
        kind=kinds.number(0, 64),
        restarts=True,
        deploy=Flag("How many to use; 0 for CPUs.", metavar="N"),
        dropped="the number of accelerators is chosen anew",
    )
    task: Task | None = setting(
        default=None,
        kind=kinds.TASK,
        restarts=True,
        file=InFile(
            "task",
            "What the model is for, if its files don't say.",
            manual="`generate`, `embed`, `rerank` or `transcribe`",
            default="[what the model's files say](engines.md#how-a-models-task-is-found)",
        ),
        add=Flag("What the model is for, if its files don't say."),
    )
    context_length: int = setting(
        default=0,
        kind=kinds.CONTEXT,
        restarts=True,
        file=InFile(
            "context",
            "The context in tokens, such as 65536 or 64k, or 0 for the model's limit.",
            manual="tokens, such as `32768` or `32k`, or `0` for the model's limit",
            default="[what fits](sizing.md#will-it-fit)",
        ),
        add=Flag("The context, such as 32768 or 32k."),
        deploy=Flag("Context to serve, such as 32k.", parse=kinds.tokens_or_integer),
        dropped="the context is chosen anew, unless the engine's arguments set it",
    )
    concurrency: int = setting(
        default=0,
        kind=kinds.number(1, MAX_CONCURRENCY, "a number of requests", may_be_auto=True),
        restarts=True,
        file=InFile(
            "concurrency",
            "How many requests the model works on at once, such as 4. Further requests wait their turn.",
            manual="how many [requests the model works on at once](engines.md#requests-at-once), from 1 to "
            "1,024",
            default="what the engine has room for; llama.cpp gets [up to 4](sizing.md#spare-memory)",
        ),
        run=Flag("Requests that a given model works on at once."),
        add=Flag("Requests that it works on at once.", shows_limits=False),
        deploy=Flag("Requests that a replica works on at once."),
        dropped="the engine decides how many requests it works on at once",
        in_manifest="scaling.concurrency",
    )
    min_replicas: int | None = setting(
        default=None,
        kind=kinds.number(0, MAX_REPLICAS, "a whole number of replicas"),
        restarts=False,
        file=InFile(
            "minReplicas",
            "How many replicas run even without requests; 0 by default.",
            manual="how many replicas run even without requests, at most `maxReplicas`",
            default="0",
        ),
        run=Flag("Replicas that run even without requests."),
        add=Flag("Replicas that run even without requests."),
        deploy=Flag("Replicas that run even without requests."),
        dropped="an idle model stops",
        in_manifest="scaling.min",
    )
    max_replicas: int = setting(
        default=0,
        kind=kinds.number(1, MAX_REPLICAS, "a whole number of replicas"),
        restarts=False,
        file=InFile(
            "maxReplicas",
            "How many replicas may run when the model is busy; 1 by default.",
            manual="how many [replicas](#replicas) may run when the model is busy, from 1 to 100",
            default="1",
        ),
        run=Flag("Replicas under load; 1 by default."),
        add=Flag("Replicas under load; 1 by default."),
        deploy=Flag("Replicas under load; 1 by default."),
        dropped="the model has at most one replica",
        in_manifest="scaling.max",
    )
    engine_args: tuple[str, ...] = setting(
        default=(),
        kind=kinds.WORDS,
        restarts=True,
        file=InFile(
            "args",
            "Arguments for the engine. A model's arguments are appended to those under defaults.",
            manual="[arguments](#arguments-and-paths) for the engine",
        ),
    )
    env: Mapping[str, str] = setting(
        default=dict[str, str](),
        kind=kinds.VARIABLES,
        restarts=True,
        file=InFile(
            "env",
            "Environment variables for the engine. A model's variables are added to those under defaults.",
            manual="[variables](#arguments-and-paths) for the engine",
        ),
        add=Flag("For the engine; may be repeated."),
    )
    memory: int = setting(
        default=0,
        kind=kinds.SIZE,
        restarts=True,
        file=InFile(
            "memory",
            "The memory that the model takes on each accelerator, or on CPUs in RAM, such as 6Gi.",
            manual="the model's size on each accelerator, or in RAM on CPUs, such as `6Gi` or `6.5GB`; the "
            "context and cache are fitted to it",
            default="[estimated](sizing.md#several-models)",
        ),
        add=Flag("The memory that the model takes, such as 6Gi."),
    )
    sleep_after: str = setting(
        default="",
        kind=kinds.IDLE_TIME,
        restarts=False,
        file=InFile(
            "sleepAfter",
            "Idle time until the model stops or goes on standby, such as 30m, 2 days or never; 1h by "
            "default.",
            manual="the [idle time](keep-warm.md#idle-time) after which the model stops",
            default="`1h`, or `10m` on [a pool that scales](rented-nodes.md#which-pool-a-model-runs-on)",
            other_names=("sleep_after", "sleep-after"),
        ),
        run=Flag(
            "Idle time until a given model stops or goes on standby; 5m by default, 1h in a models file.",
            parse=kinds.with_fractions(kinds.IDLE_TIME, least=0),
        ),
        add=Flag("Idle time until it stops; 1h by default."),
        deploy=Flag("Idle time until it stops; 10m by default."),
        dropped="an idle model stops after the default time",
        in_manifest="scaling.scaleDownStabilization and scaling.keepWarm",
    )
    storage_class: str = setting(
        default="", kind=kinds.OBJECT_NAME, restarts=True, deploy=Flag("StorageClass of the cache.")
    )
    shared_storage_class: str = setting(
        default="",
        kind=kinds.OBJECT_NAME,
        restarts=False,
        deploy=Flag("ReadWriteMany StorageClass for the cache of several replicas."),
    )
    secret: str = setting(
        default="",
        kind=kinds.OBJECT_NAME,
        restarts=True,
        deploy=Flag("Secret with the key `token`, instead of HF_TOKEN."),
        dropped="downloads no longer use that Secret",
    )
    gateway: str = setting(
        default="",
        kind=kinds.OBJECT_NAME,
        restarts=True,
        deploy=Flag("Serve it behind this LLMGateway; for a file, `models`."),
    )
    standby: str = setting(
        default="",
        kind=kinds.DURATION_OR_OFF,
        restarts=True,
        file=InFile(
            "standby",
            "Experimental: how long an idle vLLM or SGLang model stays in host memory, such as 8h, or false.",
            manual="how long the model [waits in host memory](standby.md), or `false`",
            default="`false`",
        ),
        run=Flag(
            "Experimental: keep idle vLLM and SGLang models in host memory this long, such as 8h.",
            parse=kinds.with_fractions(kinds.DURATION_OR_OFF, least=1),
        ),
        add=Flag("Experimental: idle time in host memory."),
        deploy=Flag("Keep it in RAM for this long when idle (experimental).", parse=kinds.standby_as_typed),
        dropped="an idle model stops, and then needs a full start",
    )
    preload: bool = setting(
        default=False,
        kind=kinds.SWITCH,
        restarts=False,
        file=InFile(
            "preload",
            "Whether the model starts without a request, if it fits.",
            manual="`true` [starts the model without a request](../concepts/runs.md#preloading)",
            default="`false`",
        ),
        run=Flag("Start the models at once, as far as they fit."),
        add=Flag("Start it without a request, if it fits."),
        deploy=Flag("Start it once, show the engine's error, and keep it warm."),
        dropped="an idle model is no longer kept warm",
    )
    priority: int = setting(
        default=0,
        kind=kinds.PRIORITY,
        restarts=False,
        file=InFile(
            "priority",
            "Models with a higher number get room first and yield it last.",
            manual="models with higher numbers [get room "
            "first](accelerators.md#more-models-than-accelerators)",
            default="0",
        ),
        add=Flag("A higher number gets room first.", metavar="<int>", shows_limits=False),
    )
    node_selector: str = setting(
        default="",
        kind=kinds.LABELS,
        restarts=True,
        file=InFile(
            "nodeSelector",
            "On a cluster: the labels of the nodes to run on. A model's labels replace those under defaults.",
            manual="the labels of [the nodes to run on](rented-nodes.md#naming-a-pool), such as `{pool: "
            "gpu}`; a value may be [a list](rented-nodes.md#several-kinds-of-gpu); "
            "a model's labels replace those of `defaults`",
            default="`--node-selector`, or any nodes",
            is_cluster_only=True,
        ),
        deploy=Flag("Run on nodes with this label, or with any of 'KEY in (A,B)'; may be repeated."),
        dropped="the nodes are chosen anew",
    )
    accelerator_memory: int = setting(
        default=0,
        kind=kinds.SIZE,
        restarts=True,
        file=InFile(
            "acceleratorMemory",
            "On a cluster: the memory of each accelerator, such as 24G, if the nodes' labels name no card.",
            manual="the memory of each accelerator of those nodes, such as `24G`",
            default="`--accelerator-memory`, or what the labels say",
            is_cluster_only=True,
        ),
        deploy=Flag(
            "Memory of each, such as 24G.", parse=lambda text: kinds.SIZE.parse(text) if text else None
        ),
        dropped="the memory that the nodes report is used",
    )
    toleration: str = setting(
        default="",
        kind=kinds.TAINTS,
        restarts=True,
        deploy=Flag("Tolerate this taint; may be repeated."),
        dropped="the runtime is chosen anew",
    )
    runtime_class: str = setting(
        default="",
        kind=kinds.OBJECT_NAME,
        restarts=True,
        deploy=Flag("RuntimeClass of the engine, or none."),
        dropped="the runtime is chosen anew",
    )
    scheduler: str = setting(
        default="",
        kind=kinds.CLUSTER_NAME,
        restarts=True,
        file=InFile(
            "scheduler",
            "On a cluster: the scheduler of the model's Pods, such as volcano.",
            manual="the [scheduler](../guides/schedulers.md) of the model's Pods, such as `volcano`",
            default="`--scheduler`, or that of the runtime",
            is_cluster_only=True,
        ),
        deploy=Flag("Scheduler of its Pods, such as volcano."),
        dropped="its Pods may get another scheduler",
    )
    queue: str = setting(
        default="",
        kind=kinds.CLUSTER_NAME,
        restarts=True,
        file=InFile(
            "queue",
            "On a cluster: the Volcano queue in which the model takes turns.",
            manual="the [Volcano queue](../guides/schedulers.md) in which the model takes turns; it implies "
            "the scheduler `volcano`",
            default="`--queue`, or that of the runtime",
            is_cluster_only=True,
        ),
        deploy=Flag("Volcano queue in which it takes turns."),
        dropped="the model leaves that queue",
    )
    keep_image: bool = setting(
        default=False,
        kind=kinds.SWITCH,
        restarts=True,
        deploy=Flag("Have a new runtime keep its image on the nodes."),
    )
    isolate_engine: bool = setting(
        default=False,
        kind=kinds.SWITCH,
        restarts=False,
        file=InFile(
            "isolateEngine",
            "On a cluster: whether a NetworkPolicy admits only the gateway to the engine; false by default.",
            manual="`true` [admits only the gateway to the engine](security.md#isolate-an-engine)",
            default="`--isolate-engine`, or `false`",
            is_cluster_only=True,
        ),
        deploy=Flag("Admit only the gateway to the engine."),
        dropped="any Pod can call the engine without an API key",
    )
    update_policy: str = setting(
        default="",
        kind=kinds.UPDATE_POLICY,
        restarts=False,
        file=InFile(
            "updatePolicy",
            "How a change of the engine or its weights is applied.",
            manual="`Replace`, `Rollback` or `Verify`: [how a change is applied]"
            "(../concepts/deploying.md#updates)",
            default="`--update-policy`, or `Rollback`; for `run`, `localUpdatePolicy` or `Replace`",
        ),
        deploy=Flag("Replace, Rollback or Verify; a new service gets Rollback."),
        dropped="the policy becomes Rollback, unless it was edited by hand",
    )
    image_registry: str = setting(
        default="",
        kind=kinds.REGISTRY,
        restarts=True,
        deploy=Flag("Take the engines' images from this mirror."),
        dropped="the image may come from a public registry",
    )
    local_copy: str = setting(
        default="",
        kind=kinds.PATH,
        restarts=True,
        file=InFile(
            "localCopy",
            "On a cluster: a folder or GGUF file on this machine with the files of an oci:// or pvc:// "
            "source, from which the model is sized.",
            manual="a folder or GGUF file on this machine with [the files of an `oci://` or `pvc://` "
            "source](../guides/offline.md#deploy-a-model)",
            is_cluster_only=True,
        ),
    )
    fallback: str = setting(
        default="",
        kind=kinds.MODEL_NAME,
        restarts=False,
        file=InFile(
            "fallback",
            "Another model of this file, remote or not, which answers while this model can't.",
            manual="another model of the file, which [answers while this model "
            "can't](remote-models.md#when-a-fallback-answers)",
            is_of_fallback=True,
        ),
        add=Flag("A model that answers while this model can't."),
    )
    fallback_after: str = setting(
        default="",
        kind=kinds.WAIT,
        restarts=False,
        file=InFile(
            "fallbackAfter",
            "How long a request waits for this model before the fallback answers, such as 2s; 0 by default.",
            manual="how long a request waits for this model before the fallback answers, such as `2s`",
            default="`0s`",
            is_of_fallback=True,
        ),
    )
    overflow_after: str = setting(
        default="",
        kind=kinds.WAIT_OR_NEVER,
        restarts=False,
        file=InFile(
            "overflowAfter",
            "How long a request waits for this busy model before the fallback answers, such as 5s; off if "
            "absent.",
            manual="how long a request waits for this model while it is busy, before the fallback answers, "
            "such as `5s`",
            default="the request keeps waiting",
            is_of_fallback=True,
        ),
    )
    requests_to_wake: int = setting(
        default=0,
        kind=kinds.REQUESTS,
        restarts=False,
        file=InFile(
            "requestsToWake",
            "So many requests within ten minutes start this model; 1 by default. The fallback answers "
            "meanwhile.",
            manual="how many requests within ten minutes start a model that has a fallback, from 1 to 1,000",
            default="1",
            is_of_fallback=True,
        ),
    )
    prompt_cache_disk: int = setting(
        default=0,
        kind=kinds.SIZE_OR_OFF,
        restarts=False,  # the fit stays, and a run adds the engine's flag itself
        file=InFile(
            "promptCacheDisk",
            "On one machine: disk space in which llama.cpp's long conversations survive a stop, such as "
            "40Gi, or false.",
            manual="disk space in which llama.cpp's [long conversations survive a stop](prompt-cache.md), "
            "such as `40Gi`, or `false`; `deploy` ignores it",
            default="`false`",
        ),
        run=Flag("Disk space for a given model's long conversations, such as 40Gi; llama.cpp only."),
        add=Flag("Disk space for its long conversations, such as 40Gi."),
        in_manifest="no such setting",
    )
    # Two settings, since they add up and `--keep` keeps only the flag's labels.
    label: str = setting(
        default="",
        kind=kinds.COMMON_LABELS,
        restarts=False,
        deploy=Flag("Put this label on its objects and Pods; may be repeated."),
        dropped="its objects and Pods lose these labels",
    )
    labels: str = setting(
        default="",
        kind=kinds.COMMON_LABELS,
        restarts=False,
        file=InFile(
            "labels",
            "On a cluster: labels for the model's objects and Pods. They are added to those under defaults.",
            manual="[labels](labels.md) for the model's objects and Pods, such as `{team: ml}`; they are "
            "added to those of `defaults` and `--label`",
            is_cluster_only=True,
        ),
    )
    cache_copies: int = setting(
        default=0,
        kind=kinds.number(1, MAX_COPIES, "a whole number of copies"),
        restarts=False,
        file=InFile(
            "cacheCopies",
            "On a cluster: on how many nodes, or in how many zones, the weights may be cached; 1 by default.",
            manual="[how many nodes or zones](../guides/gpu-nodes.md) may cache the weights, from 1 to 8",
            default="`--cache-copies`, or 1",
            is_cluster_only=True,
        ),
        deploy=Flag("Nodes or zones that may cache it; 1 by default."),
        dropped="the model gets no further copies of its cache",
    )
    read_ahead: bool | None = setting(
        default=None,
        kind=kinds.SWITCH,
        restarts=False,
        file=InFile(
            "readAhead",
            "Whether the weights are read from disk while the engine starts.",
            manual="whether the weights are [read ahead](../guides/cold-starts.md#read-the-weights-ahead)",
            default="`true`; a deployed service keeps its value",
        ),
    )
    # The file has a section for these. `engine_settings` keeps what they mean for the engine.
    variants: tuple[VariantSetting, ...] = setting(default=(), kind=Kind(tuple, ""), restarts=False)

    def has(self, name: str) -> bool:
        """Tell whether a setting differs from its default."""
        return bool(getattr(self, name) != SETTINGS[name].default)

    def without(self, names: Iterable[str]) -> Self:
        """Return a copy in which these settings have their defaults."""
        defaults: dict[str, Any] = {name: SETTINGS[name].default for name in names}
        return replace(self, **defaults)

    def taking(self, other: "Settings", names: Iterable[str]) -> Self:
        """Return a copy in which these settings are as in `other`."""
        return replace(self, **{name: getattr(other, name) for name in names})


@dataclass(frozen=True, kw_only=True)
class GivenSettings(Settings):
    """The settings of a command line, or of an entry in the models file."""

    given: frozenset[str] = frozenset()
    """The names of those that it states, even as off."""

    @classmethod
    def of(cls, parsed: Mapping[str, Any]) -> Self:
        """Collect the results of the settings' parsers."""
        values = {name: value for name, value in parsed.items() if value is not None}
        return cls(given=frozenset(values), **values)


SETTINGS: Final[Mapping[str, Setting]] = {
    each.name: each.metadata["setting"]._replace(name=each.name) for each in fields(Settings)
}
FILE_SETTINGS: Final = {name: each.file for name, each in SETTINGS.items() if each.file}
IGNORED_BY_RUN: Final = frozenset(name for name, each in FILE_SETTINGS.items() if each.is_cluster_only)
CLUSTER_SETTINGS: Final = IGNORED_BY_RUN | {"update_policy"}
FALLBACK_SETTINGS: Final = tuple(name for name, each in FILE_SETTINGS.items() if each.is_of_fallback)


def setting_of(field_name: str) -> Setting:
    """Find the setting that has this name in the models file."""
    return next(SETTINGS[name] for name, each in FILE_SETTINGS.items() if each.name == field_name)
