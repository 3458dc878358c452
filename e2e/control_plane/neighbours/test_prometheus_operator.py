"""Our alerts and dashboards in Prometheus, configured by the real Prometheus Operator.

The tests share a cluster, which is healthy until the last of them.
"""

import itertools
from collections.abc import Iterator
from contextlib import ExitStack
from pathlib import Path

import pytest
from noctaya_api import names
from noctaya_apiserver.noctaya import REPOSITORY
from noctaya_apiserver.world import runtime
from noctaya_helm.helm import Helm
from noctaya_kit import Handler, LocalServer, Object, load_objects, until
from noctaya_monitoring.clients import BODY, PATH
from noctaya_monitoring.download import stalled_download
from noctaya_monitoring.faults import WEIGHTS, WITHIN, fallback_traffic, unreadable_document
from noctaya_monitoring.life import await_data, live
from noctaya_monitoring.prometheus import Prometheus
from noctaya_monitoring.prometheus_operator import configure, prometheus_operator
from noctaya_monitoring.queries import EXAMPLE, queries
from noctaya_monitoring.scrape import publish_operators
from noctaya_parts import ensure
from noctaya_wake import MODELS, PAIRS, Fleet, ServiceProxy, have_programs
from noctaya_wake.fleet import HEALTH, IMAGE
from noctaya_wake.shared_device import Machine, plan_of

pytestmark = pytest.mark.timeout(900)

FOREIGN_IP = "239.255.255.3"
STANDBY_IP = "239.255.255.4"
"""The proxy maps both to loopback, which Endpoints may not name."""
SOURCES = ("example", "chart")
"""Where the operator's ServiceMonitor comes from. Each has a Prometheus of its own."""


class FailingController(Handler):
    """The metrics of another project's controller, which fails all the time and has lost its lease."""

    errors = itertools.count(step=1000)

    def do_GET(self) -> None:
        errors = next(self.errors)
        body = (
            f'controller_runtime_reconcile_errors_total{{controller="nodeclaim"}} {errors}\n'
            f'controller_runtime_reconcile_total{{controller="nodeclaim",result="error"}} {errors}\n'
            'leader_election_master_status{name="karpenter-leader-election"} 0\n'
        ).encode()
        self.send_response(200)
        self.send_header("content-type", "text/plain; version=0.0.4")
        self.send_header("content-length", str(len(body)))
        self.end_headers()
        self.wfile.write(body)


def published(name: str) -> list[Object]:
    objects = load_objects(Path(__file__).with_name("scraped.yaml"), foreign=FOREIGN_IP, standby=STANDBY_IP)
    return [each for each in objects if each["metadata"]["name"] == name]


def our_monitors(source: str, folder: Path) -> list[Object]:
    *others, of_operator = load_objects(EXAMPLE / "servicemonitors.yaml")
    if source == "chart":
        helm = Helm(program=ensure("helm")["helm"], home=folder)
        objects = helm.template(
            REPOSITORY / "charts/operator", {"metrics": {"serviceMonitor": {"enabled": True}}}
        )
        (of_operator,) = (each for each in objects if each["kind"] == "ServiceMonitor")
    return [*others, of_operator]


@pytest.fixture(scope="module")
def fleet(tmp_path_factory: pytest.TempPathFactory) -> Iterator[Fleet]:
    """Healthy models: one serves, one has no metrics, one still loads, and one is kept asleep."""
    have_programs("prometheus", "prometheus-operator", "helm")
    with Fleet(tmp_path_factory.mktemp("fleet")) as fleet:
        fleet.api.apply(runtime("silent", image=IMAGE, family="sglang", health={"readiness": HEALTH}))
        fleet.node.extra["loading"] = {"STUB_STARTUP_DELAY": "1h"}
        fleet.create("serving", PAIRS, scaling={"min": 1})
        fleet.create("silent", runtime={"name": "silent"}, scaling={"min": 1})
        fleet.create("loading", scaling={"min": 1})
        fleet.create("paused")
        asleep = {"metadata": {"annotations": {names.ANNOTATION_KEEP: "asleep"}}}
        fleet.api.merge(fleet.world().path("paused"), asleep)
        fleet.world(PAIRS).await_phase("Ready", "serving", within=WITHIN)
        fleet.world().await_phase("Ready", "silent", within=WITHIN)
        endpoints = f"/api/v1/namespaces/{MODELS}/endpoints/loading-backend"
        until(
            lambda: (fleet.api.find(endpoints) or {}).get("subsets"), within=WITHIN, what="a loading engine"
        )
        yield fleet


