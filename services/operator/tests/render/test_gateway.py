"""The gateway's Deployment, budget and files; the aggregate scaler beside several of them."""

from __future__ import annotations

from dataclasses import replace

import pytest
from noctaya_api.names import ANNOTATION_DESCRIPTION
from noctaya_core.gateway_environment import document_settings
from noctaya_operator.kube.objects import Object
from samples import IMAGES, backend, env_of, gateway, objects, plan, pod_of, runtime, service

TLS = {"externalScaler": {"tls": {"serverSecretName": "tls", "authenticationRef": {"name": "mtls"}}}}


def container(deployment: Object) -> Object:
    found: Object = pod_of(deployment)["containers"][0]
    return found


def names_of(entries: list[Object]) -> list[str]:
    return [entry["name"] for entry in entries]


def test_r15_replicas_are_the_operators() -> None:
    assert gateway(plan())["spec"]["replicas"] == 1
    assert gateway(plan(gateways=3))["spec"]["replicas"] == 3


def test_r17_the_bound_reaches_gateway_and_scaler() -> None:
    for given, bound in ((service(), "100"), (service(endpoint={"maxQueue": 7}), "7")):
        found = objects(plan(given, gateways=2))
        assert env_of(container(found["Deployment/chat-gateway"]))["NOCTAYA_MAX_QUEUE"] == bound
        assert env_of(container(found["Deployment/chat-scaler"]))["NOCTAYA_MAX_GATEWAY_DEMAND"] == bound


BY_DEFAULT: Object = {
    "requests": {"cpu": "10m", "memory": "80Mi"},
    "limits": {"cpu": "1", "memory": "1Gi"},
}


@pytest.mark.parametrize(
    ("given", "rendered"),
    [
        (None, BY_DEFAULT),
        ({}, BY_DEFAULT),
        ({"requests": {}}, BY_DEFAULT),
        ({"requests": {"cpu": "0.1"}}, {"requests": {"cpu": "100m"}}),
        ({"limits": {"memory": "1024Ki"}}, {"limits": {"memory": "1Mi"}}),
        (
            {"requests": {"memory": 1024}, "limits": {"cpu": "2"}},
            {"requests": {"memory": "1024"}, "limits": {"cpu": "2"}},
        ),
    ],
)
def test_r18_resources_are_as_asked(given: Object | None, rendered: Object) -> None:
    endpoint = {} if given is None else {"resources": given}
    assert container(gateway(plan(service(endpoint=endpoint)))).get("resources") == rendered


def test_r19_keys_are_mounted_only_when_asked_for() -> None:
    open_to_all = container(gateway(plan()))
    assert "NOCTAYA_CLIENT_API_KEY_FILE" not in env_of(open_to_all)
    assert "client-auth" not in names_of(open_to_all["volumeMounts"])

    secret = {"authentication": {"secretRef": {"name": "keys", "key": "current"}}}
    locked = gateway(plan(service(endpoint=secret)))
    assert env_of(container(locked))["NOCTAYA_CLIENT_API_KEY_FILE"] == "/var/run/noctaya/client-auth/api-key"
    (volume,) = [each for each in pod_of(locked)["volumes"] if each["name"] == "client-auth"]
    items = [{"key": "current", "path": "api-key"}]
    assert volume["secret"] == {"secretName": "keys", "defaultMode": 0o440, "items": items, "optional": True}


def test_gateways_and_scalers_prefer_nodes_without_accelerators() -> None:
    found = objects(plan(gateways=2))
    for name in ("Deployment/chat-gateway", "Deployment/chat-scaler"):
        affinity = pod_of(found[name])["affinity"]
        assert affinity.keys() == {"nodeAffinity"}, "an anti-affinity would cancel it"
        (term,) = affinity["nodeAffinity"]["preferredDuringSchedulingIgnoredDuringExecution"]
        absent = {"key": "karpenter.k8s.aws/instance-gpu-name", "operator": "DoesNotExist"}
        assert absent in term["preference"]["matchExpressions"]


