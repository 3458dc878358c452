"""Finds the accelerator nodes on which no model can start."""

from collections.abc import Iterator, Sequence
from typing import Final

from noctaya_api import names
from noctaya_api.v1alpha1 import InferenceRuntime, LLMService
from noctaya_api.v1alpha1.llmservice_delivery import CacheStrategy

from noctaya_cli.cluster.access import Reader, core_path
from noctaya_cli.cluster.autoscalers import read_optional
from noctaya_cli.doctor.device_checks import read_runtimes, with_runtimes
from noctaya_cli.nodes.autoscaling import admits
from noctaya_cli.nodes.offers import Pool, read_nodes
from noctaya_cli.text.words import listed
from noctaya_cli.views.finding import Finding, good, warning
from noctaya_cli.views.objects import Object, field

AREA: Final = "nodes"


def check_reach(cluster: Reader, services: Sequence[Object], nodes: Sequence[Object]) -> Iterator[Finding]:
    """Name those of `nodes` from which the caches or the node selectors keep every model."""
    models = list(with_runtimes(services, read_runtimes(cluster)))
    volumes = _volumes_by_claim(cluster)
    unselected: list[str] = []
    uncached: list[str] = []
    tied: set[str] = set()
    for node in read_nodes(nodes):
        able = [(service, runtime) for service, runtime in models if _could_use(node, service, runtime)]
        suited = [service for service, runtime in able if node.matches(runtime.spec.accelerator.node_labels)]
        if able and not suited:
            unselected.append(node.name)
        elif suited and all(_is_tied_elsewhere(service, node, volumes) for service in suited):
            uncached.append(node.name)
            tied.update(f"{service.namespace}/{service.name}" for service in suited)
    if uncached:
        yield warning(
            AREA,
            f"no model can use the accelerators of {listed(uncached)}, because the weights of "
            f"{listed(sorted(tied))} are cached elsewhere",
            remedy="Allow a second copy of a cache: `cacheCopies: 2` in the models file, `noctaya deploy "
            "--cache-copies 2`, or `spec.cache.maxCopies: 2` with `spec.cache.prewarm`.",
        )
    if unselected:  # no warning, since such a node is often meant for other work
        yield good(
            AREA,
            f"no model selects {listed(unselected)}; a model's `nodeSelector` can list several kinds of GPU",
        )


def _volumes_by_claim(cluster: Reader) -> dict[tuple[str, str], Object]:
    """Read the bound volumes by their claim's namespace and name; none without that right."""
    found = {}
    for volume in read_optional(cluster, core_path("persistentvolumes")):
        if field(volume, "status").get("phase") == "Bound":
            claim = field(volume, "spec", "claimRef")
            found[claim.get("namespace", ""), claim.get("name", "")] = volume
    return found


def _could_use(node: Pool, service: LLMService, runtime: InferenceRuntime) -> bool:
    """Tell whether a node offers a model's accelerators, and has no taint against it."""
    accelerator = runtime.spec.accelerator
    offer = node.accelerators.get(accelerator.resource_name or "")
    count = service.spec.resources.accelerators
    is_offered = accelerator.device_class_name or (offer and offer.count >= count)
    return bool(count and is_offered) and not node.untolerated(
        each.manifest() for each in accelerator.tolerations
    )


def _is_tied_elsewhere(service: LLMService, node: Pool, volumes: dict[tuple[str, str], Object]) -> bool:
    """Tell whether a service may have only one cache, and a node can't mount that."""
    cache = service.spec.cache
    if cache.strategy is not CacheStrategy.NODE_LOCAL_PVC or cache.copy_limit > 1:
        return False
    volume = volumes.get((service.namespace, names.cache_claim_name(service.name)))
    terms = field(volume, "spec", "nodeAffinity", "required").get("nodeSelectorTerms") or ()
    return bool(terms) and not any(_meets(node, term) for term in terms)


def _meets(node: Pool, term: Object) -> bool:
    labels = {**node.labels, "metadata.name": node.name}
    requirements = (*term.get("matchExpressions", ()), *term.get("matchFields", ()))
    needed = {each["key"] for each in requirements if each["operator"] not in {"NotIn", "DoesNotExist"}}
    return needed <= labels.keys() and admits(requirements, labels)
