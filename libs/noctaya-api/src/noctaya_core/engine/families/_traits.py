"""The facts that the file of an engine family states."""

import re
from collections.abc import Callable, Mapping, Sequence
from dataclasses import dataclass, field
from enum import Enum, auto
from typing import Final

from noctaya_api import names
from noctaya_api.gguf_names import shards
from noctaya_api.model_source import ModelSource
from noctaya_api.v1alpha1.task import Task

from noctaya_core.engine._model_files import Container, ModelArguments
from noctaya_core.engine._shell import Command
from noctaya_core.engine.description import Build, Choice, Device, Format, Launch, Model
from noctaya_core.engine.memory import MemoryUse
from noctaya_core.engine.settings import CommandLine, Option, Settings, Sizing
from noctaya_core.standby.sleep import SleepTraits

REVISION_FLAG: Final = "--revision"
NAME_FLAG: Final = "--served-model-name"
RUN_TIME: Final = "depends on a value that is known only at run time"
_LAST_RESORT: Final = 100

FilePath = Callable[[str], str]
"""Turns the name of a file in the model's folder into an argument."""


class AtSigterm(Enum):
    """What an engine does with its running answers when it gets SIGTERM."""

    ABORTS = auto()
    FINISHES = auto()
    FINISHES_WITH_FLAG = auto()
    """Only with `--shutdown-timeout`."""
    FINISHES_LATE = auto()
    """It notices the signal seconds later; SIGINT stops it at once."""


@dataclass(frozen=True, kw_only=True)
class Naming:
    """How an engine gets the names of its model and its adapters."""

    model_flags: tuple[str, ...] = ()
    alias_flags: tuple[str, ...] = ("--alias",)
    adapter_flag: str = ""
    adapter_names: Callable[[Sequence[str]], list[str]] | None = None
    """Reads the values of `adapter_flag`, if they are not `name=path` or JSON."""
    adapter_separator: str = ""
    """Stands between the main name and an adapter's in a request, for an engine that needs both."""
    variables: Mapping[str, str] = field(default_factory=dict)
    """The variable that each flag falls back to."""
    abbreviations: Mapping[str, str] = field(default_factory=dict)
    """The shortest prefix of a flag that argparse takes for it."""
    own_flags: tuple[str, ...] = ()
    """Flags that show the family in a command line without a program."""
    refuses_others: bool = False
    """Whether a request for another name fails."""
    lists_any_name: bool = False
    """Whether its versions differ in the name that they list for a model without one."""
    from_script: Callable[[Sequence[Command], str], tuple[tuple[str, ...], str] | None] = lambda *_: None
    """The names that a start script creates for a service, and why some may be missing."""


