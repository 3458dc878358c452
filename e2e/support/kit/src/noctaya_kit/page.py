"""The address that a `noctaya ui` prints."""

import re

from .child import START_SECONDS, Child
from .waiting import until


def page_address(ui: Child) -> str:
    """Wait for the address, with its token. Raises ChildFailed if the process ends first."""

    def printed() -> str:
        ui.check_running()
        found = re.search(r"^(http://\S+#token=\S+)\n", ui.output(), re.MULTILINE)
        return found[1] if found else ""

    return until(printed, within=START_SECONDS, what="noctaya ui prints its address", seen=ui.last_words)
