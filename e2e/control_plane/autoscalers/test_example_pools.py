"""The examples' NodePools pass the schema and the rules of Karpenter's own CRD."""

from pathlib import Path

from noctaya_apiserver.control_plane import ControlPlane
from noctaya_kit import load_objects
from noctaya_parts import go_source
from noctaya_parts.versions import KARPENTER
from noctaya_wake import have_programs

EXAMPLES = Path(__file__).parents[3] / "examples/rented-gpus"


def test_karpenter_takes_the_node_pool_of_each_cloud(tmp_path: Path) -> None:
    have_programs("karpenter")
    crd = go_source("sigs.k8s.io/karpenter", KARPENTER) / "pkg/apis/crds/karpenter.sh_nodepools.yaml"
    objects = load_objects(*EXAMPLES.glob("*/nodepool.yaml"))
    pools = [each for each in objects if each["kind"] == "NodePool"]
    assert len(pools) == 3
    with ControlPlane(tmp_path / "plane") as plane:
        api = plane.client()
        api.install(load_objects(crd))
        for pool in pools:
            api.create(pool, dryRun="All", fieldValidation="Strict")
