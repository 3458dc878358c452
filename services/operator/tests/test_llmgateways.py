"""Services behind an LLMGateway: their objects, the documents of the gateway, and the ways in and out."""

from __future__ import annotations

import copy
import json

import pytest
from cluster import NAMESPACE, Cluster, running
from noctaya_operator.kinds import LLM_GATEWAYS, LLM_SERVICES, SCALED_OBJECTS
from noctaya_operator.kube.resources import CONFIGMAPS, DEPLOYMENTS, PDBS, PODS, SECRETS, SERVICES
from samples import raw_service
from shared import (
    GATEWAY,
    answers,
    document,
    documents,
    leads_to,
    pods_are_ready,
    raw_gateway,
    scalers,
    shared_gateway,
)

pytestmark = pytest.mark.looptime


async def test_a_new_service_has_no_gateway_of_its_own() -> None:
    async with Cluster() as cluster:
        await shared_gateway(cluster, aliases={"gpt-4o": "chat"})
        await cluster.service()
        await cluster.settle(10)
        assert cluster.names_of(DEPLOYMENTS) == ["chat", "models-llmgateway", "models-llmgateway-scaler"]
        assert leads_to(cluster) == "models"
        assert scalers(cluster) == ["models-llmgateway-scaler"]
        assert cluster.status()["gateway"] == "models"
        assert cluster.status()["endpointURL"] == "http://chat.team.svc/v1"
        assert cluster.condition("Ready") == ("True", "ScaledToZero")
        address = {"spec": {"clusterIP": "10.96.0.7", "clusterIPs": ["10.96.0.7"]}}
        await cluster.user.patch_merge(SERVICES, NAMESPACE, "chat", address)
        await cluster.settle()
        known = document(cluster)
        assert known is not None
        assert known["hosts"] == [
            "chat",
            "chat.team",
            "chat.team.svc",
            "chat.team.svc.cluster.local",
            "10.96.0.7",
        ]
        assert {name: known[name] for name in ("name", "namespace", "aliases", "backendUrl", "maxQueue")} == {
            "name": "chat",
            "namespace": "team",
            "aliases": ["gpt-4o"],
            "backendUrl": "http://chat-backend.team.svc:80",
            "maxQueue": "100",
        }
        status = cluster.the(LLM_GATEWAYS, "models")["status"]
        assert (status["services"], status["readyReplicas"]) == (1, 1)
        assert status["endpointURL"] == "http://models.team.svc/v1"
        assert [(each["type"], each["status"]) for each in status["conditions"]] == [("Ready", "True")]


async def test_a_public_service_comes_only_when_the_gateway_can_serve_it() -> None:
    async with Cluster() as cluster:
        await cluster.user.create(raw_gateway(), field_manager="user")
        await cluster.service()
        await cluster.settle(60)
        assert cluster.found(SERVICES, "chat") is None
        assert cluster.found(SCALED_OBJECTS, "chat") is None
        await pods_are_ready(cluster)
        assert leads_to(cluster) == "models"
        assert scalers(cluster) == ["models-llmgateway-scaler"]


async def test_a_second_pod_that_becomes_ready_while_a_service_joins_is_asked_too() -> None:
    async with Cluster() as cluster:
        await cluster.user.create(raw_gateway(replicas=2), field_manager="user")
        await cluster.service()
        labels = GATEWAY | {"serving.noctaya.io/llmgateway": "models"}
        await cluster.pod({"phase": "Pending"}, name="second", labels=labels)
        await pods_are_ready(cluster, settle=1)
        assert cluster.found(SERVICES, "chat") is None
        answers(cluster, number=2)
        status = running(ready=True, container="gateway") | {"phase": "Running", "podIP": "10.1.0.2"}
        cluster.server.put({**cluster.the(PODS, "second"), "status": status})
        await cluster.settle(10)
        assert leads_to(cluster) == "models"


async def test_pods_that_can_not_be_asked_get_a_minute_for_each_service() -> None:
    async with Cluster() as cluster:
        await shared_gateway(cluster)
        cluster.progress = {}  # nor does whoever stands between say anything of use
        for name in ("chat", "other"):
            await cluster.service(name=name)
            await cluster.settle(40)
            assert cluster.found(SERVICES, name) is None
            await cluster.settle(40)
            assert leads_to(cluster, name) == "models"


