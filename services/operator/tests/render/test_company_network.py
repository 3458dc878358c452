"""Engines under NetworkPolicies, on IPv6 and with a private CA, and what an upgrade does to them."""

import json
import shlex
import ssl
import subprocess
from copy import deepcopy
from pathlib import Path

import pytest
import trustme
import yaml
from noctaya_api import names
from noctaya_api.v1alpha1 import InferenceRuntime, LLMService
from noctaya_operator.cluster.drift import with_pod_hash
from noctaya_operator.defaults import PodTemplates, parse_chart_template
from noctaya_operator.intent.adoption import keep_running_template
from noctaya_operator.kube.objects import Object
from noctaya_operator.plan.service import ServicePlan, plan_service
from noctaya_operator.settings import OperatorSettings
from samples import OCI, backend, env_of, objects, plan, pod_of, runtime, service

WITH_SECRET = service(model={"source": {"secretRef": {"name": "hub"}}})
VLLM = {"image": "mirror.example.com/vllm/vllm-openai:v0.35.0"}


def in_each_family(given: LLMService, on: InferenceRuntime) -> list[ServicePlan]:
    environments = ({"KUBERNETES_SERVICE_HOST": host} for host in ("10.96.0.1", "fd00::1"))
    return [
        plan_service(given, runtimes=[on], defaults=OperatorSettings().defaults(each))
        for each in environments
    ]


def assert_waits_for_zero(former: Object, planned: ServicePlan) -> None:
    desired, live = backend(planned), with_pod_hash(deepcopy(former))
    assert keep_running_template(desired, live, planned) == former
    assert keep_running_template(desired, with_pod_hash(desired), planned) == desired
    live["spec"]["replicas"] = 0
    assert keep_running_template(desired, live, planned) == desired


@pytest.mark.parametrize("strategy", ["PerReplica", "NodeLocalPVC"])
def test_the_example_policies_open_a_replica_only_for_its_download(strategy: str) -> None:
    labels = backend(plan(service(cache={"strategy": strategy})))["spec"]["template"]["metadata"]["labels"]
    files = (Path(__file__).parents[4] / "examples/security").glob("network-policies*/policies.yaml")
    policies = [each["spec"] for file in files for each in yaml.safe_load_all(file.read_text())]
    by_labels = [each for each in policies if set(each["podSelector"]) == {"matchLabels"}]
    own = [each for each in by_labels if each["podSelector"]["matchLabels"].items() <= labels.items()]
    assert any(each.get("egress") == [{}] for each in own) is (strategy == "PerReplica")
    assert (str(names.REPLICA_DOWNLOAD_PORT) in str(own)) is (strategy == "PerReplica")


@pytest.mark.parametrize(
    ("family", "command", "args", "expected"),
    [
        ("llamacpp", "", "--host 0.0.0.0", "--host ::"),
        ("llamacpp", "", "", "--host ::"),
        ("llamacpp", "", "--host=0.0.0.0,::", None),
        ("tei", "", "--hostname=0.0.0.0", "--hostname=::"),
        ("vllm", "vllm serve", "m", "m --host ::"),
        ("vllm", "sh -c", "'vllm serve m --host 0.0.0.0'", "'vllm serve m --host ::'"),
        ("vllm", "sh -c", "'vllm serve m'", None),
        ("vllm", "/start", "m", None),
        ("vllm", "", "--host 127.0.0.1", None),
        ("vllm", "", "--config file", None),
        ("ollama", "", "serve", None),
        ("custom", "", "--host 0.0.0.0", None),
    ],
)
def test_an_engine_listens_in_the_clusters_family(
    family: str, command: str, args: str, expected: str | None
) -> None:
    on = runtime(family=family, container={"command": command.split(), "args": shlex.split(args)})
    ipv4, ipv6 = in_each_family(service(), on)
    assert shlex.join(ipv4.serving.args) == args
    assert shlex.join(ipv6.serving.args) == (expected or args)
    assert_waits_for_zero(backend(ipv4), ipv6)


