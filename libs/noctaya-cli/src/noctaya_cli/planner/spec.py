"""What the user asks for one model, on a command line or in a models file."""

import hashlib
import json
import re
from collections.abc import Mapping
from dataclasses import dataclass, field, replace
from typing import Final

from noctaya_api.duration import format_duration
from noctaya_api.v1alpha1.inference_runtime import Family
from noctaya_api.v1alpha1.task import Task

from noctaya_cli.errors import OptionError
from noctaya_cli.models.file.fields import DEFAULT_SLEEP_AFTER, Settings, replicas_problem
from noctaya_cli.models.settings.selector import LABEL_KEY, LABEL_WORD, labels_of
from noctaya_cli.text.notes import Note
from noctaya_cli.weights.companions import Companions
from noctaya_cli.weights.contents import Contents

NO_RUNTIME_CLASS: Final = "none"
_TAINT: Final = re.compile(
    rf"(?P<key>{LABEL_KEY})"
    rf"(?:=(?P<value>{LABEL_WORD})?)?(?::(?P<effect>NoSchedule|PreferNoSchedule|NoExecute))?",
    re.ASCII,
)
_OPTIONS: Final = {
    "context": "--context-length",
    "concurrency": "--concurrency",
    "minReplicas": "--min-replicas",
    "maxReplicas": "--max-replicas",
    "standby": "--standby",
    "engine": "--engine",
    "nodeSelector": "--node-selector",
    "acceleratorMemory": "--accelerator-memory",
}
"""The option for each field of a models file that messages name."""


@dataclass(frozen=True, kw_only=True)
class ModelSpec:
    """One model to serve. An empty value leaves the choice to the planner.

    Clusters store a digest of these fields under their names; see `deploy.ownership`.
    """

    uri: str
    """Or an absolute path."""
    name: str
    """Of its service."""
    from_file: bool = False
    """Whether a models file asks for it, so that messages name the file's fields instead of options."""
    engine: Family | None = None
    task: Task | None = None
    context_length: int = 0
    concurrency: int = 0
    """Requests that one replica works on at once."""
    min_replicas: int | None = None
    max_replicas: int = 0
    engine_args: tuple[str, ...] = ()
    env: Mapping[str, str] = field(default_factory=dict)
    has_templates: bool = False
    """Whether `engine_args` and `env` are written as in a manifest. If not, they are plain text."""
    memory: int = 0
    """Bytes that the model takes of each accelerator, or on CPUs of RAM."""
    sleep_after: str = ""
    """A duration."""
    standby: str = ""
    """A duration."""
    preload: bool = False
    priority: int = 0
    fallback: str = ""
    """The name of a service or a remote model."""
    fallback_after: str = ""
    """A duration."""
    overflow_after: str = ""
    """A duration."""
    requests_to_wake: int = 0

    # Where and how it runs on a cluster.
    namespace: str = ""
    gateway: str = ""
    runtime: str = ""
    image: str = ""
    keep_image: bool = False
    isolate_engine: bool = False
    is_fallback: bool = False
    """Whether it is a fallback whose entry leaves open when it sleeps. On CPUs it then keeps a replica."""
    accelerators: int | None = None
    accelerator_memory: int = 0
    """Bytes of each accelerator that the model may use."""
    node_selector: str = ""
    """The labels of its nodes as KEY=VALUE, sorted and separated by commas."""
    stated: tuple[str, ...] = ()
    """The fields that its models file sets, among those that an option or a default may fill too."""
    toleration: str = ""
    """Taints as `kubectl taint` takes them, separated by commas."""
    runtime_class: str = ""
    storage_class: str = ""
    shared_storage_class: str = ""
    """A class of ReadWriteMany volumes, for the cache of several replicas."""
    secret: str = ""
    endpoint: str = ""
    endpoint_is_kept: bool = False
    """Whether the endpoint comes from the service instead of the user, so that it gets no new token."""

    # What was looked up before the plan.
    contents: Contents | None = None
    problem: str = ""
    """Why it has no `contents`."""
    token: str = field(default="", repr=False)
    """The user's token, if a cluster can't download the model without it."""
    config_args: tuple[str, ...] | None = None
    """The options in the engine's `--config` file, if there is one that could be read."""
    companions: Companions | None = None
    """The files on this machine that its arguments name."""
    notes: tuple[Note, ...] = ()
    """On what could not be looked up."""

    @property
    def files(self) -> Contents:
        """Its contents. Raises OptionError if the lookup has failed."""
        if self.contents is None:
            raise OptionError(self.problem)
        return self.contents

    @property
    def selector(self) -> dict[str, str]:
        """The labels that its nodes must have."""
        return labels_of(self.node_selector)

    @property
    def replicas_problem(self) -> str:
        """Why it can't have the replicas that it asks for; empty if it can."""
        return replicas_problem(
            self.min_replicas, self.max_replicas, has_standby=bool(self.standby), spell=self.option
        )

    def option(self, name: str) -> str:
        """Spell a field of the models file as this model's user writes it."""
        return f"`{name}`" if self.from_file else _OPTIONS[name]


