"""Speeding up and cancelling a transfer, and filling a nonce gap.

Each is a new transaction for an existing nonce, which the holders or their rules approve like any other.
"""

import json
from collections.abc import Iterator, Sequence
from contextlib import contextmanager
from dataclasses import dataclass, replace

from django.db.models import F

from chains.amounts import format_decimal
from chains.decoders.ethereum import ACCESS_LIST, DYNAMIC_FEE, LEGACY, EvmTransaction
from quorate.evm import accounts
from quorate.evm.provider import Block, RpcProvider, has_provider
from quorate.evm.transfers import fees, gas_cap, queue, services
from quorate.evm.transfers.l1_fee import read_l1_reserve
from quorate.evm.transfers.node_fee_limit import NodeFeeLimit
from quorate.evm.transfers.preparation import (
    PreparedTransfers,
    TransferOrder,
    check_named_gas,
    choose_gas,
    estimate_gas,
    prepare_transfers,
    read_balance,
)
from quorate.evm.transfers.wakeups import wake_account
from quorate.payments import lifecycle
from quorate.payments.attempts import (
    cancel_unsigned,
    check_replaceable,
    find_cancellable_request,
    find_newest,
    list_replaced,
    usable_group_id,
)
from quorate.payments.errors import ProviderRefusal
from quorate.payments.models import Account, Attempt, AttemptState, Transfer
from tss.models import TssRequest
from vaults import policies
from vaults.actors import Actor
from vaults.errors import as_api_errors, invalid, wrong_state
from wire.signing.fee_bump import (
    MIN_RISE,
    build_cancellation,
    choose_rise,
    outbids,
    raise_fees,
)
from wire.signing.signed_request import SignedHttpRequest, SignedRequestChain
from wire.signing.transfer_request import COIN_DECIMALS, EvmCall, FeeChoice


@dataclass(frozen=True)
class PreparedReplacement:
    """A replacement with the chain's current state, which is left open without an RPC provider.

    `rise` is the fee increase in percent if the caller named one. `gas` is the new gas limit, if any.
    `balance` and `l1_reserve` are in wei. `estimate` is the gas that a speed-up needs now, if that is known.
    `named` has the fees if the caller chose them. Without a tip, they mean a transaction of type 0.
    """

    transfer: Transfer
    cancels: bool
    rise: int | None
    market: fees.MarketFees | None = None
    gas: int | None = None
    balance: int | None = None
    l1_reserve: int = 0
    warnings: Sequence[str] = ()
    estimate: int | None = None
    named: FeeChoice | None = None


def prepare_replacement(
    transfer: Transfer, *, cancels: bool, rise: int | None = None, named: FeeChoice | None = None
) -> PreparedReplacement:
    """Read the fees and the gas for `replace_transfer`, outside a transaction. Raises ServiceError."""
    with as_api_errors():
        choose_rise(rise)
    check_replaceable(transfer)
    chain_id, address = transfer.account.chain_id, transfer.account.address
    # A request that has not started can be cancelled while the provider is down.
    if not has_provider(chain_id) or (cancels and find_cancellable_request(transfer)):
        return PreparedReplacement(transfer, cancels, rise, named=named)
    provider = RpcProvider(chain_id)
    head = provider.latest_block()
    market = fees.read_market_fees(provider, head)
    balance = read_balance(provider, address, queue.COIN, head.number)
    newest = find_newest(list(Attempt.objects.filter(transfer=transfer, cancels=False)))
    unsigned, estimate, warnings = newest.transaction, None, list[str]()
    if cancels:
        # The original's gas limit may be the very reason why providers refuse it.
        unsigned = build_cancellation(unsigned, bytes.fromhex(address[2:]))
        gas = choose_gas(provider, head, address, estimate_gas(provider, address, unsigned))
    else:
        gas, estimate, warnings = estimate_again(provider, head, newest)
    if named and named.gas is not None:
        gas, warnings = named.gas, []
        check_named_gas(provider, head, accounts.sender_of(transfer.account), replace(unsigned, gas=gas))
        if gas < (estimate or 0):
            raise invalid("gas", f"must be at least {estimate} for this transaction")
    l1_reserve = read_l1_reserve(provider, [replace(unsigned, gas=gas)])
    return PreparedReplacement(
        transfer, cancels, rise, market, gas, balance, l1_reserve, warnings, estimate, named
    )


