"""The plans of manifests, without the options of a run."""

from noctaya_api.v1alpha1 import InferenceRuntime, LLMService
from noctaya_cli.local.plan.planning import Provisions, plan_service
from noctaya_cli.local.plan.service_plan import ServicePlan
from noctaya_cli.manifests.rendering import resolve_runtime


def plan_services(
    services: list[LLMService], runtimes: list[InferenceRuntime], provisions: Provisions
) -> list[ServicePlan]:
    """Plan every service, in order. Raises PlanError for the first that can't be run."""
    pairs = [(service, resolve_runtime(service, runtimes)) for service in services]
    only_cpus = all(runtime.spec.vendor == "cpu" for _, runtime in pairs)
    return [plan_service(service, runtime, provisions, only_cpus=only_cpus) for service, runtime in pairs]