async def test_a_pod_that_was_silent_for_a_minute_is_asked_again() -> None:
    async with Cluster() as cluster:
        await shared_gateway(cluster)
        answering, cluster.progress = cluster.progress, {}
        await cluster.service()
        await cluster.settle(180)
        cluster.progress = answering
        await cluster.service(name="other")
        await cluster.settle(10)
        assert leads_to(cluster, "other") == "models"


async def test_nothing_is_written_at_rest_nor_after_a_restart() -> None:
    async with Cluster() as cluster:
        await shared_gateway(cluster)
        await cluster.service()
        await cluster.settle(60)
        cluster.forget_requests()
        await cluster.settle(600)
        assert cluster.writes() == []
        await cluster.restart()
        await cluster.settle(600)
        assert cluster.writes() == []


async def test_a_service_moves_in_and_out_again() -> None:
    async with Cluster() as cluster:
        await cluster.idle_service()
        own = cluster.the(SERVICES, "chat")["spec"]["selector"]
        await cluster.gateway_pod(address="10.0.0.9")
        template = cluster.the_deployment()["spec"]["template"]
        await shared_gateway(cluster)
        # The own gateway serves until the shared one can, and is asked for as long as a Pod of it drains.
        assert leads_to(cluster) == "models"
        assert cluster.found(DEPLOYMENTS, "chat-gateway") is None
        assert scalers(cluster) == ["chat-scaler", "models-llmgateway-scaler"]
        cluster.server.remove(PODS, NAMESPACE, "chat-gateway-x")
        await cluster.settle()
        assert scalers(cluster) == ["models-llmgateway-scaler"]
        assert cluster.found(SERVICES, "chat-scaler") is None

        await cluster.user.delete(LLM_GATEWAYS, NAMESPACE, "models")
        await cluster.settle()
        # It stays until its service has a gateway again.
        assert cluster.found(LLM_GATEWAYS, "models") is not None
        assert leads_to(cluster) == "models"
        assert scalers(cluster) == ["chat-scaler", "models-llmgateway-scaler"]
        status = running(ready=True, container="gateway") | {"phase": "Running", "podIP": "10.0.0.10"}
        labels = {"app.kubernetes.io/managed-by": "noctaya", "serving.noctaya.io/gateway": "chat"}
        await cluster.pod(status, name="chat-gateway-y", labels=labels)
        await cluster.gateways_answer()
        assert cluster.the(SERVICES, "chat")["spec"]["selector"] == own
        leaving = document(cluster)
        assert leaving is not None
        assert leaving["leaving"] is True
        assert cluster.status().get("gateway") is None
        await cluster.settle(200)
        assert scalers(cluster) == ["chat-scaler"]
        assert cluster.found(LLM_GATEWAYS, "models") is None
        assert cluster.the_deployment()["spec"]["template"] == template


async def test_a_service_that_returns_while_its_document_is_removed_waits_for_the_new_one() -> None:
    async def label(team: str) -> None:
        change = {"metadata": {"labels": {"team": team}}}
        await cluster.user.patch_merge(LLM_SERVICES, NAMESPACE, "chat", change)

    async with Cluster() as cluster:
        await shared_gateway(cluster, serviceSelector={"matchLabels": {"team": "a"}})
        await cluster.service()
        await label("a")
        await cluster.until(lambda: leads_to(cluster) == "models")
        await label("b")
        await cluster.settle()
        status = running(ready=True, container="gateway") | {"phase": "Running", "podIP": "10.0.0.10"}
        labels = {"app.kubernetes.io/managed-by": "noctaya", "serving.noctaya.io/gateway": "chat"}
        await cluster.pod(status, name="chat-gateway-y", labels=labels)
        await cluster.gateways_answer()
        assert leads_to(cluster) == "chat"

        cluster.server.faults.delay(5, resource=CONFIGMAPS, verb="update")
        await cluster.until(lambda: scalers(cluster) == ["chat-scaler"])
        await cluster.settle(1)
        await label("a")
        await cluster.until(lambda: document(cluster) is None)
        assert leads_to(cluster) == "chat"
        await cluster.until(lambda: leads_to(cluster) == "models")
        assert document(cluster) is not None


async def test_labels_decide_who_is_served_where() -> None:
    async with Cluster() as cluster:
        await shared_gateway(cluster, serviceSelector={"matchLabels": {"team": "a"}})
        await cluster.service()
        assert cluster.found(DEPLOYMENTS, "chat-gateway") is not None
        assert documents(cluster) == {}
        await cluster.user.patch_merge(
            LLM_SERVICES, NAMESPACE, "chat", {"metadata": {"labels": {"team": "a"}}}
        )
        await cluster.settle(20)
        assert document(cluster) is not None