def test_the_supervisor_follows_sglang_to_ipv6() -> None:
    command = shlex.split("python3 -m sglang.launch_server --host 0.0.0.0 --mem-fraction-static 0.8")
    on = runtime(
        family="sglang",
        container={"command": command, "args": []},
        accelerator={"sharing": {"timeSliced": True}},
    )
    ipv4, ipv6 = in_each_family(service(scaling={"standby": "1h"}, resources={"memory": "32Gi"}), on)
    assert [each.serving.standby and each.serving.standby.host for each in (ipv4, ipv6)] == [
        "127.0.0.1",
        "::1",
    ]
    assert_waits_for_zero(backend(ipv4), ipv6)


@pytest.mark.parametrize("has_ca", [True, False])
def test_an_engine_trusts_the_secrets_ca_beside_its_images(tmp_path: Path, has_ca: bool) -> None:
    pod = pod_of(backend(plan(WITH_SECRET, on=runtime(family="vllm", container=VLLM))))
    pod = yaml.safe_load(yaml.safe_dump(pod, width=10_000).replace("/var/run/noctaya", str(tmp_path)))
    (step,) = pod["initContainers"]
    assert step["resources"]["requests"] == step["resources"]["limits"]
    for mount in step["volumeMounts"]:
        Path(mount["mountPath"]).mkdir()
    of_image = tmp_path / "image.crt"
    of_image.write_bytes(trustme.CA(organization_name="of-image").cert_pem.bytes().strip())
    if has_ca:
        trustme.CA(organization_name="of-secret").cert_pem.write_to_path(tmp_path / "model-secret/ca.crt")
    subprocess.run(step["command"], env={"SSL_CERT_FILE": str(of_image)}, check=True)
    for variable in ("SSL_CERT_FILE", "REQUESTS_CA_BUNDLE"):
        trusted = str(
            ssl.create_default_context(cafile=env_of(pod["containers"][0])[variable]).get_ca_certs()
        )
        assert ("of-image" in trusted, "of-secret" in trusted) == (True, has_ca)


@pytest.mark.parametrize("container", [{}, {**VLLM, "env": [{"name": "SSL_CERT_DIR", "value": "/own"}]}])
def test_an_unknown_image_and_a_runtime_with_its_own_cas_get_no_bundle(container: Object) -> None:
    assert "hub-trust" not in str(backend(plan(WITH_SECRET, on=runtime(family="vllm", container=container))))


def test_the_bundle_waits_until_no_replica_runs() -> None:
    former, planned = (plan(WITH_SECRET, on=runtime(lifecycle={"shell": shell})) for shell in (False, True))
    assert backend(former) != backend(planned)
    assert_waits_for_zero(backend(former), planned)


def test_llamacpp_on_a_gpu_logs_its_devices_from_its_next_start() -> None:
    assert "VERBOSITY" not in str(backend(plan(on=runtime(family="llamacpp", vendor="cpu"))))
    planned = plan(on=runtime(family="llamacpp"))
    former = deepcopy(backend(planned))
    pod_of(former)["containers"][0]["env"].remove({"name": "LLAMA_ARG_LOG_VERBOSITY", "value": "4"})
    assert_waits_for_zero(former, planned)


PROXY = {"name": "HTTPS_PROXY", "value": "http://proxy:3128"}
MIRROR = "http://mirror:8081/repository/ms"
CLIENTS = (names.CONTAINER_FETCH_OCI_MANIFEST, names.CONTAINER_PULL_OCI_MODEL)
FROM_REGISTRY: Object = {"source": {"uri": OCI, "secretRef": {"name": "login"}}}
PER_REPLICA: Object = {"strategy": "PerReplica"}


def steps_of(obj: Object) -> dict[str, Object]:
    return {step["name"]: step for step in pod_of(obj)["initContainers"]}


def of_chart(agent: Object, **pod: object) -> PodTemplates:
    template = {"spec": {"containers": [{"name": "prewarm", **agent}], **pod}}
    return PodTemplates(prewarm=parse_chart_template(json.dumps(template), "prewarm"))