def test_r20_several_gateways_are_spread_and_budgeted() -> None:
    alone, several = objects(plan()), objects(plan(gateways=2))
    assert "topologySpreadConstraints" not in pod_of(alone["Deployment/chat-gateway"])
    assert "PodDisruptionBudget/chat-gateway" not in alone
    spread, weaken = pod_of(several["Deployment/chat-gateway"])["topologySpreadConstraints"]
    assert (spread["topologyKey"], spread["maxSkew"]) == ("kubernetes.io/hostname", 1), "for Karpenter"
    assert (weaken["maxSkew"], weaken["whenUnsatisfiable"]) == (2, "ScheduleAnyway")
    selector = several["Deployment/chat-gateway"]["spec"]["selector"]
    assert (spread["whenUnsatisfiable"], spread["labelSelector"]) == ("ScheduleAnyway", selector)
    assert several["PodDisruptionBudget/chat-gateway"]["spec"] == {
        "minAvailable": 1,
        "unhealthyPodEvictionPolicy": "AlwaysAllow",
        "selector": selector,
    }


def test_r21_one_gateway_answers_keda_itself() -> None:
    found = objects(plan())
    alone = container(found["Deployment/chat-gateway"])
    assert names_of(alone["ports"]) == ["http", "grpc"]
    assert env_of(alone)["NOCTAYA_SCALER_LISTEN_ADDR"] == ":9090"
    assert "NOCTAYA_DEMAND_AGGREGATOR_URL" not in env_of(alone)
    assert "Deployment/chat-scaler" not in found
    scaler = found["Service/chat-scaler"]["spec"]
    assert names_of(scaler["ports"]) == ["grpc"]
    assert scaler["selector"] == found["Deployment/chat-gateway"]["spec"]["selector"]["matchLabels"]


def test_r21_several_gateways_report_to_the_scaler() -> None:
    found = objects(plan(gateways=2))
    one = container(found["Deployment/chat-gateway"])
    assert names_of(one["ports"]) == ["http"]
    assert env_of(one)["NOCTAYA_DEMAND_AGGREGATOR_URL"] == "http://chat-scaler.team.svc:9091/v1/demand"
    assert "NOCTAYA_SCALER_LISTEN_ADDR" not in env_of(one)
    (member,) = [entry for entry in one["env"] if entry["name"] == "NOCTAYA_GATEWAY_ID"]
    assert member["valueFrom"]["fieldRef"]["fieldPath"] == "metadata.uid"
    scaler = found["Service/chat-scaler"]["spec"]
    assert names_of(scaler["ports"]) == ["grpc", "http"]
    assert scaler["selector"] == found["Deployment/chat-scaler"]["spec"]["selector"]["matchLabels"]


def has_tls(deployment: Object) -> bool:
    mounted = "external-scaler-tls" in names_of(pod_of(deployment)["volumes"])
    variables = [name for name in env_of(container(deployment)) if name.startswith("NOCTAYA_SCALER_TLS_")]
    assert len(variables) == 3 * mounted
    return mounted


def test_r22_the_certificate_is_only_where_the_scaler_runs() -> None:
    assert not has_tls(gateway(plan()))
    assert has_tls(gateway(plan(service(scaling=TLS))))
    several = objects(plan(service(scaling=TLS), gateways=2))
    assert not has_tls(several["Deployment/chat-gateway"])
    assert has_tls(several["Deployment/chat-scaler"])


@pytest.mark.parametrize(("gateways", "members"), [(2, 16), (4, 16), (5, 20)])
def test_s1_the_scaler_knows_how_many_members_to_expect(gateways: int, members: int) -> None:
    env = env_of(container(objects(plan(gateways=gateways))["Deployment/chat-scaler"]))
    assert env["NOCTAYA_EXPECTED_GATEWAY_MEMBERS"] == str(gateways)
    assert env["NOCTAYA_MAX_GATEWAY_MEMBERS"] == str(members)


def test_s1_the_scalers_life_does_not_hang_on_its_token() -> None:
    scaler = container(objects(plan(gateways=2))["Deployment/chat-scaler"])
    assert scaler["readinessProbe"]["httpGet"] == {"path": "/readyz", "port": 9091}
    assert scaler["livenessProbe"]["httpGet"] == {"path": "/healthz", "port": 9091}


def test_l2_settings_of_the_endpoint_reach_the_gateway() -> None:
    cold = {"mode": "reject", "heartbeatInterval": "1500ms", "heartbeats": False}
    given = service(scaling={"activationTimeout": "1h"}, endpoint={"maxQueue": 3, "coldStart": cold})
    env = env_of(container(gateway(plan(given))))
    assert env["NOCTAYA_ACTIVATION_TIMEOUT"] == "1h0m0s"
    assert env["NOCTAYA_COLDSTART_MODE"] == "reject"
    assert env["NOCTAYA_HEARTBEAT_INTERVAL"] == "1.5s"
    assert env["NOCTAYA_HEARTBEATS"] == "false"
    assert env["NOCTAYA_SERVICE_NAME"] == "org/model"
    assert "NOCTAYA_HEARTBEATS" not in env_of(container(gateway(plan())))


