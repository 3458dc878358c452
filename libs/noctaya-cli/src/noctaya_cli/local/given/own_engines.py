"""The engines of a model that names its own build."""

from collections.abc import Collection

from noctaya_cli.machine.own_builds import OwnBuilds, has_own_build
from noctaya_cli.models.engines import PROGRAMS
from noctaya_cli.nodes.offers import Pool
from noctaya_cli.planner.engines import installed_engine
from noctaya_cli.planner.families import may_load
from noctaya_cli.planner.spec import ModelSpec
from noctaya_cli.planner.target import Engine


def own_engines(
    builds: OwnBuilds, pool: Pool, environment: Collection[str], spec: ModelSpec
) -> tuple[Engine, ...] | None:
    """Describe a model's own builds; None if it takes those of the machine. Raises OptionError."""
    if not has_own_build(spec):
        return None
    found = builds.of(spec, [family for family in PROGRAMS if may_load(family, spec)])
    return tuple(installed_engine(family, build, pool, environment) for family, build in found.items())
