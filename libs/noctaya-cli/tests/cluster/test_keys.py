"""`noctaya keys` on a cluster, and the merge of a key file into a Secret."""

import json
from base64 import b64decode, b64encode
from collections.abc import Iterator
from pathlib import Path

import pytest
from noctaya_api.names import API_VERSION, LABEL_GATEWAY
from noctaya_cli.cluster.access import connect
from noctaya_cli.cluster.keys import deploy_keys, secret_of
from noctaya_cli.models.file.key_file import keys_in
from noctaya_cli.views.objects import Object
from typer.testing import Result

from ..deploy.store import GATEWAYS, OWN_SERVICES, SECRETS, Store
from ..test_keys import accepted, keys

OWN = {"secretRef": {"name": "own", "key": "clients"}, "limits": {"requestsPerMinute": 5}}


class Namespace(Store):
    config: Path

    def put(self, path: str, kind: str, name: str, spec: Object) -> Object:
        body = {"apiVersion": API_VERSION, "kind": kind, "metadata": {"name": name}, "spec": spec}
        self.answer("POST", path, body)
        body.pop("status", None)
        return body

    def gateway(self) -> Object:
        return self.put(GATEWAYS, "LLMGateway", "all", {})

    def service(self, name: str, **endpoint: object) -> Object:
        spec = {"model": {"source": {"uri": "hf://a/b"}}, "runtime": {"name": "r"}, "endpoint": endpoint}
        return self.put(OWN_SERVICES, "LLMService", name, spec)

    def run(self, *words: str, code: int = 0) -> Result:
        return keys(*words, f"--kubeconfig={self.config}", code=code)

    def stored(self, name: str = "all-keys", key: str = "keys") -> bytes:
        return b64decode(self.objects[f"{SECRETS}/{name}"]["data"][key])

    def deploy(self, content: bytes, *, dry_run: bool = False) -> list[str]:
        return deploy_keys(connect(self.config, None), "models", secret_of("all"), content, dry_run=dry_run)


@pytest.fixture
def space(tmp_path: Path) -> Iterator[Namespace]:
    with Namespace() as server:
        server.collections |= {GATEWAYS: [], OWN_SERVICES: []}
        server.config = server.kubeconfig(tmp_path)
        yield server


def test_the_only_gateway_gets_keys_and_the_exceptions_are_named(space: Namespace) -> None:
    gateway, chat = space.gateway(), space.service("chat")
    space.service("demo", public=True)
    space.service("team", authentication=OWN)
    result = space.run("add", "ann")
    assert gateway["spec"] == {"authentication": {"secretRef": {"name": "all-keys", "key": "keys"}}}
    assert accepted(space.stored(), result.stdout)
    assert result.stdout.strip() not in json.dumps(space.objects)
    for text in ("these keys apply to: chat\n", "open without a key: demo\n", "other keys apply to: team\n"):
        assert text in result.stderr
    inherited, own = (space.run("add", "bob", "--service", name).stdout for name in ("chat", "team"))
    assert accepted(space.stored(), inherited)
    assert accepted(space.stored("own", "clients"), own)
    assert not chat["spec"]["endpoint"]
    assert "public" in space.run("add", "bob", "--service=demo", code=1).stderr


def test_a_service_is_chosen_only_if_it_is_alone(space: Namespace) -> None:
    assert "has no LLMService" in space.run("list", code=1).stderr
    chat = space.service("chat")
    space.run("add", "ann")
    assert chat["spec"]["endpoint"]["authentication"]["secretRef"]["name"] == "chat-keys"
    space.service("embed")
    assert "--service NAME; choose from chat, embed" in space.run("revoke", "ann", code=1).stderr


def test_retained_keys_and_their_limits_stay_in_force(space: Namespace) -> None:
    gateway = space.gateway()
    space.service("chat")["status"] = {"authentication": {**OWN, "inheritedFrom": "all"}}
    space.run("add", "ann")
    assert gateway["spec"]["authentication"] == OWN


def test_other_writers_lose_nothing(space: Namespace) -> None:
    space.gateway()
    space.once_before("PATCH", GATEWAYS, lambda: space.edit(f"{GATEWAYS}/all", {}))
    space.run("add", "ann")
    other = {"data": {"keys": b64encode(b"b name=bob").decode()}}
    space.once_before("PATCH", SECRETS, lambda: space.edit(f"{SECRETS}/all-keys", other))
    space.run("add", "cy")
    assert list(keys_in(space.stored()).by_name) == ["bob", "cy"]


def test_a_failed_addition_leaves_no_key(space: Namespace) -> None:
    space.gateway()
    space.failing.add(f"{GATEWAYS}/all")
    assert not space.run("add", "ann", code=1).stdout
    assert not keys_in(space.stored()).lines


