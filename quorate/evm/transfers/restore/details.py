"""What a Sign request's note says about each of its transfers (`tss.notes`)."""

import json
from collections.abc import Iterable
from typing import NamedTuple

from quorate.payments.models import Transfer


class TransferDetails(NamedTuple):
    """The columns of a transfer that its transaction does not show.

    Nodes keep these lists, so a new field must come last and have a default.
    """

    id: str
    path: list[int]
    nonce: int
    external_id: str
    sweep_id: str | None
    gas_for: int | None
    fills_gap: bool
    nonce_allocated: bool
    # This tells a transfer of nothing to its own address from a cancellation.
    is_empty: bool
    # By this, a caller that has no external ids recognises a repeated request.
    origin: str


def encode_details(transfers: Iterable[Transfer], origin: str) -> str:
    rows = [
        TransferDetails(
            id=str(each.pk),
            path=each.account.path,
            nonce=each.nonce,
            external_id=each.external_id,
            sweep_id=str(each.sweep_id) if each.sweep_id else None,
            gas_for=each.gas_for,
            fills_gap=each.fills_gap,
            nonce_allocated=each.nonce_allocated,
            is_empty=(each.to, each.value, each.data) == (each.account.address, 0, ""),
            origin=origin,
        )
        for each in transfers
    ]
    return json.dumps(rows, separators=(",", ":"))


def parse_details(text: str) -> dict[tuple[tuple[int, ...], int], TransferDetails]:
    """Return the details by derivation path and nonce."""
    rows = (TransferDetails(*each[: len(TransferDetails._fields)]) for each in json.loads(text))
    return {(tuple(each.path), each.nonce): each for each in rows}
