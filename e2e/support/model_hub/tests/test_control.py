"""The control interface of the stand-in as a process."""

import sys
from collections.abc import Iterator

import httpx
import pytest
from noctaya_kit import Child, until
from noctaya_model_hub import Pattern, sha256


@pytest.fixture(scope="module")
def control(tmp_path_factory: pytest.TempPathFactory) -> Iterator[httpx.Client]:
    """A client of a process, which ends well when it is told to."""
    command = [sys.executable, "-m", "noctaya_model_hub"]
    folder = tmp_path_factory.mktemp("hub")
    (folder / "from/disk/onnx").mkdir(parents=True)
    (folder / "from/disk/onnx/model.onnx").write_text("weights")
    command += [f"--folder={folder}", "--cdn-host=localhost"]
    log = folder / "log"
    child = Child("hub", [*command, "--port=0", "--cdn-port=0", "--s3-port=0"], log=log)
    try:
        url = until(lambda: child.output().endswith("\n") and child.output().split()[1], seen=child.output)
        with httpx.Client(base_url=url, trust_env=False, timeout=60, follow_redirects=True) as client:
            yield client
        assert child.stop(grace=60) == 0, child.output()
    finally:
        child.kill()


def test_it_listens_on_loopback_unless_told_otherwise(control: httpx.Client) -> None:
    assert control.base_url.host == "127.0.0.1"


def test_a_repository_is_made_and_moved(control: httpx.Client) -> None:
    files = {"a.txt": "text", "b.txt": {"base64": "AAE="}, "c.bin": {"size": 5000, "seed": 3}}
    body = {"files": files, "gated": True, "tokens": ["t"]}
    made = control.put("/_hub/repositories/new/model", json=body).json()
    assert made["files"]["c.bin"] == sha256(Pattern(size=5000, seed=3))
    body = {"commit": True, "files": {"a.txt": "2"}}
    moved = control.put("/_hub/repositories/new/model", json=body).json()
    found = {
        revision: control.get(
            f"/new/model/resolve/{revision}/a.txt", headers={"Authorization": "Bearer t"}
        ).text
        for revision in (made["sha"], moved["sha"], "main")
    }
    assert list(found.values()) == ["text", "2", "2"]


def test_a_folder_is_served_and_its_weights_come_from_the_named_cdn(control: httpx.Client) -> None:
    response = control.get("/from/disk/resolve/main/onnx/model.onnx")
    assert (response.text, response.url.host) == ("weights", "localhost")


def test_faults_and_the_log(control: httpx.Client) -> None:
    control.put("/_hub/repositories/org/model", json={"files": {"a.txt": "text"}}).raise_for_status()
    effect = {"status": 429, "headers": {"Retry-After": "3"}}
    fault = {"on": {"route": "info", "calls": [1]}, "effect": effect}
    assert control.post("/_hub/faults", json=fault).status_code == 200
    assert control.get("/api/models/org/model").headers["retry-after"] == "3"
    assert control.get("/api/models/org/model").status_code == 200
    log = control.get("/_hub/requests").json()
    assert [one["status"] for one in log if one["route"] == "info"] == [429, 200]
    control.delete("/_hub/faults").raise_for_status()
    control.delete("/_hub/requests").raise_for_status()
    assert [one["route"] for one in control.get("/_hub/requests").json()] == ["control"]


def test_malformed_control_is_a_400_that_says_why(control: httpx.Client) -> None:
    assert "files" in control.put("/_hub/repositories/a/b", json={}).json()["error"]
    assert control.post("/_hub/faults", content=b"{").status_code == 400
    wrong = {"on": {"rout": "x"}, "effect": {}}
    assert "rout" in control.post("/_hub/faults", json=wrong).json()["error"]
    assert control.get("/_hub/nothing").status_code == 400