def test_a_refusal_that_quotes_the_secret_is_masked(
    space: Namespace, monkeypatch: pytest.MonkeyPatch
) -> None:
    space.gateway()
    monkeypatch.setattr(space, "conflict", lambda _method, _path, body: f"denied {body['data']['keys']}")
    assert space.run("add", "ann", code=1).stderr == "error: denied ...\n"


def test_a_second_deployment_respects_both_sides(space: Namespace) -> None:
    space.gateway()
    space.deploy("a name=ann\nb name=bob\nc name=cy".encode("utf-16"))
    space.run("add", "dee")
    space.run("revoke", "ann")
    file, withheld = b"a name=ann\nc name=cy rpm=5\ne name=eve", "key ann stays revoked on the cluster"
    changes = ["key eve added", "key cy changed", "key bob revoked", withheld]
    assert space.deploy(file, dry_run=True) == space.deploy(file) == changes
    limits = {line.name: line.rpm for line in keys_in(space.stored()).lines.values()}
    assert limits == {"cy": 5, "dee": None, "eve": None}
    space.writes.clear()
    assert (space.deploy(file), space.writes) == ([withheld], [])
    space.run("revoke", "dee")
    space.deploy(b"z name=noctaya-locked")
    assert space.deploy(b"a name=ann") == [withheld]
    assert not any(accepted(space.stored(), key) for key in "abcez")


def test_a_deployment_keeps_changes_and_revokes_limits(space: Namespace) -> None:
    space.gateway()
    space.service("chat")
    added = space.run("add", "web", "--models=chat")
    assert "warning" not in added.stderr
    web = f"name=web key={added.stdout.strip()} models=chat\n".encode()
    space.deploy(b"sk-1 name=app\n")
    for line in (b"name=app key=sk-1 models=a,b\n", b"name=app key=sk-1 models=a rpm=2\n"):
        assert space.deploy(line) == ["key app changed"]
        assert (space.stored(), space.deploy(line)) == (web + line, [])
    assert space.deploy(b"name=app key=sk-1 model=a\n")[-1] == "key app revoked"
    assert space.stored() == web


def mount(space: Namespace, secret: str, content: bytes) -> None:
    """Run a gateway Pod that reads this Secret, as the gateway's chart does."""
    space.answer("POST", SECRETS, {"metadata": {"name": secret}, "data": {"k": b64encode(content).decode()}})
    volume = {"name": "client-auth", "secret": {"secretName": secret, "items": [{"key": "k"}]}}
    metadata = {"name": "solo-gateway-1", "labels": {LABEL_GATEWAY: "solo"}}
    pod = {"metadata": metadata, "spec": {"volumes": [volume]}, "status": {"phase": "Running"}}
    space.collections["/api/v1/namespaces/models/pods"] = [pod]


def test_a_key_is_revoked_where_it_is_in_force_while_the_secrets_name_is_invalid(space: Namespace) -> None:
    chat = space.service("chat", authentication=OWN)
    key = space.run("add", "ann").stdout
    chat["spec"]["endpoint"] = {"authentication": {"secretRef": {"name": "New Keys", "key": "clients"}}}
    chat["status"] = {"authentication": OWN}
    assert "secretRef.name" in space.run("add", "bob", code=1).stderr
    result = space.run("revoke", "ann")
    assert not accepted(space.stored("own", "clients"), key)
    assert "Secret models/own stay in force" in result.stderr


def test_a_revocation_says_that_a_service_has_yet_to_get_these_keys(space: Namespace) -> None:
    chat = space.service("chat", authentication=OWN)
    space.run("add", "ann")
    pending = {"type": "Protected", "status": "False", "reason": "KeysPending", "message": "Secret old"}
    chat["status"] = {"conditions": [pending | {"lastTransitionTime": "2026-01-01T00:00:00Z"}]}
    assert "may still work for chat: Secret old" in space.run("revoke", "ann").stderr
    assert "may still work for chat: Secret old" in space.run("revoke", "bob", code=1).stderr


@pytest.mark.parametrize("has_it", [True, False])
def test_a_revocation_names_a_pod_that_reads_the_key_elsewhere(space: Namespace, has_it: bool) -> None:
    space.gateway()
    space.run("add", "ann")
    mount(space, "former", space.stored() if has_it else b"sk-other-0123456789abcdef name=ann")
    said = space.run("revoke", "ann").stderr
    assert ("still works: Pod solo-gateway-1 reads entry k of Secret former" in said) == has_it


def test_a_gateway_with_its_own_chart_is_said_to_keep_its_keys(space: Namespace) -> None:
    mount(space, "solo", b"sk-solo-0123456789abcdef name=ann")
    assert "still accepts the keys in entry k of Secret solo" in space.run("revoke", "ann", code=1).stderr
