"""The ids under which a payment that was not made is submitted again, on any kind of network.

An id stays used for ever, so its payment gets the id "ID:retry-1", and then "ID:retry-2". Everybody who
submits it again derives the same id, which only one transfer can have.
"""

import re
from collections.abc import Iterable, Sequence
from datetime import datetime
from hashlib import sha256
from typing import NamedTuple

from quorate.payments import external_ids
from quorate.payments.models import UNPAID_STATES, BaseTransfer, TransferState
from vaults.models import Vault
from wire.codec.client_fields import MAX_EXTERNAL_ID

MAX_RETRIES = 9
_MAX_STEM = MAX_EXTERNAL_ID - len(f":retry-{MAX_RETRIES}")


class IdHistory(NamedTuple):
    """What became of an id. `transfer` has `used_id`, and is the one that is most likely to have paid.

    `next_id` is "" if the payment has no retry left.
    """

    transfer: BaseTransfer
    used_id: str
    next_id: str
    first_used_at: datetime


def list_family(external_id: str) -> list[str]:
    """Return the first id of a payment and the ids of its retries, given any of them."""
    stem = first = re.sub(rf":retry-[1-{MAX_RETRIES}]\Z", "", external_id)
    if len(first) > _MAX_STEM:
        stem = first[: _MAX_STEM - 32] + sha256(first.encode()).hexdigest()[:32]
    return [first, *(f"{stem}:retry-{n}" for n in range(1, MAX_RETRIES + 1))]


def trace_ids(vault: Vault, ids: Iterable[str]) -> dict[str, IdHistory]:
    """Return the history of each id that is used, or one of whose retries is."""
    families = {each: list_family(each) for each in ids if each}
    # A restore brings back only what was signed, so a paid retry may follow an id that looks unused.
    found = external_ids.list_owners(vault, [id for family in families.values() for id in family])
    owners, histories = {id: each for each in found for id in each.external_ids}, {}
    for external_id, family in families.items():
        if used := [each for each in family if each in owners]:
            decisive = max(reversed(used), key=lambda each: _rank(owners[each]))
            next_id = [*family, ""][family.index(used[-1]) + 1]
            histories[external_id] = IdHistory(
                owners[decisive], decisive, next_id, owners[used[0]].created_at
            )
    return histories


def may_pay(transfer: BaseTransfer) -> bool:
    """Return whether one of the transfer's own transactions has paid, or can still be mined."""
    return transfer.is_open or transfer.state == TransferState.CONFIRMED


def list_retries(transfers: Sequence[BaseTransfer]) -> list[BaseTransfer]:
    """Return the later transfers that have paid, or may pay, ids of these transfers of one vault."""
    later = [id for transfer in transfers for each in transfer.external_ids for id in _list_later(each)]
    owners = external_ids.list_owners(transfers[0].vault, later) if later else ()
    return [each for each in owners if each not in transfers and each.state not in UNPAID_STATES]


def _list_later(external_id: str) -> list[str]:
    family = list_family(external_id)
    return family[family.index(external_id) + 1 :]


def _rank(transfer: BaseTransfer) -> tuple[bool, bool]:
    return may_pay(transfer), transfer.state not in UNPAID_STATES