@dataclass(frozen=True, kw_only=True)
class EngineTraits:
    """One family. An empty value means that the engine has no such thing."""

    env: Mapping[str, str] = field(default_factory=dict)
    """Always set; `{address}` stands for the host and port to listen on."""
    accelerator_env: Mapping[str, str] = field(default_factory=dict)
    """Makes an engine that has an accelerator log where its weights are."""
    cache_env: Mapping[str, str] = field(default_factory=dict)
    """Moves the engine's downloads to the cache volume."""
    host_flag: str = ""
    """Sets the address to listen on."""
    host_variable: str = ""
    """Does the same, unless the flag is given."""
    command: tuple[str, ...] = ()
    """What its official image runs before the container's arguments."""
    program: re.Pattern[str] | None = None
    """Finds the engine's own program or module in a command line."""
    compile_cache_variable: str = ""
    """Names the directory of compiled graphs and kernels."""
    load_timeout_variable: str = ""
    """Seconds after which the engine gives up loading."""
    modelscope_variable: str = ""
    """Makes the engine download from ModelScope."""
    reads_token_file: bool = True
    """Whether it finds the hub's token through HF_TOKEN_PATH."""
    revision_variable: str = ""
    """Does the same as `--revision`."""
    flags: tuple[str, ...] = ()
    """Which of REVISION_FLAG and NAME_FLAG it takes."""
    repository_flags: tuple[str, ...] = ()
    """Flags that may name further repositories: adapters, draft models, tokenizers."""
    serves_path: bool = True
    """Whether a model without a name is served under its path."""
    health_path: str = names.PATH_BACKEND_HEALTH
    load_paths: tuple[str, ...] = ()
    """If it is healthy without weights: a POST of a model's name loads them, at the first that takes it."""
    probe_timeout: int | None = None
    """Seconds, where Kubernetes' default of 1 is too short."""
    at_sigterm: AtSigterm = AtSigterm.ABORTS
    has_shell: bool = False
    """Whether its images have a shell."""
    root_images: re.Pattern[str] | None = None
    """Official images that run as root, and so can write to any volume."""

    shell_images: re.Pattern[str] | None = None
    """Official images with a shell, whatever family the runtime names."""
    entrypoint_images: re.Pattern[str] | None = None
    """Images whose entrypoint is known to be `command`."""
    takes_drain_flag: Callable[[str], bool] = lambda _image: False
    """Whether an image is known to take `--shutdown-timeout`."""
    may_lack_bytecode: Callable[[str], bool] = lambda _image: False
    """Whether each new container of an image may have to compile Python's modules."""
    nvidia_tag: str | None = None
    """With this variant, `image_variant` turns the example's image for CPUs into one for NVIDIA's GPUs."""
    min_driver: Callable[[Build], int] = lambda _build: 0
    """The oldest of NVIDIA's drivers that runs an official build on any card; 0 if that is unknown."""
    amd_image: Callable[[str], str] | None = None
    """Names its makers' ROCm image of the same version as the example's image."""
    default_args: tuple[str, ...] = ()
    """Its image's arguments for a container without any."""
    port_flags: tuple[str, ...] = ("--port",)
    recent_routes: tuple[str, ...] = ()
    """Probes of the example that older versions lack."""
    offline_variables: tuple[str, ...] = ()
    """Stop the requests that it sends in spite of Hugging Face's offline mode."""
    key_variables: tuple[str, ...] = ()
    """Make it ask for an API key."""
    overriding_variables: tuple[str, ...] = ()
    """Make it load another model than its arguments name, or answer elsewhere than where it is called."""
    allows_any_origin: bool = False
    """Whether any web page may call it, unless it asks for a key."""
    metrics_switches: tuple[str, ...] | None = None
    """The engine serves metrics with any of these flags, variables or programs; None if it always does."""
    device_memory_signs: tuple[str, ...] = ()
    """Its own words for an accelerator without enough free memory, in lower case."""
    killed_worker_signs: tuple[str, ...] = ()
    """The same for a process of it that got SIGKILL, as from a kernel without memory."""
    naming: Naming = field(default_factory=Naming)
    sleep: SleepTraits | None = None
    point_to_model: Callable[[ModelSource, str, Container], ModelArguments] | None = None
    """Adds the GGUF model of a URI, whose files are in a directory or not downloaded, to the arguments."""
    downloads_gguf: Callable[[ModelSource, str], bool] = lambda *_: True
    """Whether it may download a URI's GGUF model itself, given the text of its arguments and variables."""
    imports_gguf: bool = False
    """Whether its example finds a GGUF file in the model's folder, and copies it into a store."""
    store_variable: str = ""
    """Names the directory of that store."""
    cpu_files: tuple[str, ...] = ()
    """Patterns of the weights that it prefers on CPUs."""
    weight_patterns: Callable[[CommandLine], tuple[str, ...]] = lambda _line: ()
    """The weights that it looks for in a folder, by preference. Empty if reading them ahead may not help."""
    imports_first: bool = False
    """Whether it is a Python program that imports for a long time before it reads its weights."""
    cache_copies: int = 1
    """Size of the cache that it needs, in copies of the weights."""
    image_version: re.Pattern[str] | None = None
    """Matches official images whose tag states a version; each group is one of its numbers."""
    version_by_release: Callable[[str], tuple[int, ...]] = lambda _image: ()
    """The least version of an image whose tag names only a release, for an engine that counts builds."""
    printed_version: re.Pattern[str] | None = None
    """Finds the same numbers in the output of its program's `--version`."""
    version_by_help: Callable[[str], tuple[int, ...]] | None = None
    """The least version that has the flags in the text of `--help`, for a build that prints no number."""
    oldest_version: tuple[int, ...] = ()
    """The oldest version that is supported. An older one gets a warning, and is tried all the same."""
    other_command: tuple[str, ...] = ()
    """Does the same as `command`, in an installation that lacks that program."""
    devices_flag: str = ""
    """Makes its program list the accelerators that it can use. Such a program is asked for its help too."""
    devices_option: Option = field(default_factory=Option)
    """Chooses among the accelerators in that list."""
    vulkan_since: tuple[int, ...] = ()
    """The first version that uses Vulkan unasked, for an engine on ggml that lists no devices."""
    title: str = ""
    """Its name in a sentence."""
    install_hint: str = ""
    """Its makers' command that installs it, or the address of their instructions."""
    install_hints: Mapping[str, str] = field(default_factory=dict)
    """The same where it differs, by the accelerators' vendor or by a system such as `Darwin arm64`."""
    ranks: Mapping[Format, Mapping[Task, int]] = field(default_factory=dict)
    """The formats and tasks that it serves. Among installed families the lowest rank is chosen."""
    side_tasks: Mapping[Task, tuple[Task, ...]] = field(default_factory=lambda: {Task.EMBED: (Task.RERANK,)})
    """For a model of each task, the other tasks whose requests the engine may answer too."""
    rerank_api: tuple[str, str] = ("/v1/rerank", "documents")
    """The path for reranking, and the member that holds the documents."""
    knows: Callable[[Model], bool] = lambda _model: True
    """Whether it is known to load the model's architecture. If not, every other family is preferred."""
    loads_shards: bool = True
    """Whether it loads a GGUF model that is split into several files."""
    splits_layers: bool = False
    """Whether it spreads its layers over any number of accelerators by itself."""
    sizing: Sizing = field(default_factory=Sizing)
    prefers_pool: Callable[[Model, Choice, CommandLine], bool] = lambda *_: False
    """Tells whether slots with a context each may have one KV cache, and are faster with it."""
    stated_room: Callable[[CommandLine], int] = lambda _line: 0
    """Requests at once by the command line, for an engine that doesn't report that number; 0 if unknown."""
    has_priorities: Callable[[CommandLine, Task | None], bool] = lambda *_: False
    """Whether a command line makes it order a task's requests by the priorities that a gateway sends."""
    priorities_since: tuple[int, ...] = ()
    """The first version that reads them."""
    auto_context_since: tuple[int, ...] = ()
    """The first version that takes the example's `auto` for a context."""
    model_option: Option = field(default_factory=Option)
    """Names the file to load, for an engine that is not given a folder."""
    read_more: Callable[[CommandLine, Settings], Settings] = lambda _line, settings: settings
    """Adds what `sizing` does not cover to the settings of a command line."""
    obstacle: Callable[[Model, Device | None, Build, CommandLine], str] = lambda *_: ""
    """Why a build can't run a model on a device (None: CPUs), and what would work; empty if it can."""
    doubts: Callable[[Model, Device | None, Build, CommandLine], tuple[str, ...]] = lambda *_: ()
    """The same for what may fail."""
    weights_scale: Callable[[Model, Device | None, CommandLine], float] = lambda *_: 1
    """Size of the loaded weights relative to the stored ones."""
    memory_use: Callable[[Model, Device | None, Build, CommandLine], MemoryUse] = lambda *_: MemoryUse()
    """How a build uses memory, for the estimate of a model's size."""
    launch: Callable[[Model, Choice, CommandLine, FilePath], Launch] = lambda *_: Launch()
    """The arguments and variables for a model, without those that the command line already sets."""

    def settings(self, line: CommandLine) -> Settings:
        """What a command line and its variables set."""
        return self.read_more(line, self.sizing.read(line))

    def rank(self, model: Model) -> int | None:
        """The family's rank for a model; None if it can't serve its format or task."""
        if not self.loads_shards and len(shards(model.model_file)) > 1:
            return None
        rank = self.ranks.get(model.format, {}).get(model.task or Task.GENERATE)
        return rank if rank is None or self.knows(model) else rank + _LAST_RESORT

    def image_variant(self, image: str, variant: str) -> str:
        """Put a variant such as `-cuda` into an image's tag: before the version, if a name precedes that."""
        name = re.match(r".*:[a-z]+(?=-[bv]\d)", image)
        return image + variant if name is None else name[0] + variant + image[name.end() :]

    def image_build(self, image: str) -> Build:
        """Describe the engine in an image by its tag. An image without a version counts as the newest."""
        cuda = re.search(r"-cu(?:da)?(1[1-9])", image.rpartition("/")[2])
        return Build(
            version=self.version_of(image),
            image=image,
            cuda=int(cuda[1]) if cuda else 0,
            is_vulkan_image="-vulkan" in image.rpartition("/")[2],
        )

    def version_of(self, image: str) -> tuple[int, ...]:
        """Read the engine's version from the tag of an official image; empty for another image."""
        found = self.image_version.match(image) if self.image_version else None
        if found is None:
            return self.version_by_release(image)
        return tuple(int(number) for number in found.groups() if number)
