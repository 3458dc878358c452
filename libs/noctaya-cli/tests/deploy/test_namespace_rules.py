"""`deploy` under Pod Security, quotas, LimitRanges and NetworkPolicies."""

from copy import deepcopy
from itertools import count
from pathlib import Path

import pytest
import yaml
from noctaya_api.v1alpha1 import InferenceRuntime
from noctaya_cli.deploy.following import WaitTimeout, follow
from noctaya_cli.errors import OptionError
from noctaya_cli.planner.namespace_rules import device_group_notes
from noctaya_cli.planner.target import image_engine

from . import samples
from .conftest import Deploy
from .samples import Object
from .store import NODES, READY, RUNTIMES, SERVICE, Store

NAMESPACE = "/api/v1/namespaces/models"
RANGES, QUOTAS = f"{NAMESPACE}/limitranges", f"{NAMESPACE}/resourcequotas"
POLICIES = "/apis/networking.k8s.io/v1/namespaces/models/networkpolicies"
FILE = "models:\n  qwen3-8b:\n    source: hf://Qwen/Qwen3-8B\n    maxReplicas: 2\n"


def rule(**spec: object) -> list[Object]:
    return [{"metadata": {"name": "team"}, "spec": spec}]


def limits(**fields: object) -> Object:
    return {RANGES: rule(limits=[{"type": "Container", **fields}])}


def restrict(api: Store, **metadata: object) -> None:
    labels = {"pod-security.kubernetes.io/enforce": "restricted"}
    api.objects[NAMESPACE] = {"metadata": {"labels": labels, **metadata}}


def runtime(api: Store) -> Object:
    return api.objects[f"{RUNTIMES}/{api.objects[SERVICE]['spec']['runtime']['name']}"]["spec"]


def refuse(api: Store) -> None:
    message = "the engine's Pod would be refused: a rule"
    degraded = {"type": "Degraded", "status": "True", "reason": "AdmissionDenied", "message": message}
    api.objects[SERVICE]["status"]["conditions"].append(degraded)


@pytest.fixture(params=["model", "file"])
def run(request: pytest.FixtureRequest, deploy: Deploy, apply: Deploy) -> Deploy:
    return deploy if request.param == "model" else lambda: apply(FILE)


@pytest.mark.parametrize("exists", [False, True])
@pytest.mark.parametrize(
    ("rules", "expected"),
    [
        ({QUOTAS: rule(hard={"limits.cpu": "100"})}, {"cpu": "4", "cpuLimit": "4"}),
        (limits(default={"cpu": "500m"}), {"cpu": "4", "cpuLimit": "4"}),
        (limits(default={"cpu": "16"}, maxLimitRequestRatio={"cpu": "2"}), {"cpuLimit": "4"}),
        (limits(max={"cpu": "2", "memory": "10Gi"}), {"cpu": "2", "cpuLimit": "2", "memory": "10Gi"}),
        (limits(min={"cpu": "5", "memory": "40Gi"}), {"cpu": "5", "memory": "40Gi"}),
    ],
)
def test_the_engine_gets_admitted_amounts(
    api: Store, run: Deploy, rules: Object, expected: Object, exists: bool
) -> None:
    if exists:
        run()
        refuse(api)
    api.collections |= rules
    assert "for the namespace's limits" in run().output
    assert expected.items() <= api.objects[SERVICE]["spec"]["resources"].items()
    api.writes.clear()
    assert (run().exit_code, api.writes) == (0, [])


def test_replicas_leave_half_of_a_small_quota(api: Store, apply: Deploy) -> None:
    api.collections[QUOTAS] = rule(hard={"limits.cpu": "6"})
    apply(FILE)
    assert api.objects[SERVICE]["spec"]["resources"]["cpuLimit"] == "1500m"


@pytest.mark.parametrize("exists", [False, True])
def test_a_restricted_namespace_gets_a_runtime_without_root(api: Store, run: Deploy, exists: bool) -> None:
    if exists:
        run()
        refuse(api)
        runtime(api)["container"]["image"] = "mirror.example/vllm:1"
    restrict(api)
    assert run().exit_code == 0
    assert runtime(api)["podSecurity"] == {"level": "restricted", "runAsUser": 65532}
    assert (runtime(api)["container"]["image"] == "mirror.example/vllm:1") is exists
    api.writes.clear()
    assert (run().exit_code, api.writes) == (0, [])


def test_a_sleeping_service_with_an_exemption_stays(api: Store, run: Deploy) -> None:
    run()
    restrict(api)
    api.writes.clear()
    assert (run().exit_code, api.writes) == (0, [])


def test_a_new_label_keeps_an_engine_with_an_exemption(api: Store, deploy: Deploy) -> None:
    deploy()
    before = deepcopy(api.objects[SERVICE]["spec"])
    restrict(api)
    api.collections[QUOTAS] = rule(hard={"limits.cpu": "100"})
    assert deploy("--label=team=ml").exit_code == 0
    assert api.objects[SERVICE]["spec"] == before | {"commonMetadata": {"labels": {"team": "ml"}}}


