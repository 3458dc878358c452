"""Makes an engine listen on IPv6, in a cluster whose Services have IPv6 addresses.

A runtime can't simply say `::`: that fails on a node without IPv6, and SGLang then refuses IPv4.
"""

import re
from collections.abc import Sequence
from typing import Final

from noctaya_core.engine.families import EngineTraits
from noctaya_core.engine.options import options, split_scripts

ANY_IPV6: Final = "::"
_ANY_IPV4: Final = "0.0.0.0"  # noqa: S104  compared, not bound


def with_ipv6_host(words: Sequence[str], traits: EngineTraits) -> list[str]:
    """Replace the host 0.0.0.0, also in a script. Ollama has no flag, and takes 0.0.0.0 for both families."""
    if not (flag := traits.host_flag):
        return list(words)
    inside = re.compile(rf"""({flag}[=\s]+["']?){re.escape(_ANY_IPV4)}(?![\w.,])""")
    return [
        ANY_IPV6 if (before, word) == (flag, _ANY_IPV4) else inside.sub(rf"\1{ANY_IPV6}", word)
        for before, word in zip(("", *words), words, strict=False)
    ]


def missing_host(
    command: Sequence[str], args: Sequence[str], traits: EngineTraits, settings: str
) -> list[str]:
    """Return the flag for an engine that is given no host. `settings` has its variables and Pod templates."""
    words = [*command, *args]
    has_flag = any(flag in {traits.host_flag, "--config"} for flag, _ in options(words))
    has_variable = traits.host_variable and traits.host_variable in settings
    is_wrapper = command and not (traits.program and traits.program.search(" ".join(words)))
    is_script = list(split_scripts(words)) != words
    if not traits.host_flag or has_flag or has_variable or is_wrapper or is_script:
        return []
    return [traits.host_flag, ANY_IPV6]
