"""A preStop hook that ends once nobody is connected to the engine any more.

For an engine that breaks its answers off at SIGTERM: whoever waits for an answer has a connection, wherever
its request came from, so neither gateways nor the operator have to be asked. Gateways close theirs when they
learn that the replica leaves, and engines those that nobody uses. The kernel's tables of connections are read
by a shell: the hook runs in the engine's container, and has only what its image has.
"""

from __future__ import annotations

from typing import Final

from noctaya_operator.kube.objects import Object

_ADDRESS: Final = "?" * 8
_SCRIPT: Final = """\
connected() {{
  [ -r /proc/net/tcp ] || return 0
  case $(cat /proc/net/tcp /proc/net/tcp6 2>/dev/null) in
    "" | *:{port:04X}\\ {ipv4}:????\\ 0[1348]\\ * | *:{port:04X}\\ {ipv6}:????\\ 0[1348]\\ *) return 0 ;;
  esac
  return 1
}}
sleep {notice}
left={left}
while [ $left -gt 0 ] && {{ connected || connected; }}; do
  sleep 1
  left=$((left - 1))
done
"""
"""Looks for our port, any other side, and a state: established, being accepted, closed by one side while the
other still sends. Whole tables at once: a busy replica has thousands of lines, which shells read slowly. One
that changes meanwhile may lack an entry, so that it is read twice. Who can't read it waits all the time."""
_INTERRUPT: Final = "[ $left -eq 0 ] || kill -INT 1 || :\n"


def idle_watch(port: int, *, notice: int, longest: int, interrupt: bool = False) -> Object:
    """The hook. It sleeps `notice` seconds for the gateways, and ends after `longest` in any case.

    With `interrupt` an idle engine gets SIGINT before its SIGTERM.
    """
    script = _SCRIPT.format(
        port=port, notice=notice, left=max(0, longest - notice), ipv4=_ADDRESS, ipv6=_ADDRESS * 4
    )
    return {"exec": {"command": ["/bin/sh", "-c", script + (_INTERRUPT if interrupt else "")]}}