def test_rules_that_admit_a_service_change_nothing(api: Store, run: Deploy) -> None:
    run()
    refuse(api)
    restrict(api, annotations={"openshift.io/sa.scc.uid-range": "1000/10"})
    api.collections |= limits(default={"cpu": "8"})
    api.collections[QUOTAS] = rule(hard={"limits.cpu": "9"}) + rule(hard={"cpu": "1"}, scopes=["Terminating"])
    api.writes.clear()
    assert (run().exit_code, api.writes) == (0, [])


@pytest.mark.parametrize(
    ("rules", "words"),
    [
        (limits(max={"memory": "1Gi"}), "max.memory of the LimitRange team is 1Gi"),
        ({QUOTAS: rule(hard={"limits.memory": "1Gi"})}, "limits.memory of the ResourceQuota team is 1Gi"),
    ],
)
def test_too_little_memory_is_refused(api: Store, deploy: Deploy, rules: Object, words: str) -> None:
    api.collections |= rules
    result = deploy()
    assert (result.exit_code, api.writes) == (1, [])
    assert words in result.output


def test_a_tenant_needs_no_right_to_read_rules(api: Store, run: Deploy) -> None:
    api.forbidden |= {f"GET {path}" for path in (NAMESPACE, RANGES, QUOTAS, POLICIES)}
    assert run().exit_code == 0


def test_a_default_deny_is_named_until_the_examples_open_it(api: Store, run: Deploy) -> None:
    api.collections[POLICIES] = rule(podSelector={}, policyTypes=["Ingress", "Egress"])
    for example, cut in (("network-policies", "clients"), ("network-policies-egress", "the gateway")):
        assert f"the NetworkPolicy team denies connections from {cut}" in run().output
        file = Path(__file__).parents[4] / "examples/security" / example / "policies.yaml"
        api.collections[POLICIES] += yaml.safe_load_all(file.read_text())
    assert "denies connections" not in run().output


def test_only_a_sure_refusal_ends_the_wait() -> None:
    message = "the engine's Pod would be refused: no label"
    degraded = {"type": "Degraded", "status": "True", "reason": "AdmissionDenied", "message": message}

    def lines(phase: str, *conditions: Object) -> list[str]:
        service = {"metadata": {"name": "m"}, "status": {"phase": phase, "conditions": list(conditions)}}
        return list(follow(lambda: service, timeout=20, clock=count().__next__, pause=print))

    assert lines("ScaledToZero", degraded, *READY["conditions"]) == [f"warning: {message}"]
    with pytest.raises(OptionError, match="no label"):
        lines("Degraded", degraded)
    for denial in ("a policy denied request", "a webhook denied the request"):
        with pytest.raises(OptionError, match=denial):
            lines("Degraded", degraded | {"reason": "ApplyPrewarmJob", "message": denial})
    full = 'admission webhook "vgpu.hami.io" denied the request: exceeding resource quota'
    with pytest.raises(WaitTimeout):
        lines("Degraded", degraded | {"reason": "QuotaExceeded", "message": full})


RESTRICTED = {"level": "restricted", "runAsUser": 1000}


@pytest.mark.parametrize(
    ("vendor", "fields", "warns"),
    [
        ("amd", {"podSecurity": RESTRICTED}, True),
        ("intel", {"podSecurity": {"runAsUser": 1000}}, True),
        ("amd", {}, False),
        ("nvidia", {"podSecurity": RESTRICTED}, False),
        ("amd", {"podSecurity": RESTRICTED | {"runAsGroup": 992}}, False),
        ("amd", {"podSecurity": RESTRICTED, "accelerator": {"deviceClassName": "gpu.amd.com"}}, False),
        (
            "intel",
            {
                "podSecurity": RESTRICTED,
                "podTemplate": {"spec": {"securityContext": {"supplementalGroups": [992]}}},
            },
            False,
        ),
    ],
)
def test_an_engine_without_root_may_lack_the_group_of_its_gpu(
    vendor: str, fields: Object, warns: bool
) -> None:
    manifest = samples.runtime("own")
    manifest["spec"] |= {"vendor": vendor, **fields}
    engine = image_engine(InferenceRuntime.model_validate(manifest))
    assert bool(list(device_group_notes(engine))) is warns


def test_a_restricted_copy_for_an_amd_gpu_comes_with_the_remedy(api: Store, deploy: Deploy) -> None:
    api.collections[NODES] = [samples.node("amd", resources={"amd.com/gpu": "1"})]
    restrict(api)
    for _ in range(2):
        assert "spec.podSecurity.runAsGroup" in deploy("--accelerator-memory", "48G").output
    runtime(api)["podSecurity"]["runAsGroup"] = 992
    assert "runAsGroup" not in deploy("--accelerator-memory", "48G").output
