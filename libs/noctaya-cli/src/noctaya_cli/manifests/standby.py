"""Why a service among manifests can't have standby on a cluster. Pure."""

from collections.abc import Iterator

from noctaya_api.v1alpha1 import InferenceRuntime, LLMService
from noctaya_api.v1alpha1.inference_runtime import Family
from noctaya_api.v1alpha1.vendor import Vendor
from noctaya_core.manifests.loading import Manifests
from noctaya_core.standby.plan import pod_security_problem, standby_problems

from noctaya_cli.manifests.rendering import PlanError, namespace_of, resolve_runtime, subject_of
from noctaya_cli.manifests.runtimes import runtime_manifest


def standby_errors(service: LLMService, manifests: Manifests) -> Iterator[PlanError]:
    """Every problem, with its remedy. Raises PlanError if no runtime among the files is the service's."""
    if service.spec.scaling.standby is None:
        return
    runtime = resolve_runtime(service, manifests.runtimes) if manifests.runtimes else _lenient_runtime()
    everywhere = standby_problems(service, runtime, local=True)
    for problem in standby_problems(service, runtime, local=False):
        message = problem.message + ("" if problem in everywhere else " (`noctaya run` doesn't need this)")
        if problem.of_runtime:
            yield PlanError(subject_of(runtime), problem.field, f"for {subject_of(service)}: {message}")
        else:
            yield PlanError(subject_of(service), problem.field, message)
    namespace = namespace_of(service)
    if forbidden := pod_security_problem(namespace, manifests.namespace_labels.get(namespace, {})):
        yield PlanError(subject_of(service), forbidden.field, forbidden.message)


def _lenient_runtime() -> InferenceRuntime:
    """Stands for a runtime that is not among the files: what it refuses, every runtime refuses."""
    manifest = runtime_manifest(Family.VLLM)
    manifest["spec"]["vendor"] = Vendor.CPU
    return InferenceRuntime.model_validate(manifest)