def test_limits_progress_and_the_access_log_reach_the_gateway_where_they_are_set() -> None:
    limits = {"requestsPerMinute": 60, "concurrentRequests": 4}
    given = service(
        endpoint={
            "coldStart": {"progress": True},
            "authentication": {"secretRef": {"name": "keys", "key": "k"}, "limits": limits},
            "accessLog": "none",
        }
    )
    wanted = {
        "NOCTAYA_PROGRESS": "true",
        "NOCTAYA_ACCESS_LOG": "none",
        "NOCTAYA_KEY_REQUESTS_PER_MINUTE": "60",
        "NOCTAYA_KEY_CONCURRENT_REQUESTS": "4",
    }
    env = env_of(container(gateway(plan(given))))
    assert {name: env[name] for name in wanted} == wanted
    # What is left alone is not written: an upgrade of the operator restarts no gateway for it.
    left_alone = service(
        endpoint={"authentication": {"secretRef": {"name": "keys", "key": "k"}}, "accessLog": "cold"}
    )
    assert not wanted.keys() & env_of(container(gateway(plan(left_alone)))).keys()


def test_cold_listings_name_the_models_as_the_running_engine_does() -> None:
    def names_of(*args: str, **spec: str) -> tuple[str, str | None]:
        on = runtime(container={"args": list(args)}, **spec)
        env = env_of(container(gateway(plan(on=on))))
        return env["NOCTAYA_SERVICE_NAME"], env.get("NOCTAYA_MODEL_IDS")

    assert names_of("{{ .Model.Path }}") == ("org/model", None)
    assert names_of("{{ .Model.Path }}", "--served-model-name={{ .Service.Name }}") == ("chat", None)
    adapters = ("{{ .Model.Path }}", "--lora-modules", "sql=/l/sql", "law=/l/law")
    assert names_of(*adapters) == ("org/model", "sql,law")
    assert names_of("{{ .Model.Path }}", family="custom") == ("chat", None)
    assert names_of("{{ .Model.Path }}", "--served-model-name", "a,b", "$$(POD)") == ("a,b", "$$(POD)")


@pytest.mark.parametrize(
    ("family", "task", "args", "tasks"),
    [
        ("vllm", "generate", [], "generate"),
        ("vllm", "embed", [], "embed,rerank"),
        ("vllm", "rerank", ["--runner", "pooling"], "rerank"),
        ("llamacpp", "embed", ["--embeddings"], "embed"),
        ("llamacpp", "generate", ["--embeddings"], "generate,embed"),
        ("ollama", "generate", [], "generate,embed"),
    ],
)
def test_g21_a_task_reaches_the_gateway_and_restarts_no_engine(
    family: str, task: str, args: list[str], tasks: str
) -> None:
    on, chosen = runtime(family=family), {"argsOverride": args}
    plain = plan(service(runtime=chosen), on=on)
    stated = plan(service(runtime=chosen, model={"task": task}), on=on)
    assert env_of(container(gateway(stated))) == env_of(container(gateway(plain))) | {"NOCTAYA_TASKS": tasks}
    assert "NOCTAYA_TASKS" not in env_of(container(gateway(plain)))
    assert document_settings({"NOCTAYA_TASKS": tasks}) == {"tasks": tasks}
    assert backend(stated) == backend(plain)


def test_stated_names_reach_the_gateway_and_restart_no_engine() -> None:
    on = runtime(family="sglang")
    plain, stated = plan(on=on), plan(service(model={"servedNames": ["base", "sql"]}), on=on)
    env = env_of(container(gateway(stated)))
    assert (env["NOCTAYA_SERVICE_NAME"], env["NOCTAYA_MODEL_IDS"]) == ("base", "sql")
    assert env["NOCTAYA_ADAPTER_SEPARATOR"] == ":"
    assert "NOCTAYA_ADAPTER_SEPARATOR" not in env_of(container(gateway(plain)))
    assert backend(stated) == backend(plain)


def test_browsers_of_the_named_origins_may_call() -> None:
    given = service(endpoint={"cors": {"origins": ["https://app.example.com", "http://localhost:3000"]}})
    env = env_of(container(gateway(plan(given))))
    assert env["NOCTAYA_CORS_ORIGINS"] == "https://app.example.com,http://localhost:3000"


