"""Speeding up and cancelling a transfer, and filling a nonce gap.

Each is a new transaction for an existing nonce, which the holders or their rules approve like any other.
"""

from dataclasses import dataclass, replace

from django.db.models import F

from chains.amounts import format_decimal
from chains.decoders.ethereum import EvmTransaction
from quorate.payments import accounts, fees, lifecycle, queue, services
from quorate.payments.models import Account, Attempt, AttemptState, Transfer, TransferState
from quorate.payments.preparation import PreparedTransfers, TransferOrder, prepare_transfers, read_balance
from quorate.payments.provider import RpcProvider, has_provider, parse_quantity
from quorate.payments.wakeups import wake_account
from tss.models import TssRequest
from tss.requests.lifecycle import CANCELLABLE_STATES
from tss.services import cancel_request
from vaults.actors import Actor
from vaults.errors import ErrorCode, ServiceError, invalid, wrong_state
from vaults.models import Group, GroupStatus, GroupType, Vault
from wire.fee_bump import DEFAULT_RISE, MAX_RISE, MIN_RISE, build_cancellation, raise_fees
from wire.signed_request import SignedHttpRequest
from wire.transfer_request import COIN_DECIMALS, EvmCall


@dataclass(frozen=True)
class PreparedReplacement:
    """A replacement with the current fees, which are None without an RPC provider. `rise` is in percent."""

    transfer: Transfer
    cancels: bool
    rise: int
    market: fees.MarketFees | None
    # This is the gas that an empty transaction needs on this chain, if it was estimated.
    cancellation_gas: int | None = None
    # This is the account's balance in wei, if it was read.
    balance: int | None = None


def prepare_replacement(transfer: Transfer, *, cancels: bool, rise: int | None = None) -> PreparedReplacement:
    """Read the current fees for `replace_transfer`. Call this outside a transaction. Raises ServiceError."""
    if rise is not None and not MIN_RISE <= rise <= MAX_RISE:
        raise invalid("rise", f"must be {MIN_RISE} to {MAX_RISE} percent")
    _check_replaceable(transfer)
    market, gas, balance, chain_id = None, None, None, transfer.account.chain_id
    # A request that has not started can be cancelled while the provider is down.
    if has_provider(chain_id) and not (cancels and _find_cancellable_request(transfer)):
        provider = RpcProvider(chain_id)
        head = provider.latest_block()
        market = fees.read_market_fees(provider, head)
        balance = read_balance(provider, transfer.account.address, queue.COIN, head.number)
        if cancels:
            # The original's gas limit may be the very reason why providers refuse it.
            empty = {"from": transfer.account.address, "to": transfer.account.address, "data": "0x"}
            gas = fees.add_gas_headroom(provider.simulate(parse_quantity, "eth_estimateGas", empty))
    return PreparedReplacement(transfer, cancels, rise or DEFAULT_RISE, market, gas, balance)


def replace_transfer(
    prepared: PreparedReplacement,
    *,
    actor: Actor,
    description: str = "",
    signed_call: SignedHttpRequest | None = None,
) -> TssRequest:
    """Speed up or cancel a transfer, and return the Sign request that was created or cancelled.

    A transfer whose signing has not begun is cancelled together with its request. Any other transfer gets a
    transaction with the same nonce and higher fees, and the chain decides which one is executed. Raises
    ServiceError like `create_request`, and 2029 if the transfer cannot be replaced.
    """
    transfer = prepared.transfer
    with services.locked_account(
        transfer.vault, transfer.account.chain_id, accounts.sender_of(transfer.account)
    ):
        # The UPDATE locks the transfer, which must happen before its request is locked.
        Transfer.objects.filter(pk=transfer.pk).update(version=F("version"))
        transfer.refresh_from_db()
        _check_replaceable(transfer)
        if prepared.cancels and (request := _find_cancellable_request(transfer)):
            return _cancel_unsigned(transfer, request, actor)
        attempts = list(Attempt.objects.filter(transfer=transfer).exclude(state=AttemptState.VOID))
        if pending := next((each for each in attempts if each.state == AttemptState.PENDING), None):
            raise wrong_state(_explain_pending(pending, is_first=pending is attempts[0]))
        if not attempts or (attempts[-1].cancels and not prepared.cancels):
            raise wrong_state("The transfer is being cancelled, so it cannot be sped up.")
        newest = attempts[-1].transaction
        if prepared.cancels:
            newest = build_cancellation(newest, bytes.fromhex(transfer.account.address[2:]))
            newest = replace(newest, gas=prepared.cancellation_gas or newest.gas)
        replacement = raise_fees(newest, prepared.rise)
        if prepared.market is not None:
            replacement = fees.at_least_market(replacement, prepared.market)
        if prepared.balance is not None:
            check_replacement_funds(transfer, replacement, prepared.balance)
        return request_attempt(
            transfer, replacement, actor=actor, description=description, signed_call=signed_call
        )


def check_replacement_funds(transfer: Transfer, replacement: EvmTransaction, balance: int) -> None:
    """Raise ServiceError 2029 unless `balance`, in wei, covers the replacement's value and maximum fee."""
    # Later transfers are not counted, because they cannot be mined before this one.
    if (cost := fees.max_cost(replacement)) > balance:
        has, needs = (format_decimal(wei, COIN_DECIMALS) for wei in (balance, cost))
        raise wrong_state(
            f"insufficient funds: {transfer.account.address} has {has} of the chain's coin, and the"
            f" replacement needs {needs} including its maximum fee."
        )