@pytest.mark.parametrize("place", ["runtime", "template", "chart"])
def test_the_registrys_clients_get_the_proxy_and_no_token(place: str) -> None:
    env = [PROXY, {"name": "HF_TOKEN", "value": "secret"}]
    options: Object = {
        "runtime": {"on": runtime(container={"env": env})},
        "template": {"on": runtime(podTemplate={"spec": {"containers": [{"name": "serving", "env": env}]}})},
        "chart": {"pod_templates": of_chart({"env": env})},
    }
    job = objects(plan(service(model=FROM_REGISTRY), **options[place]))["Job/chat-prewarm"]
    planned = plan(service(model=FROM_REGISTRY, cache=PER_REPLICA), **options[place])
    former = deepcopy(backend(planned))
    for name in CLIENTS:
        assert [entry for entry in steps_of(job)[name]["env"] if entry in env] == [PROXY]
        client = steps_of(former)[name]
        client["env"] = [entry for entry in client["env"] if "PROXY" not in entry["name"].upper()]
    assert_waits_for_zero(former, planned)


def test_the_registrys_clients_get_the_charts_ca_and_keep_their_own_proxy() -> None:
    mounts = [{"name": name, "mountPath": f"/{name}"} for name in ("company", "other")]
    templates = of_chart(
        {"env": [PROXY, {"name": "SSL_CERT_FILE", "value": "/company/ca.crt"}], "volumeMounts": mounts},
        volumes=[{"name": mount["name"], "configMap": {"name": "files"}} for mount in mounts],
        initContainers=[{"name": CLIENTS[1], "env": [PROXY | {"value": "http://own"}]}],
    )
    steps = steps_of(objects(plan(service(model=FROM_REGISTRY), pod_templates=templates))["Job/chat-prewarm"])
    check, pull = (steps[name] for name in CLIENTS)
    assert env_of(check)["SSL_CERT_FILE"] == "/company/ca.crt"
    assert env_of(pull)["SSL_CERT_DIR"] == "/etc/ssl/certs:/company"
    assert env_of(pull)["HTTPS_PROXY"] == "http://own"
    for step in (check, pull):
        assert [mount for mount in step["volumeMounts"] if mount in mounts] == mounts[:1]


def clients_with(templates: PodTemplates, **source: str) -> list[Object]:
    given = service(model={"source": {"uri": OCI} | source})
    steps = steps_of(objects(plan(given, pod_templates=templates))["Job/chat-prewarm"])
    return [steps[name] for name in CLIENTS]


@pytest.mark.parametrize(
    ("url", "is_direct"),
    [
        ("https://registry:5000", True),
        ("https://registry.models.svc", True),
        ("https://registry.models.svc.cluster.local:5000", True),
        ("https://harbor.company.internal", True),
        ("https://10.96.0.20:5000", True),
        ("http://registry.example.com", True),
        ("https://registry.example.com", False),
        ("https://registry.local.example.com", False),
    ],
)
def test_a_local_registry_is_reached_without_the_proxy(url: str, is_direct: bool) -> None:
    scheme, host = url.split("://")
    source = {"uri": f"oci://{host}/chat@sha256:{'0' * 64}"}
    if scheme == "http":
        source["endpoint"] = url
    env = [PROXY, {"name": "SSL_CERT_DIR", "value": "/company"}]
    templates = of_chart({"env": env, "envFrom": [{"configMapRef": {"name": "proxy"}}]})
    for client in clients_with(templates, **source):
        assert (PROXY not in client["env"]) == is_direct
        assert ("envFrom" not in client) == is_direct
        assert "/company" in env_of(client)["SSL_CERT_DIR"]


def test_the_registrys_clients_get_no_whole_secret() -> None:
    settings = {"configMapRef": {"name": "proxy"}}
    for client in clients_with(of_chart({"envFrom": [settings, {"secretRef": {"name": "hub-tokens"}}]})):
        assert client["envFrom"] == [settings]


