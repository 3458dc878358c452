"""`$(NAME)` references in a container's command, arguments and environment, as Kubernetes expands them.

A reference to a variable that isn't defined stays as it is; `$$` is an escaped `$`, so `$$(NAME)` gives the
text `$(NAME)`. This is not a shell: `$NAME` and `${NAME}` mean nothing here.
"""

import re
from collections.abc import Callable, Iterable, Mapping

REFERENCE = re.compile(r"\$\$|\$\(([^)]*)\)")


def expand(text: str, variables: Mapping[str, str]) -> str:
    """`text` with every reference to a name in `variables` replaced."""
    return substitute(text, variables.get)


def substitute(text: str, lookup: Callable[[str], str | None]) -> str:
    """`text` with every reference replaced for which `lookup` has a value."""
    if "$" not in text:
        return text

    def replacement(match: re.Match[str]) -> str:
        value = "$" if match[0] == "$$" else lookup(match[1])
        return match[0] if value is None else value

    # No reference ends after the last parenthesis; searching there would take quadratic time.
    head, parenthesis, tail = text.rpartition(")")
    return REFERENCE.sub(replacement, head + parenthesis) + tail.replace("$$", "$")


def expand_environment(entries: Iterable[tuple[str, str]], *, given: Mapping[str, str]) -> dict[str, str]:
    """Container environment in order: each value may refer to `given` and to entries before it."""
    known = dict(given)
    result: dict[str, str] = {}
    for name, value in entries:
        result[name] = known[name] = expand(value, known)
    return result
