"""Creation of transfers: nonces, the balance check and the Sign request, under the account's lock."""

from collections import Counter
from collections.abc import Iterator, Sequence
from contextlib import contextmanager
from dataclasses import dataclass, replace
from itertools import islice
from uuid import uuid4

from django.db import IntegrityError, connection, transaction
from django.db.models import QuerySet, prefetch_related_objects

from chains.addresses import evm_checksum_address
from chains.amounts import format_decimal
from chains.decoders.ethereum import EvmTransaction
from chains.schemes import ECDSA
from quorate.evm import accounts
from quorate.evm.accounts import Sender
from quorate.evm.transfers import fees, queue
from quorate.evm.transfers.preparation import (
    ChainView,
    PreparedRow,
    PreparedTransfers,
    TransferOrder,
    describe_payment,
    nonce_too_low,
    row_errors,
)
from quorate.evm.transfers.restore.details import encode_details
from quorate.evm.transfers.wakeups import wake_account
from quorate.evm.transfers.whole_balance import with_amount
from quorate.payments import external_ids, lifecycle
from quorate.payments.errors import MissingGas
from quorate.payments.models import Account, Attempt, AttemptState, Transfer
from tss.builders import RequestParams
from tss.builders.params import NATIVE
from tss.models import RequestType, State, TssRequest
from tss.requests.writes import batched_request_writes
from tss.services import cancel_request, create_request
from vaults import policies
from vaults.actors import Actor
from vaults.errors import ErrorCode, ServiceError, invalid, wrong_state
from vaults.models import Vault
from vaults.services import lock_vault_shared
from wire.intents.sign_batch import EVM, SignBatch, SignPayload
from wire.signing.fee_bump import MIN_RISE, outbids
from wire.signing.signed_request import SignedHttpRequest
from wire.signing.transfer_request import COIN_DECIMALS, EvmCall

# A nonce further ahead than this is more likely a mistake than part of a script that is being submitted.
MAX_NONCE_GAP = 256


@dataclass(frozen=True)
class AttemptDetails:
    """What the coordinator knows about a transaction beyond its fields. See `Attempt` for their meaning."""

    l1_reserve: int
    gas_named: bool | None
    warnings: Sequence[str] = ()

    @classmethod
    def following(cls, earlier: Attempt) -> AttemptDetails:
        """Return the details of a transaction that replaces `earlier` and was not checked again."""
        return cls(earlier.max_cost - fees.max_cost(earlier.transaction), earlier.gas_named)


@dataclass(frozen=True)
class Reservation:
    """Prepared transfers with their final nonces and checked funds. It holds while the account is locked."""

    account: Account
    prepared: PreparedTransfers


@contextmanager
def locked_account(vault: Vault, chain_id: int, sender: Sender) -> Iterator[Account]:
    """Open a transaction in which the account is locked, and the vault's policy cannot change."""
    with transaction.atomic():
        lock_vault_shared(vault)
        yield accounts.lock_account(vault, chain_id, sender)


def create_transfers(
    prepared: PreparedTransfers,
    *,
    actor: Actor,
    description: str = "",
    target_group_id: str = "",
    signed_call: SignedHttpRequest | None = None,
    fills_gap: bool = False,
    origin: str = "",
    file_id: str = "",
) -> list[Transfer]:
    """Create one transfer for each prepared row, and one Sign request for all of them.

    If transfers with the rows' external ids exist, they are returned and nothing is created. `description` is
    that of the request. Raises ServiceError like `create_request`, 2029 for insufficient funds or a nonce
    that is taken, and 2040 for an external id that was used for something else. See `TransferDetails` for
    `origin`. The `file_id` of a payout file becomes the request's external id.
    """
    try:
        # The events share their round trips, so that the account is locked only briefly.
        with (
            locked_account(prepared.vault, prepared.chain_id, prepared.sender) as account,
            batched_request_writes(),
        ):
            return request_transfers(
                [reserve_nonces(account, prepared)],
                actor=actor,
                description=description,
                target_group_id=target_group_id,
                external_id=prepared.rows[0].order.external_id if signed_call else file_id,
                signed_call=signed_call,
                fills_gap=fills_gap,
                origin=origin,
            )
    except IntegrityError, ServiceError:
        # A repeated transfer violates the unique external id, or lacks the nonce or the funds before that.
        orders = [row.order for row in prepared.rows]
        if existing := find_existing(prepared.vault, prepared.chain_id, prepared.sender, orders):
            return existing
        raise


