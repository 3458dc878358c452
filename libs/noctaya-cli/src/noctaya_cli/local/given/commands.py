"""Finds out which of a file's models with a `command` can run on this machine."""

from collections.abc import Collection, Mapping
from dataclasses import dataclass, field, replace

from noctaya_core.engine.storage import Storage
from noctaya_core.manifests.loading import Manifests
from pydantic import ValidationError

from noctaya_cli.errors import OptionError
from noctaya_cli.local.given.target import MachineReader
from noctaya_cli.manifests.rendering import PlanError, resolve_engine
from noctaya_cli.models.file.command import COMMAND_SETTINGS, module_variables, start_problem
from noctaya_cli.models.file.reading import ModelsFile, command_here, settings_here
from noctaya_cli.models.settings.declared import FALLBACK_SETTINGS, SETTINGS
from noctaya_cli.models.settings.kinds import WHOLE_CONTEXT
from noctaya_cli.planner.commands import CommandModel
from noctaya_cli.planner.spec import ModelSpec, entry_spec
from noctaya_cli.text.sizes import size_text


@dataclass(frozen=True, slots=True)
class Commands:
    """The models with a `command`, by their services' names."""

    models: Mapping[str, CommandModel] = field(default_factory=dict)
    failures: Mapping[str, str] = field(default_factory=dict)
    """The place and the reason for each that can't run. One that is in `models` is as before its edit."""

    def following(
        self,
        file: ModelsFile | None,
        defaults: ModelSpec,
        machine: MachineReader,
        running: Collection[str] = (),
    ) -> "Commands":
        """Return the models as the file has them now. Those that are `running` keep their devices."""
        if file is None:
            return self
        models: dict[str, CommandModel] = {}
        failures: dict[str, str] = {}
        for entry in file.commands:
            name = entry.service
            former = self.models.get(name)
            spec = entry_spec(defaults, settings_here(file, entry), uri=entry.source, name=name)
            if spec.context_length == WHOLE_CONTEXT:  # only the server knows its model's limit
                spec = replace(spec, context_length=0)
            words = command_here(file, entry)
            folder = file.path.absolute().parent
            added = module_variables(words, folder, {**machine.environment, **spec.env})
            spec = replace(spec, env={**spec.env, **added})
            model = CommandModel(
                spec=spec.without(SETTINGS.keys() - COMMAND_SETTINGS),
                words=words,
                health_path=entry.health_path,
                folder=folder,
                vendor=machine.hardware.vendor,
                cards=machine.card_count,
            )
            if former and name in running:
                model = replace(model, vendor=former.vendor, cards=min(former.cards, model.cards))
            if not (problem := _problem(model, machine)):
                models[name] = model
                continue
            failures[name] = f"{entry.place}: {problem}"
            if former:
                # Requests must not go on to a fallback that the owner has removed.
                kept = replace(former, spec=former.spec.taking(spec, FALLBACK_SETTINGS))
                if not _problem(kept, machine):
                    models[name] = kept
        return Commands(models, failures)

    def beside(self, written: Manifests) -> Manifests:
        """Add the objects of the models with a size, for which the planner is to leave memory."""
        sized = [model for model in self.models.values() if model.spec.memory]
        return replace(
            written,
            services=(*written.services, *(model.service for model in sized)),
            runtimes=(*written.runtimes, *(model.runtime for model in sized)),
        )


def _problem(model: CommandModel, machine: MachineReader) -> str:
    """Check a model by itself, since its failure in the plan of the whole run would refuse every model."""
    path = machine.environment["PATH"]
    if problem := start_problem(model.words, model.spec.env, path) or model.spec.replicas_problem:
        return problem
    devices = machine.capacity.devices if machine.capacity else ()
    largest = max((device.total for device in devices), default=0)
    if 0 < largest < model.spec.memory:
        return f"the largest accelerator has only {size_text(largest)}; without `memory`, the model gets all"
    try:
        resolve_engine(model.service, model.runtime, Storage(directory="/unused"), local=True)
    except PlanError as error:
        return error.message
    except ValidationError as error:
        first = error.errors()[0]
        return f"{'.'.join(map(str, first['loc']))}: {first['msg']}"
    except OptionError as error:
        return str(error)
    return ""
