"""Under an update policy, the last revision that served runs when its successor can't."""

import pytest
from updates import CRASH, flags, served, state, template

pytestmark = pytest.mark.looptime

UPDATE_FAILED = ("True", "UpdateFailed")


async def test_a_sleeping_model_wakes_after_a_bad_edit_and_takes_the_correction():
    async with served() as (cluster, engines):
        good = template(cluster)
        await engines.scale(0)
        await flags(cluster, CRASH)
        assert state(cluster) == "Untried"

        await engines.scale(1)
        assert state(cluster) == "RolledBack"
        assert template(cluster) == good
        assert cluster.status()["update"]["failure"]["exitCode"] == 2
        assert cluster.status()["lastActivation"]["outcome"] == "Succeeded"

        await engines.scale(0)
        assert cluster.condition("Degraded") == cluster.condition("Stalled") == UPDATE_FAILED
        assert cluster.condition("Ready") == ("True", "ScaledToZero")
        assert [reason for kind, reason, _ in cluster.events() if kind == "Warning"] == ["UpdateFailed"]

        await flags(cluster, "--fine")
        await engines.scale(1)
        assert state(cluster) == "Verified"
        assert cluster.condition("Degraded") == ("False", "Healthy")
        assert "UpdateVerified" in [reason for _, reason, _ in cluster.events()]