def test_a_stall_timeout_reaches_own_and_shared_gateways_and_0s_changes_nothing() -> None:
    env = env_of(container(gateway(plan(service(endpoint={"stallTimeout": "90s"})))))
    assert env["NOCTAYA_STALL_TIMEOUT"] == document_settings(env)["stallTimeout"] == "1m30s"
    assert gateway(plan(service(endpoint={"stallTimeout": "0s"}))) == gateway(plan(service()))


def test_the_engine_s_key_is_a_file_of_the_gateway() -> None:
    given = service(endpoint={"engineKeyRef": {"name": "engine", "key": "token"}})
    deployment = gateway(plan(given))
    path = env_of(container(deployment))["NOCTAYA_ENGINE_API_KEY_FILE"]
    (mount,) = [each for each in container(deployment)["volumeMounts"] if each["name"] == "engine-auth"]
    (volume,) = [each for each in pod_of(deployment)["volumes"] if each["name"] == "engine-auth"]
    assert path == f"{mount['mountPath']}/{volume['secret']['items'][0]['path']}"
    assert volume["secret"]["secretName"] == "engine"
    assert volume["secret"]["items"][0]["key"] == "token"


def test_paths_of_the_runtime_s_engine_wake_its_models() -> None:
    engine = runtime(wakePaths=["/sdapi/v1/*", "/ask"])
    assert env_of(container(gateway(plan(on=engine))))["NOCTAYA_WAKE_PATHS"] == "/sdapi/v1/*,/ask"
    assert "NOCTAYA_WAKE_PATHS" not in env_of(container(gateway(plan())))


def test_a_runtime_opens_administrative_paths() -> None:
    engine = runtime(allowedAdminPaths=["/sleep", "/slots/*"])
    assert env_of(container(gateway(plan(on=engine))))["NOCTAYA_ALLOWED_ADMIN_PATHS"] == "/sleep,/slots/*"
    assert "NOCTAYA_ALLOWED_ADMIN_PATHS" not in env_of(container(gateway(plan())))


def test_g7_the_gateway_finds_the_single_pods() -> None:
    found = objects(plan())
    env = env_of(container(found["Deployment/chat-gateway"]))
    assert env["NOCTAYA_BACKEND_URL"] == "http://chat-backend.team.svc:80"
    assert env["NOCTAYA_BACKEND_ENDPOINTS"] == "dns://chat-pods.team.svc:8000"
    assert found["Service/chat-pods"]["spec"]["clusterIP"] == "None"


@pytest.mark.parametrize(
    ("scaling", "seconds"),
    [
        ({}, None),
        ({"scaleDownStabilization": "1m"}, "155s"),
        ({"scaleDownStabilization": "1m", "drainTimeout": "20s"}, None),
        ({"drainTimeout": "10m"}, "635s"),
    ],
)
def test_g8_where_keda_is_quicker_than_a_drain_a_new_gateway_keeps_the_model_for_the_old_one(
    scaling: dict[str, str], seconds: str | None
) -> None:
    deployment = gateway(plan(service(scaling=scaling)))
    assert env_of(container(deployment)).get("NOCTAYA_PREDECESSOR_DRAIN") == seconds


@pytest.mark.parametrize(
    ("drain", "told", "grace"), [("2m", "2m0s", 130), ("0s", "0s", 30), ("20.1s", "20.1s", 31)]
)
def test_g8_a_pod_gets_the_time_its_drain_needs(drain: str, told: str, grace: int) -> None:
    deployment = gateway(plan(service(scaling={"drainTimeout": drain})))
    assert env_of(container(deployment))["NOCTAYA_DRAIN_TIMEOUT"] == told
    assert env_of(container(deployment))["NOCTAYA_BACKLOG_TIMEOUT"] == "900s"
    assert pod_of(deployment)["terminationGracePeriodSeconds"] == 900 + grace


def test_g8_a_rollout_is_never_without_a_gateway() -> None:
    rolling = {"maxSurge": "25%", "maxUnavailable": 0}
    assert gateway(plan())["spec"]["strategy"] == {"type": "RollingUpdate", "rollingUpdate": rolling}


