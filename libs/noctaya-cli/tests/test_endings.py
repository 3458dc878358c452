"""What `status.lastFailure` says of each way in which an engine's process can end."""

import pytest
from noctaya_cli.local.facts.ending import Detached, Ending, Exit, NeverReady, NotStarted, Unhealthy
from noctaya_cli.local.facts.failure import Failure
from noctaya_cli.local.report.status import failure_fields

ADVICE = "exit code 0 before it was ready; keep the server in the foreground, without & or -d"


@pytest.mark.parametrize(
    ("ending", "said", "code", "message"),
    [
        (Exit(code=3), "bad flag", 3, "bad flag"),
        (Exit(code=3), "", 3, "exit code 3; it printed nothing"),
        (Exit(signal=9), "loading", None, "killed by SIGKILL; it said: loading"),
        (Detached(), "", 0, f"{ADVICE}; it printed nothing"),
        (Detached(), "started as 4711", 0, f"{ADVICE}; it said: started as 4711"),
        (NotStarted("exit code: No such file"), "", None, "exit code: No such file; it printed nothing"),
        (Unhealthy("liveness probe failed"), "idle", None, "liveness probe failed; it said: idle"),
        (NeverReady(90), "", None, "not ready within 90 s (scaling.activationTimeout); it printed nothing"),
    ],
)
def test_the_last_failure_has_the_code_and_the_cause(
    ending: Ending, said: str, code: int | None, message: str
) -> None:
    fields = failure_fields(Failure(replica="chat-1", ending=ending, said=said))
    assert (fields.get("exitCode"), fields["message"]) == (code, message)