def reserve_nonces(account: Account, prepared: PreparedTransfers) -> Reservation:
    """Give the rows their nonces, and check the locked account's funds. Raises ServiceError 2006 or 2029."""
    queued = _read_queue(account, prepared.chain.mined_count if prepared.chain else 0)
    rows = _assign_nonces(account, prepared, queued)
    if prepared.chain is not None:
        _check_funds(account, prepared.chain, rows, queued, prepared.l1_reserve)
    return Reservation(account, replace(prepared, rows=tuple(rows)))


def request_transfers(
    reserved: Sequence[Reservation],
    *,
    actor: Actor,
    description: str,
    target_group_id: str,
    external_id: str,
    signed_call: SignedHttpRequest | None,
    fills_gap: bool = False,
    origin: str = "",
) -> list[Transfer]:
    """Create the transfers of one or more accounts, with one Sign request. Raises like `create_request`."""
    rows = [(each.account, each.prepared, row) for each in reserved for row in each.prepared.rows]
    transfers = [build_transfer(account, row, fills_gap=fills_gap) for account, _, row in rows]
    external_ids.claim(reserved[0].account.vault, Transfer, [each.external_id for each in transfers])
    request = create_sign_request(
        reserved[0].account.vault,
        [(prepared.sender, row.transaction) for _, prepared, row in rows],
        actor=actor,
        description=description,
        target_group_id=target_group_id,
        external_id=external_id,
        signed_call=signed_call,
        transfers=transfers,
        origin=origin,
    )
    Transfer.objects.bulk_create(transfers)
    attempts = []
    for position, (transfer, (_, prepared, row)) in enumerate(zip(transfers, rows, strict=True)):
        details = AttemptDetails(prepared.l1_reserve, row.order.fees.gas is not None, row.warnings)
        attempts.append(
            build_attempt(
                transfer, request, row.transaction, position, details, withheld=prepared.chain is None
            )
        )
    Attempt.objects.bulk_create(attempts)
    lifecycle.announce({each.transfer: [each] for each in attempts}, "created", actor)
    for each in reserved:
        wake_account(each.account)
    return transfers


def create_sign_request(
    vault: Vault,
    transactions: Sequence[tuple[Sender, EvmTransaction]],
    *,
    actor: Actor,
    description: str,
    target_group_id: str,
    external_id: str = "",
    signed_call: SignedHttpRequest | None = None,
    replaces: TssRequest | None = None,
    transfers: Sequence[Transfer] = (),
    origin: str = "",
) -> TssRequest:
    """Create the Sign request for these transactions of `transfers`. The approval covers the nonces."""
    # A cancellation has no value, and is no gas.
    paying = (each for each, (_, unsigned) in zip(transfers, transactions, strict=False) if unsigned.value)
    return create_request(
        RequestParams(
            actor=actor,
            vault=vault,
            type=RequestType.SIGN,
            target_group_id=target_group_id,
            description=description,
            batch=build_batch(transactions),
            gas_for=tuple(each.gas_for for each in paying if each.gas_for is not None),
            note_details=encode_details(transfers, origin),
            replaces=replaces,
            external_id=external_id,
            signed_call=signed_call,
            names=NATIVE,
        )
    )


def build_batch(transactions: Sequence[tuple[Sender, EvmTransaction]]) -> SignBatch:
    return SignBatch(
        ECDSA, "", (), tuple(SignPayload(EVM, each.encode(), sender.path) for sender, each in transactions)
    )


def add_attempt(
    transfer: Transfer,
    request: TssRequest,
    unsigned: EvmTransaction,
    position: int = 0,
    details: AttemptDetails | None = None,
    *,
    withheld: bool,
) -> Attempt:
    """Record that `request` signs this transaction for the transfer. Any other call cancels the transfer.

    Without `details`, those of the transfer's previous transaction apply.
    """
    details = details or AttemptDetails.following(Attempt.objects.filter(transfer=transfer).latest("id"))
    attempt = build_attempt(transfer, request, unsigned, position, details, withheld=withheld)
    attempt.withheld |= transfer.is_duplicate and not attempt.cancels
    attempt.save()
    if transfer.held:
        lifecycle.change_transfer(transfer, held=False)
    return attempt


