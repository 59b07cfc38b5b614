"""The Sign requests of transfers, and the attempts that record them."""

import json
from collections.abc import Iterator, Sequence
from contextlib import contextmanager
from typing import Any, NamedTuple

from chains.bitcoin.psbt import Psbt
from chains.bitcoin.spend import BitcoinSpend
from chains.bitcoin.transaction import TxOutput
from chains.bitcoin.transfers import virtual_size
from chains.schemes import ECDSA
from quorate.bitcoin import accounts, coins
from quorate.bitcoin.blocks import format_outpoint
from quorate.bitcoin.models import BitcoinAttempt, BitcoinTransfer
from quorate.payments import lifecycle
from quorate.restore import detection
from tss.builders import RequestParams
from tss.builders.params import NATIVE
from tss.documents import parse_intent
from tss.models import RequestType, TssRequest
from tss.notes import is_bitcoin_transfer
from tss.services import create_request
from vaults.actors import Actor
from wire.intents.sign_batch import PSBT, SignBatch, SignPayload
from wire.signing.signed_request import SignedHttpRequest


class TransferDetails(NamedTuple):
    """What a request's note says about its transfer (`tss.notes`).

    The first `payment_count` outputs of the transaction are the payments. A cancellation has neither
    payments nor a `kind`. Nodes keep these lists, so a new field must come last and have a default.
    """

    id: str
    network: str
    payment_count: int
    max_fee: int | None
    source: str
    pool: str
    kind: str = ""
    coins_left: int = 0
    output_ids: Sequence[str] = ()

    @classmethod
    def of(cls, request: TssRequest) -> TransferDetails:
        return cls(*json.loads(request.note_details)[: len(cls._fields)])


@contextmanager
def locked_transfer(transfer: BitcoinTransfer) -> Iterator[None]:
    """Open a transaction in which the transfer and its account are locked, and reload the transfer."""
    with accounts.locked(account := transfer.account):
        transfer.refresh_from_db(from_queryset=BitcoinTransfer.objects.select_for_update(no_key=True))
        transfer.account = account
        yield


def request_attempt(
    transfer: BitcoinTransfer,
    psbt: bytes,
    *,
    actor: Actor,
    description: str,
    target_group_id: str,
    signed_call: SignedHttpRequest | None,
    cancels: bool = False,
    replaces: TssRequest | None = None,
) -> BitcoinAttempt:
    """Request a signature, and reserve the coins in the locked account. Raises like `create_request`."""
    # Selection skips frozen coins, but a transfer that a restore has brought back may have one.
    inputs = Psbt.parse(psbt).transaction.inputs
    coins.require_not_frozen(transfer.account, [format_outpoint(each.txid, each.index) for each in inputs])
    count, kind = (0, "") if cancels else (len(transfer.outputs), transfer.kind)
    details = TransferDetails(
        str(transfer.pk),
        transfer.account.network,
        count,
        transfer.max_fee,
        transfer.source,
        transfer.pool,
        kind,
        transfer.coins_left,
        () if cancels else transfer.output_ids,
    )
    request = create_request(
        RequestParams(
            actor=actor,
            vault=transfer.account.vault,
            type=RequestType.SIGN,
            target_group_id=target_group_id,
            description=description,
            batch=SignBatch(ECDSA, "", (), (SignPayload(PSBT, psbt),)),
            note_details=json.dumps(details),
            replaces=replaces,
            external_id=transfer.external_id,
            signed_call=signed_call,
            names=NATIVE,
        )
    )
    attempt = add_attempt(transfer, request)
    detection.count_on_commit()
    if transfer.held:
        lifecycle.change_transfer(transfer, held=False)
    return attempt


def add_attempt(transfer: BitcoinTransfer, request: TssRequest, **columns: Any) -> BitcoinAttempt:
    spend, details = get_spend(request), TransferDetails.of(request)
    unsigned, count = spend.psbt.transaction, details.payment_count
    return BitcoinAttempt.objects.create(
        transfer=transfer,
        request=request,
        cancels=not (count or details.kind),
        withheld=transfer.is_duplicate and bool(count or details.kind),
        unsigned=unsigned.encode().hex(),
        transaction_hash=unsigned.txid[::-1].hex(),
        inputs=coins.list_outpoints(spend),
        change=encode_outputs(unsigned.outputs[count:]),
        fee=spend.fee,
        virtual_size=virtual_size(len(unsigned.inputs), unsigned.outputs),
        created_at=request.created_at,
        **columns,
    )


def encode_outputs(outputs: Sequence[TxOutput]) -> list[list[str | int]]:
    return [[each.script.hex(), each.amount] for each in outputs]


def get_spend(request: TssRequest) -> BitcoinSpend:
    return next(
        each for each in parse_intent(request.intent).decoded_payloads if isinstance(each, BitcoinSpend)
    )


def wake_network_of_request(request: TssRequest, **_: Any) -> None:
    """Receive `tss.signals.sign_request_ended`."""
    if is_bitcoin_transfer(request):
        accounts.wake_network(TransferDetails.of(request).network)