def test_g9_a_doomed_activation_is_told_by_a_file() -> None:
    deployment = gateway(plan())
    file = env_of(container(deployment))["NOCTAYA_ACTIVATION_FAILURE_FILE"]
    (mount,) = [each for each in container(deployment)["volumeMounts"] if file.startswith(each["mountPath"])]
    (volume,) = [each for each in pod_of(deployment)["volumes"] if each["name"] == mount["name"]]
    found = {
        f"{mount['mountPath']}/{item['path']}": item["fieldRef"]["fieldPath"]
        for item in volume["downwardAPI"]["items"]
    }
    assert found == {
        file: "metadata.annotations['serving.noctaya.io/activation-failure']",
        env_of(container(deployment))["NOCTAYA_PREWARMING_FILE"]: (
            "metadata.annotations['serving.noctaya.io/prewarming']"
        ),
        env_of(container(deployment))["NOCTAYA_LEAVING_REPLICAS_FILE"]: (
            "metadata.annotations['serving.noctaya.io/leaving-replicas']"
        ),
        env_of(container(deployment))["NOCTAYA_RUNNING_REPLICAS_FILE"]: (
            "metadata.annotations['serving.noctaya.io/running-replicas']"
        ),
        env_of(container(deployment))["NOCTAYA_RUNNING_REPLICAS_FILE"] + "-probe": (
            "metadata.annotations['serving.noctaya.io/probe']"
        ),
    }


def test_t1_traces_say_which_service_they_are_of() -> None:
    given = (
        ("OTEL_EXPORTER_OTLP_ENDPOINT", "http://collector:4318"),
        ("OTEL_RESOURCE_ATTRIBUTES", "env=test"),
    )
    found = objects(plan(gateways=2, tracing=given))
    for name in ("Deployment/chat-gateway", "Deployment/chat-scaler"):
        env = env_of(container(found[name]))
        assert env["OTEL_EXPORTER_OTLP_ENDPOINT"] == "http://collector:4318"
        attributes = "env=test,k8s.namespace.name=team,noctaya.llmservice=chat"
        assert env["OTEL_RESOURCE_ATTRIBUTES"] == attributes


def test_headers_for_the_collector_are_mounted_if_their_secret_is_there() -> None:
    given = (("OTEL_EXPORTER_OTLP_ENDPOINT", "http://collector:4318"),)
    found = objects(plan(gateways=2, tracing=given, traces_headers_secret="collector"))
    for name in ("Deployment/chat-gateway", "Deployment/chat-scaler"):
        file = env_of(container(found[name]))["NOCTAYA_TRACES_HEADERS_FILE"]
        (mount,) = [
            each for each in container(found[name])["volumeMounts"] if file.startswith(each["mountPath"])
        ]
        (volume,) = [each for each in pod_of(found[name])["volumes"] if each["name"] == mount["name"]]
        assert volume["secret"] == {
            "secretName": "collector",
            "defaultMode": 0o440,
            "items": [{"key": "headers", "path": "headers"}, {"key": "ca.crt", "path": "ca.crt"}],
            "optional": True,
        }
        assert mount == {"name": volume["name"], "mountPath": "/var/run/noctaya/traces", "readOnly": True}


def test_without_a_collector_nothing_of_traces_is_rendered() -> None:
    for name, each in objects(plan(gateways=2)).items():
        if name.startswith("Deployment/"):
            assert "OTEL" not in str(each)


def test_the_only_gateway_and_the_only_scaler_leave_a_lost_node_within_seconds() -> None:
    found = objects(plan(gateways=2))
    for name in ("Deployment/chat-gateway", "Deployment/chat-scaler"):
        borne = {each["key"]: each["tolerationSeconds"] for each in pod_of(found[name])["tolerations"]}
        # 55 s until the node counts as lost, 60 s until the next request wakes its model.
        assert borne == {"node.kubernetes.io/unreachable": 0, "node.kubernetes.io/not-ready": 30}


@pytest.mark.parametrize(
    ("family", "release", "own", "expected"),
    [
        ("llamacpp", "0.8.0", None, "1"),
        ("llamacpp", "0.8.0", 3, "3"),
        ("llamacpp", "0.9.0", None, None),
        ("llamacpp", "0.10.0", None, None),
        ("vllm", "0.8.0", None, None),
    ],
)
def test_an_older_gateway_sends_spare_slots_one_request_at_a_time(
    family: str, release: str, own: int | None, expected: str | None
) -> None:
    arguments = ["--kv-unified", "--slot-prompt-similarity", "0.000001", "--max-num-seqs", "8"]
    given = service(runtime={"argsOverride": arguments}, scaling={"concurrency": own})
    given.metadata.annotations[ANNOTATION_DESCRIPTION] = f'{{"engine":"{family}"}}'
    images = replace(IMAGES, gateway=f"example.com/gateway:{release}")
    deployment = gateway(plan(given, on=runtime(family=family), images=images))
    assert env_of(container(deployment)).get("NOCTAYA_CONCURRENCY") == expected
