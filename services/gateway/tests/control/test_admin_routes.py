"""Which requests count as administrative, in which spellings."""

from __future__ import annotations

import re
from pathlib import Path

import pytest
from noctaya_gateway.client.request import NOTABLE, Header, Request
from noctaya_gateway.errors import AdminRoute
from noctaya_gateway.keys.admin_routes import ROUTES, WRITES, AdminRoutes
from noctaya_gateway.services.inference import APIS

# As the engines' sources spell them, so that the patterns are tested against the real names.
ENGINES = """
/sleep /wake_up /release_kv_cache_memory /reset_prefix_cache /reset_mm_cache /reset_encoder_cache /pause
/resume /abort_requests /inference/v1/abort_requests /collective_rpc /server_info /kv_event_sources
/init_weight_transfer_engine /shutdown_weight_transfer_engine /start_weight_update /start_draft_weight_update
/update_weights /finish_weight_update /update_weight_version /weight_checker /scale_elastic_ep
/checkpoint/prepare /checkpoint/restore /v1/fault_tolerance/apply /start_profile /stop_profile
/v1/load_lora_adapter /v1/unload_lora_adapter /adapters /adapters/sql
/get_server_info /set_internal_state /dumper/configure /flush_cache /add_external_corpus
/remove_external_corpus /list_external_corpora /hicache/storage-backend /hicache/storage-backend/clear
/unified-cache/external-linker /set_trace_level /freeze_gc /start_expert_distribution_record
/dump_expert_distribution_record /update_weights_from_disk /update_weights_from_tensor_checker
/init_weights_send_group_for_remote_instance /send_weights_to_remote_instance
/remote_instance_transfer_engine_info /init_weights_update_group /destroy_weights_update_group
/begin_weight_update /plugin_weight_update /get_weights_by_name /get_weights_checksum /weights_checker
/release_memory_occupation /resume_memory_occupation /slow_down /pd_role_switch /configure_logging
/load_lora_adapter_from_tensors /abort_request /pause_generation /continue_generation /v1/set_lora
/v1/merge_lora_weights /v1/unmerge_lora_weights
/slots /slots/0 /models/load /models/unload /tools /cors-proxy
/api/pull /api/push /api/create /api/copy /api/delete /api/blobs/sha256:ab /api/me /api/signout
/api/user/keys/abc /api/experimental/web_fetch
"""
FOR_CLIENTS = """
/ /health /version /tokenizer_info /model_info /get_model_info /api/show /api/ps /api/tags /api/version /info
/v1/responses/resp_1/cancel /v1/models/org%2FOne:7b /open_session /sdapi/v1/txt2img /v1/tools/call /sleepy
/v1/chat/completions?next=/sleep /v1/messages?beta=true /v1/files/a;b /v1/x/../delete
"""


def refuses(method: str, target: str, *headers: Header, allowed: tuple[str, ...] = ()) -> bool:
    request = Request(method.encode(), target.encode(), [(b"Host", b"gateway"), *headers], NOTABLE)
    routes = AdminRoutes(allowed)
    try:
        routes.check(request, ("org/tools",))
    except AdminRoute:
        assert not routes.cleared
        return True
    return False


def spellings(path: str) -> list[str]:
    head, _, last = path.rpartition("/")
    return [
        *(path + end for end in ("", "/", "//", "/.", "?a=b", "?", "#x", "#/x", ";x=1", "/x/..", "%2F")),
        *(path + end for end in ("%0A", "%00x", "%20", "%3Fx", "%23x")),
        *(start + path for start in ("/", "/.", "/root/path", "/v1/chat/completions/../../..")),
        *(start + path for start in ("http://engine", "HTTPS://engine:1", "/noctaya/no-wake")),
        *(f"{head}/{form % ord(last[0])}{last[1:]}" for form in ("%%%02x", "%%%02X", "%%25%02x", "%%u%04x")),
        *(f"{head or '/x'}{slash}{last}" for slash in ("//", "%2f", "\\", "/./", "/x/../", "/%2e/", ";x/")),
        path.upper(),
    ]


@pytest.mark.parametrize("method", ["GET", "POST"])
def test_every_route_is_refused_in_every_spelling(method: str) -> None:
    targets = [target for path in ENGINES.split() for target in spellings(path)]
    assert [target for target in targets if not refuses(method, target)] == []


def test_inference_and_what_clients_ask_beside_it_passes() -> None:
    targets = [*FOR_CLIENTS.split(), *(path.replace("*", "m") for api in APIS.values() for path in api)]
    assert [target for target in targets if refuses("POST", target) or refuses("GET", target)] == []


@pytest.mark.parametrize("path", ["/props", "/lora-adapters", "/models", "/v1/models/org/tools"])
def test_some_routes_may_only_be_read(path: str) -> None:
    routes = AdminRoutes()
    routes.check(Request(b"GET", path.encode(), [], NOTABLE), ("org/tools",))
    assert not routes.cleared, "or a POST would pass after a GET"
    assert all(refuses(method, target) for method in ("POST", "DELETE") for target in spellings(path))
    assert refuses("GET", path, (b"X-HTTP-Method-Override", b"POST"))
    assert refuses("GET", path + "?%5Fmethod=POST")


def test_no_request_can_hide_in_the_body_of_one_that_llama_server_rejects() -> None:
    assert refuses("PURGE", "/completion")
    assert refuses("POST", "/completion", (b"X", b"a" * 8200))
    assert refuses("POST", "/completion", *[(b"X", b"a")] * 99)
    assert not refuses("POST", "/completion", *[(b"X", b"a" * 7000)] * 5)


def test_allowed_paths_open_only_themselves() -> None:
    allowed = ("/v1/*_lora_adapter", "/slots/*")
    for target in ("/v1/load_lora_adapter", "/v1/unload_lora_adapter?x", "/slots/0?action=save"):
        assert not refuses("POST", target, allowed=allowed)
    for target in ("/sleep", "/slots", "/slots/../sleep", "/slots/%2e%2e/sleep", "/v1/sleep#_lora_adapter"):
        assert refuses("POST", target, allowed=allowed)
    assert not refuses("POST", "/slots/../sleep", allowed=("/*",))


def test_the_cache_and_the_work_on_one_path_are_bounded() -> None:
    routes = AdminRoutes()
    for target in (*(b"/v1/x?%d" % number for number in range(3000)), b"/v1/x?" + b"a" * 300):
        routes.check(Request(b"POST", target, [], NOTABLE))
    assert 0 < len(routes.cleared) <= 1024
    assert max(map(len, routes.cleared)) < 300
    assert refuses("POST", "/a" * 20_000)


def test_each_route_is_documented() -> None:
    page = (Path(__file__).parents[4] / "docs" / "reference" / "security.md").read_text(encoding="utf-8")
    documented = set(re.findall(r"`(/[^`]*)`", page))
    assert {*WRITES, *(route for routes in ROUTES.values() for route in routes)} - documented == set()


def test_a_long_ambiguous_path_is_refused_without_a_search() -> None:
    assert not refuses("POST", "/api" * 32 + ";")
    assert not refuses("POST", "/api" * 500)
    assert refuses("POST", "/api" * 33 + ";")
