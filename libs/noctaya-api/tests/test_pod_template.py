"""The merge of Pod templates, and what is refused."""

from copy import deepcopy
from typing import Any

import pytest
from noctaya_api.v1alpha1 import InferenceRuntime, LLMService
from noctaya_core.pod_template.engine import Allow, PodTemplateError, engine_layers
from noctaya_core.pod_template.merge import merge_templates
from noctaya_core.pod_template.shape import REQUIRED
from yaml import safe_load


def merged(*specs: str) -> Any:
    given = [safe_load(f"spec: {{{spec}}}") for spec in specs]
    before = deepcopy(given)
    result = merge_templates(given[0], given[1:])
    assert given == before
    return result["spec"]


def sources(of_service: str, of_runtime: str = "", **options: Any) -> list[str]:
    service = {"model": {"source": {"uri": "hf://a/b"}}, "runtime": {"name": "engine"}}
    runtime = {
        "vendor": "nvidia",
        "container": {"image": "engine", "port": {}},
        "accelerator": {"resourceName": "a.com/gpu"},
    }
    layers = engine_layers(
        LLMService.model_validate(
            {"metadata": {"name": "chat"}, "spec": service | {"podTemplate": safe_load(of_service)}}
        ),
        InferenceRuntime.model_validate(
            {"metadata": {"name": "engine"}, "spec": runtime | {"podTemplate": safe_load(of_runtime)}}
        ),
        **options,
    )
    return [layer.source for layer in layers]


@pytest.mark.parametrize(
    ("field", "first", "second", "expected"),
    [
        ("nodeSelector", "{a: x, b: x, c: x}", "{a: z, b: null}", "{a: z, c: x}"),
        ("nodeSelector", "{a: x}", "{$patch: replace, b: x}", "{b: x}"),
        ("tolerations", "[{key: a}]", "[{key: b}]", "[{key: b}]"),
        (
            "containers",
            "[{name: a}]",
            "[{name: b}, {name: a, tty: true}]",
            "[{name: a, tty: true}, {name: b}]",
        ),
        ("containers", "[{name: a}, {name: b}]", "[{name: a, $patch: delete}]", "[{name: b}]"),
        ("containers", "[{name: a, args: [x]}]", "[{name: a, args: [z]}]", "[{name: a, args: [z]}]"),
        ("volumes", "[{name: a, emptyDir: {}}]", "[{name: a, secret: {}}]", "[{name: a, secret: {}}]"),
        (
            "initContainers",
            "[{name: a, env: [{name: A, value: x}, {name: B, valueFrom: {fieldRef: {}}}]}]",
            "[{name: a, env: [{name: B, valueFrom: {secretKeyRef: {}}}, {name: A, valueFrom: {}}]}]",
            "[{name: a, env: [{name: A, valueFrom: {}}, {name: B, valueFrom: {secretKeyRef: {}}}]}]",
        ),
        (
            "containers",
            "[{name: a, ports: [{containerPort: 1}]}]",
            "[{name: a, ports: [{containerPort: 1, protocol: UDP}, {containerPort: 1, protocol: TCP}]}]",
            "[{name: a, ports: [{containerPort: 1, protocol: TCP}, {containerPort: 1, protocol: UDP}]}]",
        ),
    ],
)
def test_the_second_template_is_merged_over_the_first(
    field: str, first: str, second: str, expected: str
) -> None:
    assert merged("", f"{field}: {first}", f"{field}: {second}") == {field: safe_load(expected)}


def test_the_operators_tolerations_stay_unless_a_template_names_the_same_taint() -> None:
    pod = merged("tolerations: [{key: a}, {key: b}]", "tolerations: [{key: b, tolerationSeconds: 5}]")
    assert pod["tolerations"] == [{"key": "a"}, {"key": "b", "tolerationSeconds": 5}]


def test_no_affinity_of_a_template_leads_a_pod_away_from_its_weights() -> None:
    def affinity(nodes: str, pods: str) -> str:
        terms = f"{{{REQUIRED}: {{nodeSelectorTerms: [{nodes}]}}}}"
        return f"affinity: {{nodeAffinity: {terms}, podAffinity: {{{REQUIRED}: [{pods}]}}}}"

    rendered = affinity("{matchFields: [{key: n}]}", "{topologyKey: host}")
    given = affinity("{matchExpressions: [{key: a}]}, {matchFields: [{key: b}]}", "{topologyKey: zone}")
    both = "{matchFields: [{key: n}], matchExpressions: [{key: a}]}, {matchFields: [{key: n}, {key: b}]}"
    assert merged(rendered, given) == safe_load(affinity(both, "{topologyKey: host}, {topologyKey: zone}"))
    assert merged(rendered, "affinity: null") == safe_load(rendered)