def request_attempt(
    transfer: Transfer,
    unsigned: EvmTransaction,
    *,
    actor: Actor,
    description: str,
    signed_call: SignedHttpRequest | None = None,
) -> TssRequest:
    """Request the signature of another transaction for a transfer's nonce. The account must be locked."""
    rows = Attempt.objects.filter(transfer=transfer).exclude(state=AttemptState.VOID)
    replaced = rows.select_related("request__target_group").latest("id").request
    request = services.create_sign_request(
        transfer.account,
        [unsigned],
        actor=actor,
        description=description,
        target_group_id=usable_group_id(transfer.vault, replaced.target_group),
        external_id=replaced.external_id,
        signed_call=signed_call,
        replaces=replaced,
    )
    attempt = services.add_attempt(
        transfer, request, unsigned, withheld=not has_provider(transfer.account.chain_id)
    )
    action = "cancellation" if attempt.cancels else "speed-up"
    actor.record_audit_event(
        "transfer.replacement_requested",
        f"transfer:{transfer.pk}",
        {"request": request.pk, "kind": action},
        transfer.organisation_id,
    )
    wake_account(transfer.account)
    return request


def prepare_gap_filler(account: Account, nonce: int) -> PreparedTransfers:
    """Prepare a transfer of nothing to the account itself. Call this outside a transaction."""
    description = f"Fills the gap at nonce {nonce}, so that later transfers of this account can be mined."
    order = TransferOrder(
        EvmCall(bytes.fromhex(account.address[2:]), 0, b""), description=description, nonce=nonce
    )
    return prepare_transfers(account.vault, account.chain_id, accounts.sender_of(account), [order])


def fill_gap(prepared: PreparedTransfers, *, actor: Actor = lifecycle.ACTOR) -> Transfer:
    """Create a gap filler. Raises ServiceError like `create_transfers`, and 2029 if the gap has closed."""
    (row,) = prepared.rows
    nonce = row.transaction.nonce
    with services.locked_account(prepared.vault, prepared.chain_id, prepared.sender) as account:
        if queue.live_attempts(account, nonce).filter(transfer__nonce=nonce).exists():
            raise wrong_state(f"Another transfer has taken nonce {nonce}, so there is no gap to fill.")
        # The group that signs the neighbouring transfers is the one that knows why the filler is needed.
        nearby = Attempt.objects.filter(transfer__account=account, transfer__nonce__gte=nonce)
        neighbour = nearby.select_related("request__target_group").last()
        (filler,) = services.create_transfers(
            prepared,
            actor=actor,
            description=row.order.description,
            target_group_id=usable_group_id(
                prepared.vault, neighbour.request.target_group if neighbour else None
            ),
            fills_gap=True,
        )
        return filler


def usable_group_id(vault: Vault, preferred: Group | None) -> str:
    """Return the id of `preferred` if it can sign, or else of the oldest Signing group, or else ""."""
    groups = vault.groups.filter(type=GroupType.SIGNING, status=GroupStatus.VALID, retired_at=None)
    ids = list(groups.order_by("created_at").values_list("pk", flat=True))
    return str(preferred.pk if preferred and preferred.pk in ids else next(iter(ids), ""))


def _check_replaceable(transfer: Transfer) -> None:
    if not transfer.is_open:
        raise wrong_state(f"The transfer is {transfer.state}, which is final.")
    if transfer.outcome:
        raise wrong_state(f"Block {transfer.block_number} has already used the transfer's nonce.")


def _find_cancellable_request(transfer: Transfer) -> TssRequest | None:
    """Return the transfer's only request if signing has not begun. Raises 2029 for a row of a batch."""
    attempts = list(Attempt.objects.filter(transfer=transfer).select_related("request"))
    request = attempts[0].request
    if len(attempts) > 1 or request.state not in CANCELLABLE_STATES or request.ceremonies.exists():
        return None
    if request.transfer_attempts.count() > 1:
        message = (
            f"The transfer is part of a batch, which can be cancelled only as a whole: request {request.pk}."
        )
        raise ServiceError(ErrorCode.WRONG_STATE, message)
    return request


def _cancel_unsigned(transfer: Transfer, request: TssRequest, actor: Actor) -> TssRequest:
    """Cancel a transfer together with its only request. Raises ServiceError 2029 if it has started."""
    cancelled = cancel_request(actor=actor, request=request)
    if not cancelled.ceremonies.exists():
        Attempt.objects.filter(transfer=transfer).update(state=AttemptState.VOID)
        reason = f"Request {request.pk} was cancelled before it was signed."
        lifecycle.change_transfer(transfer, to=TransferState.CANCELLED, reason=reason)
    return cancelled


def _explain_pending(attempt: Attempt, *, is_first: bool) -> str:
    if is_first:
        return f"The transfer is not signed yet (request {attempt.request_id}). Try again later."
    return (
        f"Request {attempt.request_id} already replaces the transfer. Approve or cancel that request first."
    )
