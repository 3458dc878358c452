"""Keeps the released names of modules that now live in `noctaya_service` and `noctaya_core`.

An old name gives the same module object as the new one. Nothing is loaded until someone asks for it.
"""

import sys
from importlib import import_module
from importlib.machinery import ModuleSpec
from types import ModuleType

MOVED = {
    "noctaya_api.activation_timeline": "noctaya_core.activation_timeline",
    "noctaya_api.cron": "noctaya_core.scaling.cron",
    "noctaya_api.demand": "noctaya_service.demand",
    "noctaya_api.engine": "noctaya_core.engine",
    "noctaya_api.externalscaler": "noctaya_service.externalscaler",
    "noctaya_api.gateway_environment": "noctaya_core.gateway_environment",
    "noctaya_api.manifests": "noctaya_core.manifests.loading",
    "noctaya_api.no_proxy": "noctaya_service.no_proxy",
    "noctaya_api.pod_template": "noctaya_core.pod_template",
    "noctaya_api.preflight": "noctaya_core.manifests.preflight",
    "noctaya_api.process": "noctaya_service.process",
    "noctaya_api.pull_failure": "noctaya_core.cluster.pull_failure",
    "noctaya_api.remote_models": "noctaya_core.remote_models",
    "noctaya_api.runtime_selection": "noctaya_core.runtime_selection",
    "noctaya_api.schedules": "noctaya_core.scaling.schedules",
    "noctaya_api.served_models": "noctaya_core.engine.served_models",
    "noctaya_api.template": "noctaya_core.engine.template",
    "noctaya_api.turns": "noctaya_core.turns",
    "noctaya_api.yaml_documents": "noctaya_service.text.yaml_documents",
}
"""The modules of a package moved with it."""


def new_name(name: str) -> str | None:
    """Today's name of a module, or None if it has not moved."""
    head = ".".join(name.split(".")[:2])
    if head not in MOVED:
        return None
    return MOVED[head] + name.removeprefix(head)


class _Finder:
    def find_spec(self, name: str, path: object = None, target: object = None) -> ModuleSpec | None:
        moved = new_name(name)
        if moved is None:
            return None

        from importlib.util import find_spec  # noqa: PLC0415 - only users of old names pay for it

        found = find_spec(moved)
        if found is None:
            return None
        # The loader doesn't inherit from `importlib.abc`, whose import would slow every start.
        spec = ModuleSpec(name, _Loader(moved), origin=found.origin)  # type: ignore[arg-type]
        spec.submodule_search_locations = found.submodule_search_locations
        return spec


class _Loader:
    def __init__(self, moved: str) -> None:
        self._moved = moved

    def create_module(self, spec: ModuleSpec) -> None:
        """Lets Python make a placeholder, because it overwrites the `__spec__` of what is returned here."""

    def exec_module(self, placeholder: ModuleType) -> None:
        """Replaces the placeholder. An import returns what it then finds in `sys.modules`."""
        # Another thread that imports the same name may already hold the placeholder.
        module = import_module(self._moved)
        vars(placeholder)["__getattr__"] = lambda name: getattr(module, name)
        sys.modules[placeholder.__name__] = module


def _attribute(name: str) -> ModuleType:
    moved = MOVED.get(f"noctaya_api.{name}")
    if moved is None:
        raise AttributeError(f"module 'noctaya_api' has no attribute {name!r}")
    return import_module(moved)


def install() -> None:
    """Makes the old names work, in imports and as attributes of `noctaya_api`."""
    # Python's own finder must come later: it would load the modules of a moved package a second time.
    sys.meta_path.insert(0, _Finder())
    vars(sys.modules["noctaya_api"])["__getattr__"] = _attribute
