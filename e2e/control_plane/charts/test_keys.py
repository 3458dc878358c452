"""A standalone gateway keeps asking for API keys through every upgrade, until its owner removes them."""

from __future__ import annotations

from collections.abc import Iterator
from pathlib import Path

import pytest
from noctaya_api import names
from noctaya_charts.generated import CHARTS
from noctaya_helm.helm import Helm, HelmFault, Object
from noctaya_helm.released import upgrade_cases
from noctaya_kit import ApiClient

CHART = CHARTS / "gateway"
OPEN: Object = {"backend": {"name": "vllm", "selector": {"app": "vllm"}}}
KEYED: Object = {**OPEN, "authentication": {"secretName": "clients", "secretKey": "keys"}}


class Release:
    """The release `keyed` in the default namespace."""

    def __init__(self, cluster: Helm, api: ApiClient) -> None:
        self._cluster, self._api = cluster, api

    def apply(self, chart: Path, *flags: str, values: Object | None = None) -> None:
        self._cluster.run("upgrade", "--install", "keyed", chart, *flags, values=values)

    def keys(self) -> tuple[str, str] | None:
        """The Secret, and its key, behind the file that the gateway reads its API keys from."""
        deployment = self._api.get("/apis/apps/v1/namespaces/default/deployments/keyed-gateway")
        pod = deployment["spec"]["template"]["spec"]
        (container,) = pod["containers"]
        env = {entry["name"]: entry.get("value") for entry in container["env"]}
        if not env.get(names.ENV_CLIENT_API_KEY_FILE):
            return None
        folder, _, file = env[names.ENV_CLIENT_API_KEY_FILE].rpartition("/")
        (mount,) = (mount for mount in container["volumeMounts"] if mount["mountPath"] == folder)
        (secret,) = (volume["secret"] for volume in pod["volumes"] if volume["name"] == mount["name"])
        (key,) = (item["key"] for item in secret["items"] if item["path"] == file)
        return secret["secretName"], key


@pytest.fixture
def release(cluster: Helm, api: ApiClient) -> Iterator[Release]:
    yield Release(cluster, api)
    cluster.run("uninstall", "keyed", "--ignore-not-found")


@pytest.mark.parametrize("former", upgrade_cases("gateway"))
@pytest.mark.parametrize("how", ["--reuse-values", "--reset-then-reuse-values", "no values", "same values"])
def test_keys_outlast_an_upgrade_from_each_release(release: Release, former: Path, how: str) -> None:
    release.apply(former, values=KEYED)
    flags = [how] if how.startswith("--") else []
    release.apply(CHART, *flags, values=KEYED if how == "same values" else None)
    assert release.keys() == ("clients", "keys")


@pytest.mark.parametrize("former", [*upgrade_cases("gateway"), pytest.param(CHART, id="today")])
def test_an_upgrade_that_forgets_the_keys_is_refused_until_that_is_confirmed(
    release: Release, former: Path
) -> None:
    release.apply(former, values=KEYED)
    with pytest.raises(HelmFault, match=r"secretName=clients, or .* authentication\.removeKeys=true"):
        release.apply(CHART, values=OPEN)
    assert release.keys() == ("clients", "keys")
    release.apply(CHART, "--set=authentication.removeKeys=true", values=OPEN)
    assert release.keys() is None
    release.apply(CHART, values=OPEN)


@pytest.mark.parametrize(
    ("mistake", "named"),
    [
        ({"authentification": {"secretName": "clients"}}, "authentification"),
        ({"authentication": {"secretname": "clients"}}, "secretname"),
        ({"authentication": {"secretRef": {"name": "clients"}}}, "secretRef"),
        ({"authentication": {"limits": {"secretName": "clients"}}}, "secretName"),
        ({"authentication": "clients"}, "authentication"),
        ({"gateway": {"authentication": {"secretName": "clients"}}}, "authentication"),
    ],
)
def test_a_typo_in_the_values_of_the_keys_is_refused(helm: Helm, mistake: Object, named: str) -> None:
    with pytest.raises(HelmFault, match=rf"(?s)schema.*{named}"):
        helm.template(CHART, {**OPEN, **mistake})
