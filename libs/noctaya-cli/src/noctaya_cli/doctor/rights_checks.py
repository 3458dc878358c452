"""Whether each operator has the rights that its flags call for, asked of the API server."""

from collections.abc import Iterable, Iterator
from concurrent.futures import ThreadPoolExecutor
from functools import partial
from typing import Final, NamedTuple, Protocol

from noctaya_api import names
from noctaya_core.cluster.operator_rights import (
    CLUSTER_SCOPED,
    DEMAND_SECRETS,
    DRA_CLUSTER_RULE,
    ENGINE_LOGS,
    KEPT_IMAGES,
    LEADER_ELECTION,
    NAMESPACED,
    POD_DRY_RUNS,
    SELDOM,
    Rule,
)

from noctaya_cli.cluster.access import Reader, services_path
from noctaya_cli.cluster.objects import find_operators
from noctaya_cli.doctor.device_checks import demands_of, read_runtimes
from noctaya_cli.doctor.operator_checks import elects_leader, flag_value, lease_namespace
from noctaya_cli.errors import ClusterError
from noctaya_cli.text.words import listed
from noctaya_cli.views.finding import Finding, good, problem, warning
from noctaya_cli.views.objects import Object, field, key_of

_PARALLEL_REVIEWS: Final = 4
_SHOWN_RIGHTS: Final = 8
_REMEDY: Final = "helm upgrade with the chart's own roles, or extend the role you wrote."


class Reviewer(Reader, Protocol):
    """A cluster that can be asked what an account may do."""

    def create(self, path: str, obj: Object) -> Object:
        """Post a review."""


class _Need(NamedTuple):
    """A right in one namespace, or in all if that is empty."""

    group: str
    resource: str
    verb: str
    namespace: str

    @property
    def is_seldom(self) -> bool:
        return (self.group, self.resource, self.verb) in SELDOM


def check_rights(cluster: Reviewer) -> Iterator[Finding]:
    """A missing right is a problem, or a warning if most services work without it."""
    claims, keeps_images = _features(cluster)
    for operator in find_operators(cluster):
        namespace = key_of(operator)[0]
        pod = field(operator, "spec", "template", "spec")
        account = str(pod.get("serviceAccountName") or "default")
        needs = [need for need in _needs(operator) if claims or need.group != DRA_CLUSTER_RULE.group]
        needs += _expand(KEPT_IMAGES if keeps_images else (), namespace)
        with ThreadPoolExecutor(_PARALLEL_REVIEWS) as pool:
            allowed = list(pool.map(partial(_is_allowed, cluster, namespace, account), needs))
        missing = [need for need, granted in zip(needs, allowed, strict=True) if not granted]
        subject = f"service account {namespace}/{account}"
        if essential := [need for need in missing if not need.is_seldom]:
            yield problem("rights", f"{subject} may not: {_listed(essential)}", remedy=_REMEDY)
        if seldom := [need for need in missing if need.is_seldom]:
            what = f"{subject} lacks rights that some features need: {_listed(seldom)}"
            yield warning("rights", what, remedy=_REMEDY)
        if not missing:
            yield good("rights", f"{subject} has the required permissions")


def _features(cluster: Reader) -> tuple[bool, bool]:
    """Whether a service claims devices, and whether a runtime keeps its image."""
    try:
        runtimes = read_runtimes(cluster)
        classes = {name: each for name, each in runtimes.items() if each.spec.accelerator.device_class_name}
        claims = bool(classes) and any(demands_of(cluster.items(services_path(None)), classes))
    except ClusterError:
        return False, False  # the checks of services and devices report it
    return claims, any(each.spec.keep_image for each in runtimes.values())


def _needs(operator: Object) -> Iterator[_Need]:
    """What the chart grants an operator with these flags, without the optional right to read logs."""
    one_gateway = flag_value(operator, "--gateway-replicas") in {"", "1"}
    optional = (ENGINE_LOGS, POD_DRY_RUNS)
    unused = (*optional, DEMAND_SECRETS) if one_gateway else optional
    yield from _expand(CLUSTER_SCOPED, "")
    for namespace in flag_value(operator, "--namespaces").split(","):
        yield from _expand((rule for rule in NAMESPACED if rule not in unused), namespace.strip())
    if elects_leader(operator):
        yield from _expand(LEADER_ELECTION, lease_namespace(operator))


def _expand(rules: Iterable[Rule], namespace: str) -> Iterator[_Need]:
    for rule in rules:
        for resource in rule.resources:
            yield from (_Need(rule.group, resource, verb, namespace) for verb in rule.verbs)


def _is_allowed(cluster: Reviewer, namespace: str, account: str, need: _Need) -> bool:
    resource, _, subresource = need.resource.partition("/")
    attributes = {**need._asdict(), "resource": resource, "subresource": subresource}
    if resource == "leases" and need.verb != "create":
        attributes["name"] = names.LEADER_LEASE  # a role may be limited to it
    spec = {
        "user": f"system:serviceaccount:{namespace}:{account}",
        "groups": ["system:authenticated", "system:serviceaccounts", f"system:serviceaccounts:{namespace}"],
        "resourceAttributes": attributes,
    }
    review = {"apiVersion": "authorization.k8s.io/v1", "kind": "SubjectAccessReview", "spec": spec}
    answer = cluster.create("/apis/authorization.k8s.io/v1/subjectaccessreviews", review)
    return bool(field(answer, "status").get("allowed"))


def _listed(needs: list[_Need]) -> str:
    texts = [
        f"{need.verb} {need.resource}" + (f" in {need.namespace}" if need.namespace else "") for need in needs
    ]
    return listed(texts, most=_SHOWN_RIGHTS)