def serving(fields: str) -> str:
    return f"spec: {{containers: [{{name: serving, {fields}}}]}}"


@pytest.mark.parametrize(
    ("template", "expected"),
    [
        ("nodeSelector: {}", "nodeSelector: unknown field; expected metadata or spec"),
        ("metadata: {name: a}", "metadata.name: unknown field"),
        ("metadata: {labels: null}", "metadata.labels: can't be null"),
        ("metadata: {labels: {a: true}}", "labels.a: must be text"),
        ("metadata: {labels: {app.kubernetes.io/name: null}}", "io/name: is set by the operator"),
        ("metadata: {annotations: {serving.noctaya.io/a: a}}", "io/a: is set by the operator"),
        ("spec: {$patch: replace}", "spec: can't be null or replaced"),
        ("spec: {$retainKeys: [a]}", "$retainKeys: the supported directives"),
        ("spec: {restartPolicy: Never}", "restartPolicy: is set by the operator"),
        ("spec: {terminationGracePeriodSeconds: 99}", "99 is less than the 100 seconds"),
        ("spec: {terminationGracePeriodSeconds: 5m}", "must be a whole number"),
        ("spec: {terminationGracePeriodSeconds: null}", "can't be null"),
        ("spec: {volumes: [{name: model-cache}]}", "the volume model-cache is set by the operator"),
        ("spec: {volumes: [{name: a}, {name: a}]}", "volumes[1].name: a is listed twice"),
        ("spec: {volumes: [{$patch: replace}]}", "volumes[0].name: is required"),
        ("spec: {volumes: [{name: [a]}]}", "volumes[0].name: must be text"),
        ("spec: {volumes: [null]}", "volumes[0]: must be an object"),
        ("spec: {volumes: {name: a}}", "volumes: must be a list"),
        ("spec: {containers: [{name: vllm}]}", "new container vllm; the engine's container is serving"),
        ("spec: {initContainers: [{name: wait-for-prewarm, $patch: delete}]}", "can't be deleted"),
        ("spec: " + "{a: " * 30 + "}" * 30, "is nested deeper than 20 levels"),
        (serving("args: []"), "runtime.argsOverride"),
        (serving("ports: [{containerPort: 8000}]"), "the port 8000 is set by the operator"),
        (serving("ports: [{containerPort: 1, name: http}]"), "the port http is set by the operator"),
        (serving("lifecycle: {preStop: null}"), "lifecycle.preStop: is set by the operator"),
        (serving("volumeMounts: [{name: a, mountPath: //cache/}]"), "the operator uses /cache;"),
        (serving("resources: {limits: {a.com/gpu: 2}}"), "use resources.accelerators"),
        (serving("resources: {limits: {$patch: replace}}"), "limits: can't be null or replaced"),
    ],
)
def test_a_refusal_names_the_object_and_the_field(template: str, expected: str) -> None:
    with pytest.raises(PodTemplateError, match=r"^LLMService/chat: spec\.podTemplate\.") as caught:
        sources(template, drain_grace=100)
    assert expected in str(caught.value)


def test_a_service_can_adjust_the_sidecar_and_the_grace_period_of_its_runtime() -> None:
    assert sources(
        "spec: {terminationGracePeriodSeconds: 100, containers: [{name: logs, tty: true}]}",
        "spec: {terminationGracePeriodSeconds: 5, containers: [{name: logs, image: logs}]}",
        drain_grace=100,
    ) == ["InferenceRuntime/engine", "LLMService/chat"]


def test_the_cluster_decides_who_may_have_a_template() -> None:
    template = "spec: {hostPID: true}"
    assert sources("{}", allow=Allow.NONE) == []
    assert sources("", template, allow=Allow.RUNTIMES) == ["InferenceRuntime/engine"]
    with pytest.raises(PodTemplateError, match=r"InferenceRuntime/engine.*allow=runtimes"):
        sources("", template, allow=Allow.NONE)
    for allow in (Allow.NONE, Allow.RUNTIMES):
        with pytest.raises(PodTemplateError, match=r"LLMService/chat.*allow=all"):
            sources(template, allow=allow)
