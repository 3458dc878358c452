"""The Pods and nodes of a cluster, as a check sees them."""

from __future__ import annotations

import time
from collections.abc import Callable
from contextlib import suppress
from typing import Final

from noctaya_api import names
from noctaya_api.duration import format_duration
from noctaya_api.messages.model_description import NO_DESCRIPTION, parse_description

from noctaya_cli.check.report import Report, Verdict, failed, not_checked, passed
from noctaya_cli.check.site import RunningEngine, wait_until
from noctaya_cli.cluster.access import core_path, service_path
from noctaya_cli.cluster.autoscalers import read_autoscalers
from noctaya_cli.cluster.explain import should_use_accelerators
from noctaya_cli.cluster.node_keepers import Autoscalers
from noctaya_cli.cluster.objects import path_of
from noctaya_cli.cluster.pods import name_of, takes_requests
from noctaya_cli.control.cluster import ClusterControl
from noctaya_cli.doctor.node_checks import read_node_use
from noctaya_cli.errors import ClusterError, NotThere
from noctaya_cli.nodes.autoscaling import autoscaling_of
from noctaya_cli.nodes.labels import read_device
from noctaya_cli.nodes.offers import vendor_of
from noctaya_cli.text.sizes import size_text
from noctaya_cli.views.objects import Object, field, integer_of

POD_TIMEOUT: Final = 60.0
"""Seconds in which the Pod of a stopped engine is deleted."""
NODE_INTERVAL: Final = 5.0