def test_oras_keeps_the_public_cas_beside_the_agents_folder() -> None:
    _, pull = clients_with(of_chart({"env": [{"name": "SSL_CERT_DIR", "value": "/company"}]}))
    assert env_of(pull)["SSL_CERT_DIR"] == "/etc/ssl/certs:/company"


def test_a_clients_own_proxy_wins_in_either_spelling() -> None:
    own = {"name": CLIENTS[1], "env": [{"name": "https_proxy", "value": "http://own"}]}
    _, pull = clients_with(of_chart({"env": [PROXY]}, initContainers=[own]))
    assert "HTTPS_PROXY" not in env_of(pull)


def test_an_engine_gets_the_whole_url_of_a_modelscope_mirror_from_its_next_start() -> None:
    planned = plan(service(model={"source": {"uri": "modelscope://org/name", "endpoint": MIRROR}}))
    former = deepcopy(backend(planned))
    env = pod_of(former)["containers"][0]["env"]
    env.remove({"name": "MODELSCOPE_ENDPOINT", "value": MIRROR})
    domain = env.index({"name": "MODELSCOPE_DOMAIN", "value": "mirror:8081/repository/ms"})
    env[domain]["value"] = "mirror:8081"
    assert_waits_for_zero(former, planned)


def test_downloads_inherit_the_runtimes_modelscope_mirror() -> None:
    mirror = {"name": "MODELSCOPE_ENDPOINT", "value": MIRROR}
    given = service(model={"source": {"uri": "modelscope://org/name"}}, cache=PER_REPLICA)
    planned = plan(given, on=runtime(container={"env": [mirror]}))
    assert mirror in pod_of(objects(planned)["Job/chat-prewarm"])["containers"][0]["env"]
    former = deepcopy(backend(planned))
    steps_of(former)["prewarm"]["env"].remove(mirror)
    assert_waits_for_zero(former, planned)


@pytest.mark.parametrize("variable", ["HTTPS_PROXY", "MODELSCOPE_ENDPOINT"])
def test_a_variable_that_the_user_adds_does_not_wait(variable: str) -> None:
    given = service(model=FROM_REGISTRY, cache=PER_REPLICA)
    planned = plan(given, on=runtime(container={"env": [{"name": variable, "value": MIRROR}]}))
    live = with_pod_hash(backend(plan(given, on=runtime(container={"env": []}))))
    assert keep_running_template(backend(planned), live, planned) == backend(planned)


def test_the_step_that_joins_the_cas_sees_no_card_from_the_next_start() -> None:
    planned = plan(WITH_SECRET, on=runtime(lifecycle={"shell": True}))
    former = deepcopy(backend(planned))
    assert steps_of(former)["hub-trust"].pop("env") == [{"name": "NVIDIA_VISIBLE_DEVICES", "value": "void"}]
    assert_waits_for_zero(former, planned)


def test_a_replicas_claims_are_labelled_from_its_next_start() -> None:
    planned = plan(service(model=FROM_REGISTRY, cache=PER_REPLICA | {"storageClassName": "fast"}))
    former = deepcopy(backend(planned))
    claims = [each["ephemeral"] for each in pod_of(former)["volumes"] if "ephemeral" in each]
    labels = [claim["volumeClaimTemplate"].pop("metadata")["labels"] for claim in claims]
    assert [each[names.LABEL_REPLICA_CACHE] for each in labels] == ["chat", "chat"]
    assert_waits_for_zero(former, planned)


def test_an_engine_whose_template_named_the_mirror_already_keeps_running() -> None:
    mirror = {"name": "MODELSCOPE_ENDPOINT", "value": "http://mirror"}
    source = {"uri": "modelscope://org/name", "endpoint": mirror["value"]}
    on = runtime(podTemplate={"spec": {"containers": [{"name": "serving", "env": [mirror]}]}})
    planned = plan(service(model={"source": source}), on=on)
    former = deepcopy(backend(planned))
    env = pod_of(former)["containers"][0]["env"]
    env.remove(mirror)
    env.append(mirror)
    assert_waits_for_zero(former, planned)