def entry_spec(options: ModelSpec, settings: Settings, *, uri: str, name: str) -> ModelSpec:
    """Make the spec of a file's model. The command line's `options` fill what the file leaves out."""
    idle = options.sleep_after if settings.sleep_after is None else duration_text(settings.sleep_after)
    # In a file, a standby of 0 turns it off.
    standby = duration_text(settings.standby) if settings.standby else ""
    return replace(
        options,
        uri=uri,
        name=name,
        from_file=True,
        engine=settings.engine or options.engine,
        task=settings.task,
        context_length=settings.context or 0,
        concurrency=settings.concurrency or options.concurrency,
        min_replicas=options.min_replicas if settings.min_replicas is None else settings.min_replicas,
        max_replicas=settings.max_replicas or options.max_replicas,
        engine_args=settings.args,
        env=settings.env,
        memory=settings.memory or 0,
        sleep_after=idle or duration_text(DEFAULT_SLEEP_AFTER),
        standby=options.standby if settings.standby is None else standby,
        preload=options.preload if settings.preload is None else settings.preload,
        priority=settings.priority,
        isolate_engine=options.isolate_engine if settings.isolate_engine is None else settings.isolate_engine,
        fallback=settings.fallback or "",
        fallback_after=duration_text(settings.fallback_after or None),
        overflow_after=duration_text(settings.overflow_after),
        requests_to_wake=settings.requests_to_wake or 0,
    )


def engine_settings(spec: ModelSpec) -> ModelSpec:
    """Leave out the settings that change neither a model's fit nor its engine's command line."""
    alone = replace(spec, fallback="", fallback_after="", overflow_after="", requests_to_wake=0)
    once = replace(alone, min_replicas=None, max_replicas=0, shared_storage_class="", is_fallback=False)
    return replace(once, sleep_after="", preload=False, priority=0, isolate_engine=False)


def duration_text(seconds: float | None) -> str:
    """Write a duration without its trailing zeros, such as 1h; empty for None."""
    return "" if seconds is None else re.sub(r"(?<=[hm])(0m)?0s$", "", format_duration(seconds))


def selector_text(labels: Mapping[str, str]) -> str:
    """Write labels as `--node-selector` takes them."""
    return ",".join(f"{key}={value}" for key, value in sorted(labels.items()))


def parse_toleration(taint: str) -> dict[str, str]:
    """The toleration for `KEY[=VALUE][:EFFECT]`. Raises ValueError."""
    if (found := _TAINT.fullmatch(taint)) is None:
        raise ValueError(f"{taint!r} is not a taint such as team=ml or team=ml:NoSchedule")
    given = {name: value for name, value in found.groupdict().items() if value}
    return given | {"operator": "Equal" if "value" in given else "Exists"}


def short_digest(value: object, length: int) -> str:
    """The start of the SHA-256 of a JSON value."""
    return hashlib.sha256(json.dumps(value, sort_keys=True).encode()).hexdigest()[:length]