async def test_documents_go_with_their_services_also_while_no_operator_runs() -> None:
    async with Cluster() as cluster:
        await shared_gateway(cluster)
        await cluster.service()
        await cluster.service(name="other")
        await cluster.user.delete(LLM_SERVICES, NAMESPACE, "other")
        await cluster.settle()
        assert (document(cluster) is not None, document(cluster, "other")) == (True, None)
        await cluster.stop()
        cluster.server.remove(LLM_SERVICES, NAMESPACE, "chat")
        cluster.start()
        await cluster.settle()
        assert document(cluster) is None


async def test_a_lost_document_comes_again() -> None:
    async with Cluster() as cluster:
        await shared_gateway(cluster)
        await cluster.service()
        (shard,) = cluster.names_of(CONFIGMAPS)
        await cluster.user.delete(CONFIGMAPS, NAMESPACE, shard)
        await cluster.settle()
        assert document(cluster) is not None


async def test_of_two_gateways_the_older_has_a_service_and_the_other_says_so() -> None:
    async with Cluster() as cluster:
        await shared_gateway(cluster, "first")
        await cluster.settle(5)
        await shared_gateway(cluster, "second")
        await cluster.service()
        await cluster.settle(10)
        assert document(cluster, gateway="first") is not None
        assert document(cluster, gateway="second") is None
        (ready,) = cluster.the(LLM_GATEWAYS, "second")["status"]["conditions"]
        assert "LLMGateway first, which is older, serves 1 of the services" in ready["message"]
        await cluster.service(name="other")
        await cluster.settle(10)
        (ready,) = cluster.the(LLM_GATEWAYS, "second")["status"]["conditions"]
        assert "LLMGateway first, which is older, serves 2 of the services" in ready["message"]
        nobody = {"serviceSelector": {"matchLabels": {"nobody": "has"}}}
        await cluster.user.patch_merge(LLM_GATEWAYS, NAMESPACE, "first", {"spec": nobody})
        await cluster.settle(10)
        (ready,) = cluster.the(LLM_GATEWAYS, "second")["status"]["conditions"]
        assert "older" not in ready["message"]


async def test_a_taken_name_is_refused_and_nothing_of_others_is_touched() -> None:
    async with Cluster() as cluster:
        await cluster.service(name="models")
        before = cluster.the(SERVICES, "models")["spec"]
        await cluster.user.create(
            raw_gateway(serviceSelector={"matchLabels": {"a": "b"}}), field_manager="user"
        )
        await cluster.settle()
        ready, _ = cluster.the(LLM_GATEWAYS, "models")["status"]["conditions"]
        assert (ready["status"], ready["reason"]) == ("False", "NameConflict")
        assert "Service team/models is controlled by LLMService models" in ready["message"]
        assert cluster.the(SERVICES, "models")["spec"] == before
        assert cluster.found(DEPLOYMENTS, "models-llmgateway") is None


async def test_names_that_lead_nowhere_or_elsewhere_are_told() -> None:
    async with Cluster() as cluster:
        await shared_gateway(cluster, aliases={"gpt-4o": "gone", "small": "chat"})
        await cluster.service()
        await cluster.settle(2)
        await cluster.service(name="other")
        await cluster.settle(10)
        found = cluster.the(LLM_GATEWAYS, "models")["status"]["unreachableNames"]
        assert found["gpt-4o"] == "there is no LLMService gone behind this gateway"
        assert found["org/model"] == "it leads to chat, which is the older service, and not to other"
        assert "small" not in found


