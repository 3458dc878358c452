"""The model that a name means: a service, a variant, a remote model, or an alias of some of them."""

from collections.abc import Callable
from contextlib import suppress
from dataclasses import dataclass
from difflib import get_close_matches
from fnmatch import fnmatchcase

from noctaya_cli.control.choice import FIRST_STEPS, NO_RUN, Place, Purpose, choose, find_base, local_controls
from noctaya_cli.control.interface import Control
from noctaya_cli.control.local import LocalControl
from noctaya_cli.errors import ClusterError, NoCluster
from noctaya_cli.models.naming import name_meant
from noctaya_cli.views.service_view import ServiceView, view_of


@dataclass(frozen=True)
class Model:
    """`name` is what requests ask for, and `targets` are the services that may answer to it."""

    name: str
    control: Control
    targets: list[ServiceView]
    url: str = ""
    """Of a run's address for all models. A service's own port would not choose among the targets."""


def find_model(place: Place, name: str, *, service: str | None, remark: Callable[[str], None]) -> Model:
    """Find the service `service`, or else the variant or the alias `name`. Raises ClusterError."""
    absent: ClusterError | None = None
    if service is not None:
        try:
            chosen = choose(place, service, Purpose.READ, remark=remark)
            return Model(service, chosen, [view_of(chosen.model(service))])
        except ClusterError as error:
            absent = error
    variant = name.removesuffix(":latest")
    if base := find_base(place, variant):
        return Model(variant, base[0], [base[1]])
    return _by_other_name(place, name, service, absent)


def _by_other_name(place: Place, name: str, service: str | None, absent: ClusterError | None) -> Model:
    """Ask the gateways where `name` leads. `absent` says why `service` was not found."""
    runs = [each for each in local_controls(place) if place.run in (None, each.run.state.pid)]
    try:
        cluster = place.cluster_to_list(beside_runs=bool(runs), everywhere=False)
    except NoCluster as error:
        if place.only_cluster or FIRST_STEPS in str(error):
            raise
        raise NoCluster(f"{error}\n{FIRST_STEPS}") from error
    known: list[str] = []
    controls: list[Control] = [cluster, *runs] if cluster else [*runs]
    for control in controls:
        names: dict[str, tuple[str, ...]] = {}
        with suppress(ClusterError):
            names = {each.name: (*each.models, *each.aliases) for each in control.listing()}
        if absent and service in names:  # it is there, and the error says why it can't be used
            raise absent
        exact = [target for target, own in names.items() if name.removesuffix(":latest") in own]
        listed = [each for target, own in names.items() for each in (target, *own)]
        if not exact and (spelling := name_meant(name, listed)):
            name, exact = spelling, [target for target, own in names.items() if spelling in own] or [spelling]
        matching = [target for target, own in names.items() if any(fnmatchcase(name, each) for each in own)]
        if targets := exact or matching:
            url = control.run.state.url if isinstance(control, LocalControl) else ""
            return Model(name, control, [view_of(control.model(each)) for each in targets], url)
        known += listed
    message = str(absent or (f"there is no model {name}" if controls else NO_RUN))
    close = [each for each in get_close_matches(name, known, n=1) if absent is None or each not in message]
    if close:
        raise ClusterError(f"{message}; did you mean {close[0]}?")
    if not controls:
        raise ClusterError(f"{message}\n{FIRST_STEPS}")
    if cluster is None and not any(name in each.run.state.left_out for each in runs):
        message += "\n`noctaya list` shows your models, and `noctaya add SOURCE` adds one."
    raise ClusterError(message)