def estimate_again(provider: RpcProvider, head: Block, attempt: Attempt) -> tuple[int, int | None, list[str]]:
    """Return the gas limit for a speed-up of the attempt, the estimate if there is one, and warnings.

    A gas limit that the caller named stays, because nodes compare it with the caller's signed request.
    Raises `ProviderUnavailable`.
    """
    address, gas = attempt.transfer.account.address, attempt.transaction.gas
    try:
        estimate = estimate_gas(provider, address, attempt.transaction)
    except ProviderRefusal as refusal:
        # The transaction may depend on an earlier one that is not mined yet, so this is no reason to refuse.
        problem = refusal.message.rstrip(".")
        return gas, None, [f"The gas limit stays {gas}, because the transaction would fail now: {problem}."]
    if (named := is_gas_named(attempt)) is False:
        gas = gas_cap.limit_gas(provider, head, address, max(gas, fees.add_gas_headroom(estimate)))
        reason = "the chain allows no more"
    else:
        reason = "the caller named it" if named else "the caller may have named it"
    if estimate <= gas:
        return gas, estimate, []
    warning = (
        f"The transaction now needs {estimate} gas, but its gas limit is {gas}, because {reason}. It will"
        " probably be refused or run out of gas. Cancel the transfer, and create a new one."
    )
    return gas, estimate, [warning]


def is_gas_named(attempt: Attempt) -> bool | None:
    """Return whether the caller named the attempt's gas limit, or None if that is not known."""
    if attempt.gas_named is not None:
        return attempt.gas_named
    # Release 0.3.0 did not record this, but it stored the HTTP request of a transfer from the REST API.
    if not (signed := attempt.transfer.attempts.earliest("id").request.signed_request):
        return None
    body = SignedRequestChain.parse(signed.encode()).calls[0].message.split(b"|", 4)[-1]
    return json.loads(body).get("gas") is not None


@contextmanager
def locked_transfer(transfer: Transfer) -> Iterator[None]:
    """Open a transaction in which the transfer and its account are locked, and reload the transfer."""
    with services.locked_account(
        transfer.vault, transfer.account.chain_id, accounts.sender_of(transfer.account)
    ):
        # The UPDATE locks the transfer, which must happen before its request is locked.
        Transfer.objects.filter(pk=transfer.pk).update(version=F("version"))
        transfer.refresh_from_db()
        yield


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
    with locked_transfer(transfer):
        check_replaceable(transfer)
        if prepared.cancels and (request := find_cancellable_request(transfer)):
            return cancel_unsigned(transfer, request, actor, description)
        attempts = list_replaced(transfer, cancels=prepared.cancels)
        fee_limit = NodeFeeLimit.of(policies.current_policy(transfer.vault).book, transfer.account.chain_id)
        replacement = _choose_replacement(prepared, attempts[-1], fee_limit)
        if prepared.balance is not None:
            check_replacement_funds(transfer, replacement, prepared.balance, prepared.l1_reserve)
        warnings = (*prepared.warnings, *fee_limit.warn(replacement))
        gas_named = bool(prepared.named and prepared.named.gas) or attempts[-1].gas_named
        details = services.AttemptDetails(prepared.l1_reserve, gas_named, warnings)
        return request_attempt(
            transfer, replacement, details, actor=actor, description=description, signed_call=signed_call
        )


