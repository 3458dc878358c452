"""Reads from a client's request whether its replica answers, fails or is silent (rule G22).

Only the last piece of an answer is looked at: here at its end, and by `stalls.py` while it runs.
"""

from __future__ import annotations

import re
import zlib
from typing import TYPE_CHECKING, Final

from noctaya_gateway.fallback.first_content import error_status, has_content
from noctaya_gateway.keys.usage import NO_USAGE
from noctaya_gateway.proof.forms import probe_path_of
from noctaya_gateway.services.inference import runs_model

if TYPE_CHECKING:
    from noctaya_gateway.backends.balancer import Address, Balancer
    from noctaya_gateway.exchange.transaction import Transaction

_LINES_OF_AN_ERROR: Final = 6
"""A stream without a token has at most three events of two lines: a role, an error and its end."""
_ACCEPTED: Final = re.compile(rb'"status": ?"(?:queued|in_progress)"')


def checksum_of(transaction: Transaction) -> int:
    """Sum up a request so that its retry is recognised; 0 while its body is incomplete."""
    if not transaction.body.whole:
        return 0
    checksum = zlib.crc32(transaction.request.target)
    for part in transaction.body.parts:
        checksum = zlib.crc32(part, checksum)
    return checksum


def note_end(balancer: Balancer, address: Address, transaction: Transaction, lines: int) -> None:
    """Judge a complete response, of so many `lines` if it is a stream. A dying engine may end one well."""
    work = transaction.work
    if work is None or not work.is_answered:
        return
    if lines and (status := error_status(work.last_piece)):
        balancer.note_status(address, status, work.client_id, work.checksum)
        return
    target = transaction.request.target
    if transaction.usage is None or transaction.usage is NO_USAGE:
        if not lines and _ACCEPTED.search(work.last_piece):
            balancer.note_background(address)
            return
        is_empty = 0 < lines <= _LINES_OF_AN_ERROR and not has_content(work.last_piece)
        if is_empty or not runs_model(target, b""):  # a translation may count tokens first
            return
    _note_variant(transaction)
    balancer.answered_target = target
    paths = balancer.client_paths[address]  # even an empty entry tells that the replica has answered
    if path := probe_path_of(target):
        paths.add(path)
    balancer.note_output(address, work.client_id, work.checksum)
    if balancer.on_answer is not None:
        balancer.on_answer(address)


def note_given_up(balancer: Balancer, address: Address, transaction: Transaction) -> None:
    """Judge a request that the client or the gateway has ended before the engine did."""
    if (work := transaction.work) is None:
        return
    if status := error_status(work.last_piece):
        balancer.note_status(address, status, work.client_id, work.checksum)
    elif work.is_answered and has_content(work.last_piece):
        _note_variant(transaction)
        balancer.note_output(address, work.client_id, work.checksum)
    elif transaction.body.whole and not transaction.answer.blocked:
        balancer.note_wait(address, work.began_at)


def _note_variant(transaction: Transaction) -> None:
    if transaction.choice is not None:
        transaction.choice.has_output = True
