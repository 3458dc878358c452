"""What the user asks for one model, on a command line or in a models file."""

import hashlib
import json
from collections.abc import Mapping
from dataclasses import dataclass, field, replace
from pathlib import Path
from typing import Final

from noctaya_api.v1alpha1.inference_runtime import Family
from noctaya_core.engine.description import Format
from noctaya_service.weights.adapter_files import Adapter, recognise

from noctaya_cli.errors import OptionError
from noctaya_cli.models.bases import names_gguf
from noctaya_cli.models.file.fields import DEFAULT_SLEEP_AFTER, replicas_problem
from noctaya_cli.models.settings.declared import (
    IGNORED_BY_RUN,
    SETTINGS,
    GivenSettings,
    Settings,
    setting_of,
)
from noctaya_cli.models.settings.selector import Selector, merged_labels, parse_selector
from noctaya_cli.models.settings.variant import VariantSetting
from noctaya_cli.text.amounts import duration_text
from noctaya_cli.text.notes import Note
from noctaya_cli.weights.companions import Companions
from noctaya_cli.weights.contents import Contents

NO_RUNTIME_CLASS: Final = "none"


@dataclass(frozen=True, kw_only=True)
class AdapterAccess:
    """How a cluster gets an adapter, and what its source said of it."""

    endpoint: str = ""
    secret: str = ""
    token: str = field(default="", repr=False)
    """The user's token, which `deploy` is to store in that Secret."""
    revision: str = ""
    size: int = 0
    """Bytes; 0 if unknown."""
    problem: str = ""
    """Why it could not be looked up."""


@dataclass(frozen=True, kw_only=True)
class ModelSpec(Settings):
    """One model to serve: its settings, where they come from, and what was looked up."""

    uri: str
    """Or an absolute path."""
    name: str
    """Of its service."""
    is_named: bool = False
    """Whether --name gave that name. Two models may get the same name by chance otherwise."""
    from_file: bool = False
    """Whether a models file asks for it, so that messages name the file's fields instead of options."""
    has_templates: bool = False
    """Whether `engine_args` and `env` are written as in a manifest. If not, they are plain text."""

    # Where and how it runs on a cluster.
    namespace: str = ""
    is_fallback: bool = False
    """Whether it is a fallback whose entry leaves open when it sleeps. On CPUs it then keeps a replica."""
    stated: tuple[str, ...] = ()
    """The fields that its models file sets, among those that an option or a default may fill too."""
    turned_off: tuple[str, ...] = ()
    """The settings that the command line gives as `auto` or `false`, which `--keep` must not bring back."""
    folder: Path = Path()
    """Where a relative `local_copy` begins. It stays out of the digests, so the models file can move."""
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
    engine_files: Mapping[str, str] = field(default_factory=dict, repr=False)
    """For a cluster: its `runtime.files`. Their names have a digest, so an edit changes `engine_args`."""
    adapters: Mapping[str, AdapterAccess] = field(default_factory=dict)
    """For a cluster: its variants' adapters, by their URIs."""
    notes: tuple[Note, ...] = ()
    """On its local files, and on what could not be looked up."""

    @property
    def files(self) -> Contents:
        """Its contents. Raises OptionError if the lookup has failed."""
        if self.contents is None:
            raise OptionError(self.problem)
        return self.contents

    @property
    def has_adapters(self) -> bool:
        """Whether one of its variants has an adapter."""
        return any(each.adapter for each in self.variants)

    @property
    def adapter_format(self) -> Format | None:
        """The format of its first adapter, by name, so that no added or broken one changes the engine."""
        for each in self.variants:
            if each.adapter:
                return Format.GGUF if names_gguf(each.adapter) else Format.TRANSFORMERS
        return None

    @property
    def as_adapter(self) -> Adapter | None:
        """What its source holds, if that is an adapter. TGI takes one as its model, and fetches the base."""
        if self.contents is None or self.engine is Family.TGI:
            return None
        return recognise(self.contents.listing)

    @property
    def adapter_claims(self) -> dict[str, Path]:
        """The folder or file behind each claim that stands for an adapter on this machine."""
        return {adapter_claim(each.adapter): Path(each.adapter) for each in self.variants if each.is_local}

    @property
    def selector(self) -> Selector:
        """The labels that its nodes must have."""
        return parse_selector(self.node_selector)

    @property
    def common_labels(self) -> dict[str, str]:
        """The labels for its objects and Pods."""
        return merged_labels(self.label, self.labels)

    @property
    def replicas_problem(self) -> str:
        """Why it can't have the replicas that it asks for; empty if it can."""
        return replicas_problem(
            self.min_replicas, self.max_replicas, has_standby=bool(self.standby), spell=self.option
        )

    def option(self, name: str) -> str:
        """Spell a field of the models file as this model's user writes it."""
        return f"`{name}`" if self.from_file else setting_of(name).flag("deploy")


def entry_spec(options: ModelSpec, settings: GivenSettings, *, uri: str, name: str) -> ModelSpec:
    """Make the spec of a file's model. The command line's `options` fill what the file leaves out."""
    # The arguments after -- are for the command line's own models.
    spec = options.taking(settings, (settings.given - IGNORED_BY_RUN) | {"engine_args", "env"})
    idle = spec.sleep_after or duration_text(DEFAULT_SLEEP_AFTER)
    return replace(spec, uri=uri, name=name, from_file=True, sleep_after=idle)


def engine_settings(spec: ModelSpec) -> ModelSpec:
    """Leave out the settings that change neither a model's fit nor its engine's command line."""
    others = (name for name, each in SETTINGS.items() if not each.restarts)
    # Of the variants, the plan for the engine depends only on the adapters' format.
    variants = (VariantSetting("", str(spec.adapter_format)),) if spec.has_adapters else ()
    return replace(spec.without(others), is_fallback=False, variants=variants, adapters={})


def adapter_claim(path: str) -> str:
    """Name the claim that stands for an adapter's path in a manifest."""
    return f"adapter-{short_digest(path, 16)}"


def short_digest(value: object, length: int) -> str:
    """The start of the SHA-256 of a JSON value."""
    return hashlib.sha256(json.dumps(value, sort_keys=True).encode()).hexdigest()[:length]