class Nodes:
    """Implements `Site` for a service of a cluster. `node_wait` is in seconds."""

    def __init__(
        self,
        control: ClusterControl,
        name: str,
        report: Report,
        *,
        node_wait: float,
        progress: Callable[[str], None],
    ) -> None:
        self._cluster = control.cluster
        self._namespace = control.namespace
        self._name = name
        self._report = report
        self._node_wait = node_wait
        self._progress = progress
        self._pod: Object = {}
        self._node: Object = {}
        with suppress(ClusterError):
            report.facts["Kubernetes"] = str(self._cluster.get("/version").get("gitVersion"))

    def rent_warning(self) -> str:
        """Look for an autoscaler. Where nodes can't be listed, there may be one."""
        with suppress(ClusterError):
            nodes, autoscalers = self._cluster.items(core_path("nodes")), read_autoscalers(self._cluster)
            is_rented = any(autoscaling_of(field(node, "metadata", "labels")) for node in nodes)
            if not (is_rented or autoscalers.node_pools or autoscalers.groups):
                return ""
        return (
            "Each of the two starts may rent a node. Between them, the check waits up to "
            f"{format_duration(self._node_wait)} for the node to go."
        )

    def before_start(self) -> None:
        """Note nothing, since the node may not exist yet."""

    def describe(self) -> None:
        """Read the engine's Deployment, since the Pod of a failed start may be gone."""
        with suppress(ClusterError):
            self._pods()
        path = f"{core_path('deployments', self._namespace, group='apps/v1')}/{self._name}"
        for container in field(self._cluster.get(path), "spec", "template", "spec").get("containers") or ():
            if container["name"] == names.CONTAINER_SERVING:
                words = [*(container.get("command") or ()), *(container.get("args") or ())]
                self._report.facts.setdefault("engine", str(container.get("image")).rpartition("/")[2])
                self._report.facts.setdefault("flags", self._report.privacy.flags(words))

    def engine(self) -> RunningEngine:
        """Read the engine's Pod and its node."""
        self._pod = next(filter(takes_requests, self._pods()), {})
        containers = field(self._pod, "spec").get("containers") or ()
        container = next((each for each in containers if each["name"] == names.CONTAINER_SERVING), None)
        if container is None:
            raise ClusterError("the engine has no ready Pod")
        self._report.facts["engine"] = str(container.get("image")).rpartition("/")[2]
        with suppress(ClusterError):
            self._node = self._cluster.get(f"{core_path('nodes')}/{self._pod['spec']['nodeName']}")
        cards = []
        for resource, count in field(container, "resources", "limits").items():
            if vendor := vendor_of(resource):
                card, _ = read_device(resource, vendor, field(self._node, "metadata", "labels"), ram=0)
                memory = f" with {size_text(card.memory)}" if card.memory else ""
                driver = f", driver {'.'.join(map(str, card.driver))}" if card.driver else ""
                cards.append(f"{count} {card.product or resource}{memory}{driver}")
        has_accelerator = should_use_accelerators(self._pod)
        self._report.facts["cards"] = "; ".join(cards) or ("unknown" if has_accelerator else "none")
        command = [*(container.get("command") or ()), *(container.get("args") or ())]
        service, description = self._cluster.get(service_path(self._namespace, self._name)), NO_DESCRIPTION
        with suppress(ValueError):
            annotations = field(service, "metadata", "annotations")
            description = parse_description(annotations.get(names.ANNOTATION_DESCRIPTION, ""))
        return RunningEngine(
            command=command,
            variables={each["name"]: each.get("value", "") for each in container.get("env") or ()},
            pod=name_of(self._pod),
            has_accelerator=has_accelerator,
            concurrency=integer_of(field(service, "spec", "scaling").get("concurrency")),
            description=description,
        )

    def memory(self) -> Verdict:
        """Say that a cluster doesn't tell."""
        return not_checked("only on one machine can the check measure an engine's memory")

    def freed(self) -> Verdict:
        """Wait for the end of the engine's Pod, which holds the card."""
        if not self._pod:
            return not_checked("the engine's Pod could not be read")
        pod = name_of(self._pod)
        if not wait_until(lambda: pod not in map(name_of, self._pods()), POD_TIMEOUT, interval=1):
            return failed(
                f"Pod {pod} still holds its memory {POD_TIMEOUT:g} s after the stop",
                f"`kubectl describe pod {pod} -n {self._namespace}` shows why the Pod doesn't end.",
            ).published(f"the engine's Pod is still there {POD_TIMEOUT:g} s after the stop")
        if should_use_accelerators(self._pod):
            return not_checked("the engine's Pod is gone, but Kubernetes doesn't tell a card's free memory")
        return passed("the engine's Pod is gone, so its RAM is free")

    def node(self) -> Verdict:
        """Wait until the node is gone, or until something is found that keeps it for good."""
        if not self._node:
            return not_checked("the engine's node could not be read; that needs permission to get nodes")
        autoscalers = read_autoscalers(self._cluster)
        rented = autoscaling_of(field(self._node, "metadata", "labels"))
        if not autoscalers.of(self._node) and not (rented and rented.is_presumed):
            return not_checked("no autoscaler removes the engine's node")
        return self._await_removal(autoscalers)

    def _await_removal(self, autoscalers: Autoscalers) -> Verdict:
        name, is_known = name_of(self._node), bool(autoscalers.of(self._node))
        begun, limit = time.monotonic(), format_duration(self._node_wait)
        self._progress(f"waiting up to {limit} for the node {name} to go")
        while self._node_exists():
            use = read_node_use(self._cluster, self._node, autoscalers, self._namespace, self._cluster.now())
            if use.working:
                needed = f"the node {name} is still needed: Pod {path_of(use.working)} works on it"
                return not_checked(needed).published("another Pod works on the node")
            left = begun + self._node_wait - time.monotonic()
            if is_known and use.keeper and (use.keeper.is_lasting or left <= 0):
                kept = failed(f"the node {name} stays: {use.keeper.what}", use.keeper.remedy)
                return kept.published("a Pod or a setting keeps the node")
            if left <= 0:
                stays = f"the node is still there after {limit}"
                if not is_known:
                    keeper = f"; if it does, {use.keeper.what}" if use.keeper else ""
                    unknown = f"{stays}, and nothing shows whether its pool scales"
                    return not_checked(unknown + keeper).published(unknown)
                unseen = "no Pod keeps it" if use.is_complete else "a Pod that you may not list could keep it"
                return failed(f"{stays}; {unseen}", "Read the autoscaler's log, or raise --node-wait.")
            time.sleep(min(NODE_INTERVAL, left))
        seconds = time.monotonic() - begun
        return passed(f"the node was gone after {seconds:.0f} s", seconds)

    def _node_exists(self) -> bool:
        try:
            self._node = self._cluster.get(f"{core_path('nodes')}/{name_of(self._node)}")
        except NotThere:
            return False
        return True

    def _pods(self) -> list[Object]:
        """List the Pods of the service's engines, and learn what the report must hide of them."""
        labels = f"{names.LABEL_LLMSERVICE}={self._name},{names.LABEL_RUNTIME}"
        pods, privacy = (
            self._cluster.items(core_path("pods", self._namespace), labels=labels),
            self._report.privacy,
        )
        for pod in pods:
            for container in field(pod, "spec").get("containers") or ():
                privacy.flags(container.get("args") or ())
                variables = container.get("env") or ()
                privacy.hide_variables({each["name"]: each.get("value", "") for each in variables})
        return pods
