"""The size of a cache whose source has files that a download leaves out."""

import pytest
from noctaya_cli.deploy import lookup

from .conftest import Deploy
from .samples import checkpoint, files, gpu_node
from .store import NODES, SERVICE, Store
from .test_planning import A100, plan

TRAINING = files({"last-checkpoint/model.safetensors": 10 << 30})
LISTING = checkpoint().model_copy(update={"left_out": TRAINING})


@pytest.mark.parametrize(("folder", "size"), [("", "21Gi"), ("last-checkpoint/", "32Gi")])
def test_a_folder_that_an_argument_names_gets_space(folder: str, size: str) -> None:
    arguments = ("--tokenizer", "{{ .Model.Path }}/" + folder)
    made = plan(LISTING, gpu_node(*A100), engine_args=arguments)
    assert made.service["spec"]["cache"]["size"] == size


def test_a_cache_that_was_made_for_more_files_stays(
    api: Store, deploy: Deploy, monkeypatch: pytest.MonkeyPatch
) -> None:
    api.collections[NODES] = [gpu_node(*A100)]
    whole = checkpoint().model_copy(update={"files": LISTING.files + TRAINING})
    for listing in (whole, LISTING):
        monkeypatch.setattr(lookup, "inspect_model", lambda *_, found=listing, **__: found)
        done = deploy()
        assert done.exit_code == 0, done.output
        assert api.objects[SERVICE]["spec"]["cache"]["size"] == "32Gi"