def build_attempt(
    transfer: Transfer,
    request: TssRequest,
    unsigned: EvmTransaction,
    position: int,
    details: AttemptDetails,
    *,
    withheld: bool,
) -> Attempt:
    return Attempt(
        transfer=transfer,
        request=request,
        position=position,
        cancels=EvmCall(unsigned.to, unsigned.value, unsigned.data) != transfer.call,
        withheld=withheld,
        unsigned=unsigned.encode().hex(),
        max_cost=fees.max_cost(unsigned) + details.l1_reserve,
        gas_named=details.gas_named,
        warnings=list(details.warnings) or None,
    )


def find_existing(
    vault: Vault, chain_id: int, sender: Sender, orders: Sequence[TransferOrder]
) -> list[Transfer]:
    """Return the transfers that already have the orders' external ids, whatever their state and age.

    Raises ServiceError 2040 if only some orders have a transfer, or if a transfer pays something else. Its
    fees may differ, and so may its amount if the order sends the whole balance.
    """
    owners = external_ids.list_owners(vault, [each.external_id for each in orders])
    own = {each.external_id: each for each in owners if isinstance(each, Transfer)}
    prefetch_related_objects(list(own.values()), "account")
    found = [own.get(order.external_id) for order in orders]
    for position, (order, same) in enumerate(zip(orders, found, strict=True)):
        with row_errors(position, len(orders)):
            if order.external_id and len(own) < len(owners):
                external_ids.check_other_networks(vault, Transfer, [order.external_id])
            if same is not None and not (
                (same.account.chain_id, same.account.address) == (chain_id, sender.address)
                and (with_amount(order.call, same.amount) if order.sends_all else order.call) == same.call
                and order.nonce in (None, same.nonce)
                and order.gas_for == same.gas_for
            ):
                raise external_ids.pays_something_else(same)
    existing = [transfer for transfer in found if transfer is not None]
    if existing and len(existing) < len(found):
        with row_errors(found.index(existing[0]), len(found)):
            message = f"external_id already belongs to transfer {existing[0].pk}, which {existing[0].fate}."
            raise ServiceError(ErrorCode.DUPLICATE, message, "external_id")
    return existing


def _assign_nonces(
    account: Account, prepared: PreparedTransfers, queued: queue.QueueSnapshot
) -> list[PreparedRow]:
    """Return the rows with their final nonces. A named nonce is kept or refused, never changed."""
    named = [row.order.nonce for row in prepared.rows if row.order.nonce is not None]
    ids = [row.order.external_id for row in prepared.rows if row.order.external_id]
    for name, values in (("nonce", named), ("external_id", ids)):
        if len(set(values)) < len(values):
            raise invalid(name, "must be different in each row")
    free = queued.free_nonces(prepared.chain.pending_count) if prepared.chain else iter(())
    available = iter([nonce for nonce in islice(free, len(prepared.rows)) if nonce not in named])
    rows = []
    for position, row in enumerate(prepared.rows):
        with row_errors(position, len(prepared.rows)):
            if row.order.nonce is not None:
                _check_named_nonce(account, prepared.chain, row)
            nonce = next(available) if row.order.nonce is None else row.order.nonce
        rows.append(replace(row, transaction=replace(row.transaction, nonce=nonce)))
    if queued.has_unapproved_filler():
        _withdraw_gap_fillers(account, [row.transaction.nonce for row in rows])
    return rows


def _check_named_nonce(account: Account, chain: ChainView | None, row: PreparedRow) -> None:
    """Raise ServiceError 2029 unless the nonce is free, or the row outbids every transaction that has it."""
    nonce = row.transaction.nonce
    rivals = Attempt.objects.filter(
        queue.HOLDS_NONCE,
        transfer__account=account,
        transfer__nonce=nonce,
    ).exclude(transfer__fills_gap=True, request__state="AwaitingApproval")
    if chain is not None:
        next_nonce = queue.next_free_nonce(account, chain.pending_count)
        if nonce < queue.first_unused_nonce(account, chain.mined_count):
            raise nonce_too_low(nonce, next_nonce)
        if nonce > next_nonce + MAX_NONCE_GAP:
            raise wrong_state(f"nonce too high: the next nonce is {next_nonce}, not {nonce}.", "nonce")
        rivals = rivals.filter(withheld=False)
    for rival in rivals:
        # Fees that the coordinator chose do not show that the caller means to replace anything.
        if row.order.fees.max_fee_per_gas is None or not outbids(row.transaction, rival.transaction):
            raise wrong_state(
                f"replacement transaction underpriced: transfer {rival.transfer_id} already has nonce"
                f" {nonce}. Use another nonce, or replace that transfer with fees that are both"
                f" {MIN_RISE}% higher.",
                "nonce",
            )