@pytest.fixture(scope="module")
def outside() -> dict[str, str]:
    """The URLs of the processes outside the fleet, by the IP in their Endpoints."""
    return {}


@pytest.fixture(scope="module")
def servers(
    fleet: Fleet, outside: dict[str, str], tmp_path_factory: pytest.TempPathFactory
) -> Iterator[dict[str, Prometheus]]:
    *foreign, foreign_monitor = published("karpenter")
    fleet.api.apply_all(foreign)
    in_fleet = publish_operators(fleet)
    with ExitStack() as stack:
        outside[FOREIGN_IP] = stack.enter_context(LocalServer(FailingController)).url
        proxy = stack.enter_context(
            ServiceProxy(lambda host, port: outside.get(host) or in_fleet(host, port))
        )
        running = {}
        with prometheus_operator(fleet.plane, tmp_path_factory.mktemp("prometheus-operator")):
            for source in SOURCES:
                folder = tmp_path_factory.mktemp(source)
                objects = [
                    *our_monitors(source, folder),
                    foreign_monitor,
                    *load_objects(EXAMPLE / "rules.yaml"),
                ]
                made = configure(fleet.plane, source, objects, proxy=proxy.url)
                running[source] = stack.enter_context(Prometheus(folder, jobs=made.jobs, rules=made.rules))
        yield running


@pytest.mark.parametrize("source", SOURCES)
def test_no_alert_fires_beside_a_controller_that_fails(servers: dict[str, Prometheus], source: str) -> None:
    prometheus = servers[source]
    temptations = (
        'rate(controller_runtime_reconcile_errors_total{job="karpenter"}[10m]) > 1',
        'leader_election_master_status{job="karpenter"} == 0',
        'noctaya_gateway_scaler_streams{llmservice="paused"} == 0',
    )
    # An alert whose condition is false can't fire, however long its `for` is. The last is TargetDown's.
    conditions = [*(rule["query"] for rule in prometheus.rules()), "up == 0"]
    assert len(conditions) > 1

    def wrong() -> list[str]:
        absent = [each for each in temptations if not prometheus.values(each)]
        return absent + [each for each in conditions if prometheus.values(each)]

    until(lambda: not wrong(), within=WITHIN, every=1.0, what="no cause for an alert", seen=wrong)
    assert not prometheus.values('max_over_time(ALERTS{alertstate="firing"}[1h])')


def test_only_a_ready_engine_with_metrics_is_scraped(servers: dict[str, Prometheus]) -> None:
    def engines() -> dict[str, float]:
        return servers["example"].values('sum by (llmservice) (up{service=~".+-backend"})')

    until(lambda: engines() == {"llmservice=serving": 1}, within=WITHIN, what="one engine", seen=engines)


def test_every_panel_has_data(
    servers: dict[str, Prometheus], fleet: Fleet, outside: dict[str, str], tmp_path: Path
) -> None:
    unreadable_document(fleet, tmp_path / "services")
    (tmp_path / "standby").mkdir()
    with (
        stalled_download(fleet, tmp_path, service="heavy", size=WEIGHTS),
        fallback_traffic(fleet, tmp_path / "services"),
        Machine(tmp_path / "standby") as machine,  # the fleet's node runs no supervisor
    ):
        machine.device.set_capacity(24000)
        planned = plan_of("any", "vllm", 0.8).standby
        assert planned is not None
        for name in ("coder", "translate"):
            machine.device.set_size(name, 20000, remains=1000)
            machine.add_model(name, "vllm", device=planned.device)  # which reads the device's memory
        machine.add_gateway()
        (gateway,) = machine.gateways
        gateway.ensure_ready()
        outside[STANDBY_IP] = gateway.url
        fleet.api.apply_all(published("residents"))
        for name in ("coder", "translate", "coder"):
            machine.http.post(gateway.url + PATH, json=BODY | {"model": name}).raise_for_status()
        live(fleet, servers["example"])
        for prometheus in servers.values():
            await_data(prometheus, "overview", "service", "standby")
            assert not prometheus.values('{__name__=~"noctaya_.+",exported_namespace!=""}')
            for title, expression in queries("overview"):
                assert "nodeclaim" not in str(prometheus.values(expression)), title
