"""The Hugging Face dialect, judged by huggingface_hub; the agent's own tests judge the other dialects."""

import asyncio
from functools import partial
from pathlib import Path

import httpx
import pytest
from huggingface_hub import HfApi, snapshot_download
from huggingface_hub.errors import (
    EntryNotFoundError,
    GatedRepoError,
    HfHubHTTPError,
    RepositoryNotFoundError,
    RevisionNotFoundError,
)
from noctaya_model_hub import Hub, Pattern, Served


async def download(served: Served, target: Path, name: str = "org/model", **options: object) -> Path:
    call = partial(snapshot_download, name, endpoint=served.url, local_dir=target, **options)
    return Path(await asyncio.to_thread(call))


async def test_a_snapshot_of_a_branch_or_of_a_commit_that_it_left(
    served: Served, hub: Hub, tmp_path: Path
) -> None:
    old = hub.repositories["org/model"].refs["main"]
    hub.repositories["org/model"].commit({"config.json": "new"})
    target = await download(served, tmp_path / "old", revision=old, token=False)
    weights = b"".join(Pattern(size=3_000_007, seed=7).pieces(0, 3_000_007))
    assert (target / "config.json").read_text() == "{}\n"
    assert (target / "sub" / "vocab.txt").read_text() == "a\nb\n"
    assert (target / "model.safetensors").read_bytes() == weights
    assert {seen.path for seen in hub.requests.of("cdn")} == {"model.safetensors"}
    target = await download(served, tmp_path / "new", token=False)
    assert (target / "config.json").read_text() == "new"


async def test_a_tree_comes_in_pages(served: Served, hub: Hub) -> None:
    hub.page_size = 2
    hub.create("org/many", {f"dir/{number}.txt": str(number) for number in range(7)})
    api = HfApi(endpoint=served.url, token=False)
    entries = await asyncio.to_thread(lambda: list(api.list_repo_tree("org/many", recursive=True)))
    assert sorted(one.path for one in entries) == ["dir", *(f"dir/{number}.txt" for number in range(7))]
    assert len(hub.requests.of("tree")) == 4


async def test_a_gated_repository_lists_for_all_and_serves_the_allowed(
    served: Served, hub: Hub, tmp_path: Path
) -> None:
    hub.create("org/gated", {"config.json": "{}"}, gated=True, tokens=["good"])
    hub.tokens.add("other")
    await asyncio.to_thread(HfApi(endpoint=served.url, token=False).model_info, "org/gated")
    for number, token in enumerate([False, "other"]):
        with pytest.raises(GatedRepoError):
            await download(served, tmp_path / str(number), "org/gated", token=token)
    with pytest.raises(HfHubHTTPError, match="401"):
        await download(served, tmp_path / "bad", "org/gated", token="unknown")
    target = await download(served, tmp_path / "good", "org/gated", token="good")
    assert (target / "config.json").read_text() == "{}"


@pytest.mark.parametrize("token", [False, "good"])
async def test_what_is_not_there_is_named(served: Served, hub: Hub, token: str | bool) -> None:
    hub.tokens.add("good")
    hub.create("org/private", {"a": "b"}, private=True)
    api = HfApi(endpoint=served.url, token=token)
    for name in ("org/missing", "org/private", "alone"):
        with pytest.raises(RepositoryNotFoundError):
            await asyncio.to_thread(api.model_info, name)
    with pytest.raises(RevisionNotFoundError):
        await asyncio.to_thread(partial(api.model_info, "org/model", revision="v9"))
    with pytest.raises(EntryNotFoundError):
        await asyncio.to_thread(partial(api.hf_hub_download, "org/model", "nothing.txt"))


async def test_the_link_of_a_large_file_takes_no_token_and_needs_its_signature(
    served: Served, hub: Hub, http: httpx.AsyncClient
) -> None:
    reply = await http.get("/org/model/resolve/main/model.safetensors")
    link = httpx.URL(reply.headers["location"])
    assert link.host != httpx.URL(served.url).host
    assert (await http.get(link, headers={"Authorization": "Bearer good"})).status_code == 400
    assert (await http.get(link.copy_with(query=None))).status_code == 403
