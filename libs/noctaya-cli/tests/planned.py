"""The plans of manifests, without the options of a run."""

from noctaya_api.v1alpha1 import InferenceRuntime, LLMService
from noctaya_cli.local.plan.planning import Provisions, plan_service
from noctaya_cli.local.plan.scaling_policy import ScalingPolicy
from noctaya_cli.local.plan.service_plan import ContainerPlan, EndpointPlan, ServicePlan
from noctaya_cli.manifests.rendering import resolve_runtime


def plan_services(
    services: list[LLMService], runtimes: list[InferenceRuntime], provisions: Provisions
) -> list[ServicePlan]:
    """Plan every service, in order. Raises PlanError for the first that can't be run."""
    pairs = [(service, resolve_runtime(service, runtimes)) for service in services]
    only_cpus = all(runtime.spec.vendor == "cpu" for _, runtime in pairs)
    return [plan_service(service, runtime, provisions, only_cpus=only_cpus) for service, runtime in pairs]


def bare_plan(
    name: str, *, model: str = "hf://a/b", runtime: str = "engine", maximum: int = 3
) -> ServicePlan:
    """Make the plan of a service that is only shown."""
    return ServicePlan(
        name=name,
        namespace="default",
        runtime=runtime,
        model=model,
        container=ContainerPlan(command=()),
        endpoint=EndpointPlan(),
        scaling=ScalingPolicy(minimum=0, maximum=maximum, target=1, stabilization=300),
    )
