from pathlib import Path

import pytest
from noctaya_api import names
from noctaya_api.v1alpha1 import LLMService
from pydantic import ValidationError


def test_derived_names_and_labels_are_those_of_the_contract() -> None:
    assert names.API_VERSION == "serving.noctaya.io/v1alpha1"
    assert names.LABEL_LLMSERVICE == "serving.noctaya.io/llmservice"
    assert names.ANNOTATION_CREATE_ONCE_HASH == "serving.noctaya.io/create-once-hash"
    assert names.backend_service_name("chat") == "chat-backend"
    assert names.gateway_name("chat") == "chat-gateway"
    assert names.scaler_name("chat") == "chat-scaler"
    assert names.cache_claim_name("chat") == "chat-cache"
    assert names.prewarm_job_name("chat") == "chat-prewarm"
    assert names.demand_auth_secret_name("chat") == "chat-demand-auth"
    assert names.endpoint_url("chat", "team") == "http://chat.team.svc/v1"


def test_o1_the_longest_service_name_leaves_room_for_every_derived_service() -> None:
    longest = "a" * names.MAX_LLMSERVICE_NAME_LENGTH
    derived = [names.backend_service_name(longest), names.gateway_name(longest), names.scaler_name(longest)]
    assert max(len(name) for name in derived) <= names.MAX_SERVICE_NAME_LENGTH
    assert len(f"keda-hpa-{longest}") == 63, "a label's longest value, in which KEDA puts it"


def test_no_two_settings_share_an_environment_variable() -> None:
    variables = [value for name, value in vars(names).items() if name.startswith("ENV_")]
    assert len(set(variables)) == len(variables)


def test_every_environment_variable_of_ours_is_on_the_settings_page() -> None:
    documented = (Path(__file__).parents[3] / "docs/reference/settings.md").read_text(encoding="utf-8")
    ours = [value for value in vars(names).values() if str(value).startswith("NOCTAYA_")]
    missing = [value for value in ours if f"`{value.removeprefix('NOCTAYA_')}`" not in documented]
    assert missing == []


def test_a_service_that_was_stored_with_a_longer_name_is_still_one() -> None:
    given = {"spec": {"model": {"source": {"uri": "hf://org/model"}}, "runtime": {"name": "engine"}}}
    stored = {"name": "a" * names.MAX_STORED_LLMSERVICE_NAME_LENGTH, "uid": "1"}
    assert LLMService.model_validate({**given, "metadata": stored}).name == stored["name"]
    with pytest.raises(ValidationError, match="at most 54 characters"):
        LLMService.model_validate({**given, "metadata": {"name": stored["name"]}})