def _choose_replacement(
    prepared: PreparedReplacement, newest: Attempt, fee_limit: NodeFeeLimit
) -> EvmTransaction:
    """Return the replacement, without new gas headroom if that alone exceeds the balance or the fee limit."""
    roomy = _build_replacement(prepared, newest, fee_limit)
    if prepared.balance is None or prepared.estimate is None or prepared.estimate > newest.transaction.gas:
        return roomy
    kept = _build_replacement(replace(prepared, gas=None), newest, fee_limit)
    funds = prepared.balance - prepared.l1_reserve
    return min(roomy, kept, key=lambda each: (fees.max_cost(each) > funds, bool(fee_limit.warn(each))))


def _build_replacement(
    prepared: PreparedReplacement, newest: Attempt, fee_limit: NodeFeeLimit
) -> EvmTransaction:
    """Return the transaction that outbids `newest`, within the nodes' default fee limit if possible."""
    old = newest.transaction
    if prepared.cancels:
        old = build_cancellation(old, bytes.fromhex(prepared.transfer.account.address[2:]))
    # A JSON-RPC client may have named a gas limit since the estimate.
    if prepared.gas and (prepared.cancels or not newest.gas_named):
        old = replace(old, gas=prepared.gas)
    if prepared.named:
        return _apply_named_fees(old, prepared.named, prepared.market or fees.MarketFees(0, 0))
    raised = raise_fees(old, choose_rise(prepared.rise))
    if prepared.market is None:
        return raised
    min_price = raise_fees(old, prepared.rise or MIN_RISE).gas_price
    return fee_limit.fit(fees.at_least_market(raised, prepared.market), prepared.market, min_price)


def _apply_named_fees(old: EvmTransaction, named: FeeChoice, market: fees.MarketFees) -> EvmTransaction:
    """Return the transaction with exactly these fees. Raises ServiceError 2006 unless they outbid its own."""
    type = LEGACY if named.max_priority_fee_per_gas is None else DYNAMIC_FEE
    if type == LEGACY and old.access_list:
        type = ACCESS_LIST
    _, price, tip = fees.choose_prices(named, type, market)
    new = replace(old, type=type, gas_price=price, tip=tip, gas=named.gas or old.gas)
    if not outbids(new, old):
        least = raise_fees(old, MIN_RISE)
        raise invalid(
            "fee",
            f"must offer at least {least.gas_price} wei per gas, and a priority fee of"
            f" {least.tip or least.gas_price} wei, to replace the transaction",
        )
    return new


def check_replacement_funds(
    transfer: Transfer, replacement: EvmTransaction, balance: int, l1_reserve: int
) -> None:
    """Raise ServiceError 2029 unless `balance`, in wei, covers the replacement's value and all its fees."""
    # Later transfers are not counted, because they cannot be mined before this one.
    if (cost := fees.max_cost(replacement) + l1_reserve) > balance:
        has, needs = (format_decimal(wei, COIN_DECIMALS) for wei in (balance, cost))
        raise wrong_state(
            f"insufficient funds: {transfer.account.address} has {has} of the chain's coin, and the"
            f" replacement needs {needs} including its maximum fee{services.describe_l1(l1_reserve)}."
        )


def request_attempt(
    transfer: Transfer,
    unsigned: EvmTransaction,
    details: services.AttemptDetails,
    *,
    actor: Actor,
    description: str,
    signed_call: SignedHttpRequest | None = None,
) -> TssRequest:
    """Request the signature of another transaction for a transfer's nonce. The account must be locked."""
    rows = Attempt.objects.filter(transfer=transfer).exclude(state=AttemptState.VOID)
    replaced = rows.select_related("request__target_group").latest("id").request
    request = services.create_sign_request(
        transfer.vault,
        [(accounts.sender_of(transfer.account), unsigned)],
        actor=actor,
        description=description,
        target_group_id=usable_group_id(transfer.vault, replaced.target_group),
        external_id=replaced.external_id,
        signed_call=signed_call,
        replaces=replaced,
        transfers=[transfer],
    )
    attempt = services.add_attempt(
        transfer, request, unsigned, details=details, withheld=not has_provider(transfer.account.chain_id)
    )
    action = "cancellation" if attempt.cancels else "speed-up"
    actor.record_change("transfer.replacement_requested", transfer, {"request": request.pk, "kind": action})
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
