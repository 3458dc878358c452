"""Whether an operator runs, leads and is of this version, and whether our images can be pulled."""

from __future__ import annotations

from collections.abc import Iterable, Iterator
from datetime import datetime
from itertools import pairwise
from typing import Final

from noctaya_api import names
from noctaya_core.cluster.pull_failure import (
    FOR_THE_NODES,
    OTHER_PROCESSOR,
    is_for_other_processor,
    pull_cause,
)

from noctaya_cli import __version__
from noctaya_cli.cluster.access import Reader, core_path
from noctaya_cli.cluster.objects import OPERATOR_COMPONENT, container, find_operators
from noctaya_cli.doctor.setup_steps import LOAD_IMAGES, ONE_OPERATOR
from noctaya_cli.errors import ClusterError
from noctaya_cli.shipped import operator_install
from noctaya_cli.views.finding import (
    Finding,
    Level,
    good,
    problem,
    warning,
)
from noctaya_cli.views.objects import Object, field, key_of

STALE_LEASE: Final = 30.0
"""Seconds; twice the Lease's duration, so that a hand-over is not taken for an outage."""
_ELECTING: Final = warning(
    "operator",
    "the operator has just started, and none of its Pods leads yet",
    remedy="Run `noctaya doctor` again in half a minute.",
)


def flag_value(operator: Object, flag: str) -> str:
    """The value of a flag in the operator's Deployment; "true" if it stands alone, empty if it is absent."""
    args = container(operator).get("args")
    words = [str(word) for word in args] if isinstance(args, list) else []
    value = ""
    for word, following in pairwise((*words, "--")):
        if word == flag:
            value = "true" if following.startswith("--") else following
        elif word.startswith(f"{flag}="):
            value = word.partition("=")[2]
    return value


def elects_leader(operator: Object) -> bool:
    """Whether the operator's Pods compete for a Lease."""
    return flag_value(operator, "--leader-elect") not in {"", "false"}


def lease_namespace(operator: Object) -> str:
    """The namespace of that Lease."""
    return flag_value(operator, "--leader-election-namespace") or key_of(operator)[0]


def check_operator(cluster: Reader, *, now: datetime, has_one_node: bool = False) -> Iterator[Finding]:
    """Deployment, Lease and version."""
    found = find_operators(cluster)
    if not found:
        command = f"{operator_install()} {ONE_OPERATOR}" if has_one_node else operator_install()
        remedy = "Install the chart, which also has the CRDs:"
        yield problem("operator", "no operator is installed", remedy=remedy, commands=(command,))
        return
    for each in found:
        (namespace, name), selector = key_of(each), _selector(each)
        wanted = field(each, "spec").get("replicas", 1)
        ready = field(each, "status").get("readyReplicas") or 0
        image = str(container(each).get("image") or "")
        state = f"{namespace}/{name}: {ready} of {wanted} Pods ready"
        describe = f"kubectl -n {namespace} describe pods -l {selector}"
        if missing := _missing_image(cluster, namespace, selector) if ready < wanted else "":
            report = warning if ready else problem
            yield report("operator", f"{state}: {missing}", remedy=image_remedy(missing))
        elif not ready:
            what = f"{namespace}/{name}: none of {wanted} Pods is ready, so no service changes"
            yield problem("operator", what, remedy=describe)
        elif ready < wanted:
            yield warning("operator", state, remedy=describe)
        else:
            yield good("operator", f"{namespace}/{name}: {ready} ready, {image}")
        tag = image.rpartition(":")[2] if ":" in image.rpartition("/")[2] else ""
        if tag and "@" not in image and tag.lstrip("v").partition("-")[0] != __version__:
            yield warning(
                "versions",
                f"the operator is {tag}, this command is {__version__}",
                remedy="Use the same version of both, or read findings with that in mind.",
            )
        if elects_leader(each):
            logs = f"kubectl -n {namespace} logs -l {selector} | grep -i lease"
            for finding in _lease(cluster, lease_namespace(each), remedy=logs, now=now):
                electing = finding.level is Level.PROBLEM and ready and _just_rolled_out(each, now)
                yield _ELECTING if electing else finding


def _just_rolled_out(operator: Object, now: datetime) -> bool:
    """Whether its Pods may still wait for the Lease of an earlier installation to run out."""
    return any(
        (now - datetime.fromisoformat(each["lastUpdateTime"])).total_seconds() <= STALE_LEASE
        for each in field(operator, "status").get("conditions") or ()
        if each.get("type") == "Progressing" and each.get("lastUpdateTime")
    )


def _missing_image(cluster: Reader, namespace: str, selector: str) -> str:
    """An image that keeps operators from starting; empty for none, and for a user who may not look."""
    try:
        return missing_image(cluster.items(core_path("pods", namespace), labels=selector))
    except ClusterError:
        return ""


def _lease(cluster: Reader, namespace: str, *, remedy: str, now: datetime) -> Iterator[Finding]:
    leases = core_path("leases", namespace, group="coordination.k8s.io/v1")
    found = [each for each in cluster.items(leases) if key_of(each)[1] == names.LEADER_LEASE]
    if not found:
        yield problem("operator", f"no operator in {namespace} has ever led", remedy=remedy)
        return
    spec = found[0].get("spec") or {}
    holder, renewed = str(spec.get("holderIdentity") or ""), str(spec.get("renewTime") or "")
    if not holder:
        yield problem("operator", "no operator leads at the moment", remedy=remedy)
        return
    silent = (now - datetime.fromisoformat(renewed)).total_seconds() if renewed else STALE_LEASE + 1
    if silent > STALE_LEASE:
        yield problem(
            "operator", f"the leader {holder} has not renewed its Lease for {silent:.0f} s", remedy=remedy
        )
    else:
        yield good("operator", f"{holder} leads")


def _selector(operator: Object) -> str:
    """The label selector of an operator's Pods."""
    name = field(operator, "metadata", "labels").get(names.LABEL_NAME)
    return f"{OPERATOR_COMPONENT},{names.LABEL_NAME}={name}"


def image_remedy(missing: str) -> str:
    """Say what to do about a result of `missing_image`."""
    if missing.endswith(OTHER_PROCESSOR):
        return f"{FOR_THE_NODES[0].upper()}{FOR_THE_NODES[1:]}."
    return (
        f"For a cluster on this machine, run `{LOAD_IMAGES}` in a clone. Otherwise push the images to your "
        "registry with `./dev images push REGISTRY`, then run "
        f"`{operator_install()} --reset-then-reuse-values --set image.registry=REGISTRY`. For a private "
        "registry, add `--set 'global.imagePullSecrets={NAME}'`."
    )


def missing_image(pods: Iterable[Object]) -> str:
    """An image that a Pod can't pull or can't run, with the reason; empty when there is none."""
    for pod in pods:
        containers = field(pod, "spec").get("containers") or []
        images = {each.get("name"): each.get("image") for each in containers}
        for status in field(pod, "status").get("containerStatuses") or []:
            image = images.get(status.get("name")) or status.get("image")
            if (cause := pull_cause(field(status, "state", "waiting"))) is not None:
                return f"image {image} can't be pulled{cause}"
            if is_for_other_processor(status):
                return f"image {image} can't run: {OTHER_PROCESSOR}"
    return ""