async def test_patterns_and_lists_reach_the_documents_despite_invalid_aliases() -> None:
    aliases = {"claude-*": "chat", "fast": ["other", "gone", "chat"], "both": ["chat", "other"]}
    invalid = {"number": 4, "nested": [["chat"]], "twice": ["chat", "chat"], "two\nlines": "chat"}
    async with Cluster() as cluster:
        await shared_gateway(cluster, aliases=aliases | invalid)
        await cluster.service()
        await cluster.service(name="other")
        await cluster.settle(10)
        chat, other = document(cluster), document(cluster, "other")
        assert chat is not None
        assert other is not None
        assert (chat["aliases"], chat["aliasRanks"]) == (["claude-*"], {"both": 0, "fast": 2})
        assert (other.get("aliases"), other["aliasRanks"]) == (None, {"both": 1, "fast": 0})
        status = cluster.the(LLM_GATEWAYS, "models")["status"]
        assert [each["status"] for each in status["conditions"]] == ["True"]
        found = status["unreachableNames"]
        assert found.keys() == {"org/model", "fast", "number", "nested", "twice", "two\\nlines"}
        assert found["fast"] == "there is no LLMService gone behind this gateway; it leads to other, chat"

        await cluster.user.patch_merge(
            LLM_GATEWAYS, NAMESPACE, "models", {"spec": {"aliases": {"fast": None, "both": ["chat"]}}}
        )
        await cluster.settle(10)
        chat = document(cluster)
        assert chat is not None
        assert (chat["aliases"], chat.get("aliasRanks")) == (["both", "claude-*"], None)


async def test_keys_are_mounted_before_a_document_names_them() -> None:
    async with Cluster() as cluster:
        await shared_gateway(cluster)
        reference = {"secretRef": {"name": "keys", "key": "api"}}
        await cluster.service(endpoint={"authentication": reference})
        await cluster.settle(10)
        volumes = cluster.the(DEPLOYMENTS, "models-llmgateway")["spec"]["template"]["spec"]["volumes"]
        (keys,) = (volume for volume in volumes if volume["name"] == "keys")
        assert keys["projected"]["sources"] == [
            {"secret": {"name": "keys", "items": [{"key": "api", "path": "keys/api"}], "optional": True}}
        ]
        # The Pod of the former template has no key: no client is led there.
        assert cluster.found(SERVICES, "chat") is None
        await pods_are_ready(cluster)
        assert leads_to(cluster) == "models"
        known = document(cluster)
        assert known is not None
        assert known["clientApiKeyFile"] == "/var/run/noctaya/keys/keys/api"


async def test_the_first_service_that_inherits_keys_does_not_replace_the_gateways_pods() -> None:
    async with Cluster() as cluster:
        await shared_gateway(cluster, authentication={"secretRef": {"name": "keys", "key": "api"}})
        before = copy.deepcopy(cluster.the(DEPLOYMENTS, "models-llmgateway")["spec"]["template"])
        await cluster.service()
        await cluster.settle(10)
        assert cluster.the(DEPLOYMENTS, "models-llmgateway")["spec"]["template"] == before
        assert leads_to(cluster) == "models"


async def test_a_failure_is_told_for_each_activation_that_goes_on() -> None:
    async with Cluster() as cluster:
        await shared_gateway(cluster)
        await cluster.service()
        await cluster.settle(10)
        await cluster.scale(1)
        await cluster.pod(
            {
                "phase": "Pending",
                "containerStatuses": [
                    {"name": "serving", "ready": False, "state": {"waiting": {"reason": "ErrImagePull"}}}
                ],
            }
        )
        await cluster.settle(90)
        failure = json.loads(documents(cluster)["chat.failure"])
        assert "can't be pulled" in failure["message"]
        assert failure["activations"] == []


@pytest.mark.slow
async def test_many_services_at_once_write_each_shard_a_few_times() -> None:
    async with Cluster() as cluster:
        await shared_gateway(cluster)
        cluster.forget_requests()
        for number in range(100):
            cluster.server.put(raw_service(name=f"model-{number}"))
        await cluster.settle(60)
        assert len([name for name in documents(cluster) if name.endswith(".json")]) == 100
        writes = [request for request in cluster.writes() if request.resource == CONFIGMAPS]
        assert len(writes) <= 16 * 4
        assert cluster.the(LLM_GATEWAYS, "models")["status"]["services"] == 100
        cluster.forget_requests()
        await cluster.settle(60)
        assert cluster.writes() == []


async def test_several_pods_have_a_budget_that_goes_with_them() -> None:
    async with Cluster() as cluster:
        await shared_gateway(cluster, replicas=2)
        assert cluster.found(PDBS, "models-llmgateway") is not None
        assert cluster.found(SECRETS, "models-llmgateway-demand-auth") is not None
        await cluster.user.patch_merge(LLM_GATEWAYS, NAMESPACE, "models", {"spec": {"replicas": 1}})
        await cluster.settle()
        assert cluster.found(PDBS, "models-llmgateway") is None
