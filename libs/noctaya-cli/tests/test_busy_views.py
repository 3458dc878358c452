"""What the commands say of a busy model."""

from dataclasses import replace
from datetime import UTC, datetime

from noctaya_api.gateway_services import ListedClient
from noctaya_cli.local.directory.runs import RunningService
from noctaya_cli.local.report.status import Phase
from noctaya_cli.views.demand import GatewayNumbers
from noctaya_cli.views.explain import Explanation, draw_explanation
from noctaya_cli.views.hint import Target
from noctaya_cli.views.model_list import draw_loaded, rows_of
from noctaya_cli.views.origin import Origin
from noctaya_cli.views.status import Fleet, service_json

from .test_local_status import IDLE, service

BATCH = ListedClient(name="batch", running=2, waiting=23)
BUSY = IDLE.model_copy(update={"pending": 26, "running": 2, "room": 4, "waiting": 23, "clients": (BATCH,)})


def test_the_requests_of_two_gateways_add_up_and_their_room_does_not() -> None:
    both = GatewayNumbers.of(BUSY) + GatewayNumbers.of(BUSY)
    assert (both.running_cell, both.queued, both.held) == ("4/4", 46, 0)
    assert both.line.heaviest == ListedClient(name="batch", running=4, waiting=46)


def test_a_gateway_of_an_earlier_release_still_shows_its_requests() -> None:
    numbers = GatewayNumbers.of(IDLE.model_copy(update={"pending": 5, "held": 2}))
    assert (numbers.running_cell, numbers.queued) == ("3", 2)


def test_explain_names_the_client_that_fills_the_model_and_what_to_do() -> None:
    status = service("chat", Phase.READY, maximum=1)
    published = replace(status, plan=replace(status.plan, origin=Origin.MODELS_FILE), listed=BUSY).published
    view, now = RunningService.model_validate_json(published.model_dump_json()).view, datetime.now(UTC)
    page = " ".join(
        draw_explanation(Explanation(service=view, now=now, target=Target(local=True)), width=500)
    )
    assert "room for 4 requests at once; Noctaya keeps 2 free, so that other clients need not wait" in page
    assert "batch has the most: 2 running, 23 queued" in page
    assert "raise `concurrency` or `maxReplicas`" in page
    assert service_json(view, now).items() >= {"queue": 23, "running": 2, "room": 4, "waiting": 23}.items()


def test_a_run_shows_the_replicas_that_it_wants_and_has_no_room_for() -> None:
    status = replace(service("chat", Phase.READY, maximum=4), listed=BUSY, wanted=3, without_room=2)
    view, now = status.published.view, datetime.now(UTC)
    limit = Explanation(service=view, now=now, target=Target(local=True)).limit
    assert limit is not None
    assert (limit.cause, "`noctaya ps`" in limit.remedy) == ("Pool", True)
    assert view.notes(now) == ["3 replicas wanted, 1 ready; no accelerator or memory is free for more"]
    assert service_json(view, now)["replicas"] == {"ready": 1, "wanted": 3, "max": 4}
    _, row = draw_loaded(rows_of(Fleet(services=(view,))), now=now, width=None)
    assert row.split()[:3] == ["chat", "awake", "1/4"]