def _read_queue(account: Account, mined_count: int) -> queue.QueueSnapshot:
    """Return the queue of a locked account. No gap filler in it can be approved until the commit."""
    queued = queue.QueueSnapshot(account, mined_count)
    if not queued.has_unapproved_filler():
        return queued
    # The requests are locked in the order of their ids, as everywhere else, to avoid a deadlock.
    requests = _select_filler_requests(queue.live_attempts(account, mined_count)).order_by("pk")
    list(requests.select_for_update(no_key=connection.vendor == "postgresql").values_list("pk"))
    return queue.QueueSnapshot(account, mined_count)


def _select_filler_requests(attempts: QuerySet[Attempt]) -> QuerySet[TssRequest]:
    fillers = attempts.filter(transfer__fills_gap=True, state=AttemptState.PENDING)
    return TssRequest.objects.filter(pk__in=fillers.values("request"))


def _withdraw_gap_fillers(account: Account, nonces: Sequence[int]) -> None:
    """Cancel the requests of unapproved gap fillers for these nonces, which could otherwise win them."""
    attempts = queue.live_attempts(account, min(nonces)).filter(transfer__nonce__in=nonces)
    for request in _select_filler_requests(attempts).filter(state=State.AWAITING_APPROVAL).order_by("pk"):
        cancel_request(actor=lifecycle.ACTOR, request=request)


def _check_funds(
    account: Account,
    chain: ChainView,
    rows: Sequence[PreparedRow],
    queued: queue.QueueSnapshot,
    l1_reserve: int,
) -> None:
    """Raise ServiceError 2029 unless the balances cover the rows and everything that is already queued."""
    replaced = rows[0].transaction.nonce if len(rows) == 1 else None
    reserved = queued.reserved_funds(except_nonce=replaced)
    needed, book = Counter[str](), policies.current_policy(account.vault).book
    assets = {queue.COIN: describe_payment(EvmCall(b"", 0, b""), book, account.chain_id).asset}
    for row in rows:
        needed[queue.COIN] += fees.max_cost(row.transaction) + l1_reserve
        if token := row.payment.asset.contract:
            needed[token] += row.payment.amount
            assets[token] = row.payment.asset
    for contract, balance in chain.balances.items():
        if needed[contract] > balance - reserved[contract]:
            asset = assets[contract]
            has, reserve, needs = (
                f"{format_decimal(amount, asset.decimals)} {asset.symbol or 'coins'}"
                for amount in (balance, reserved[contract], needed[contract])
            )
            queue_note = f", of which queued transfers reserve {reserve}" if reserved[contract] else ""
            fee_note = "" if contract else f" including the maximum fee{describe_l1(l1_reserve * len(rows))}"
            message = (
                f"insufficient funds: {account.address} has {has}{queue_note}, and this needs"
                f" {needs}{fee_note}."
            )
            available = balance - reserved[contract]
            if not contract and sum(row.transaction.value for row in rows) <= max(0, available):
                raise MissingGas(message, needed[contract] - available)
            raise wrong_state(message, "amount")


def describe_l1(reserve: int) -> str:
    """Return the clause about the L1 fee for an error about insufficient funds, or "" without such a fee."""
    return f" and a reserve of {format_decimal(reserve, COIN_DECIMALS)} for the L1 fee" if reserve else ""


def build_transfer(account: Account, row: PreparedRow, *, fills_gap: bool) -> Transfer:
    call, payment = row.order.call, row.payment
    return Transfer(
        id=row.order.transfer_id or uuid4(),
        organisation_id=account.vault.organisation_id,
        vault=account.vault,
        account=account,
        nonce=row.transaction.nonce,
        nonce_allocated=row.order.nonce is None or fills_gap,
        fills_gap=fills_gap,
        sweep_id=row.order.sweep_id,
        gas_for=row.order.gas_for,
        external_id=row.order.external_id,
        description=row.order.description,
        to=evm_checksum_address(call.to) if call.to else "",
        value=call.value,
        data=call.data.hex(),
        recipient=payment.recipient,
        token=payment.asset.contract,
        asset=payment.asset.symbol,
        decimals=payment.asset.decimals,
        amount=payment.amount,
    )
