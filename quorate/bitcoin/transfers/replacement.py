"""Speeding up and cancelling a transfer, each with another transaction that spends its anchor."""

from dataclasses import dataclass, field, replace

from quorate.bitcoin import accounts
from quorate.bitcoin.models import BitcoinAttempt, BitcoinTransfer, Coin
from quorate.bitcoin.provider import MAX_ESTIMATE, BitcoinProvider, RelayPolicy
from quorate.bitcoin.representation import format_btc, format_rate
from quorate.bitcoin.transfers import mempool_fees, signing
from quorate.bitcoin.transfers.funding import CoinSelector, Funding, encode_psbt
from quorate.payments import attempts
from tss.models import TssRequest
from vaults.actors import Actor
from vaults.errors import as_api_errors, invalid, wrong_state
from wire.signing.bitcoin_request import BitcoinFees
from wire.signing.fee_bump import choose_rise, fee_increase
from wire.signing.signed_request import SignedHttpRequest


@dataclass(frozen=True)
class PreparedReplacement:
    """A replacement with the fees that the caller named, the least rise in percent, and the market's rate.

    `mempool_fee` is what the mempool demands that it outbids, which includes the fees of descendants.
    """

    transfer: BitcoinTransfer
    cancels: bool
    fees: BitcoinFees
    rise: int
    market_rate: int = 0
    policy: RelayPolicy = field(default_factory=RelayPolicy)
    mempool_fee: int = 0


def prepare_replacement(
    transfer: BitcoinTransfer, *, cancels: bool, rise: int | None = None, fees: BitcoinFees | None = None
) -> PreparedReplacement:
    """Read what `replace_transfer` needs from the provider, outside a transaction. Raises ServiceError."""
    fees = fees or BitcoinFees()
    if rise is not None and fees.rate:
        raise invalid("rise", "must be omitted if fee_rate is given")
    with as_api_errors():
        rise = choose_rise(rise)
    attempts.check_replaceable(transfer)
    # A request that has not started can be cancelled while the provider is down.
    if cancels and attempts.find_cancellable_request(transfer):
        return PreparedReplacement(transfer, cancels, fees, rise)
    provider, rivals = BitcoinProvider(transfer.account.network), list(transfer.attempts.order_by("-id"))
    estimate = 0 if fees.rate else provider.estimate_rate() or 0
    mempool_fees.check_floor(fees.rate, policy := provider.read_relay_policy())
    if (mempool_fee := provider.find_replaced_fee([each.transaction_hash for each in rivals])) is None:
        mempool_fee = max(map(mempool_fees.read_demanded_fee, rivals), default=0)
    return PreparedReplacement(
        transfer, cancels, fees, rise, max(estimate, policy.floor), policy, mempool_fee
    )


def replace_transfer(
    prepared: PreparedReplacement,
    *,
    actor: Actor,
    description: str = "",
    signed_call: SignedHttpRequest | None = None,
) -> TssRequest:
    """Speed up or cancel a transfer, and return the Sign request that was created or cancelled.

    Raises ServiceError like `create_request`, and 2029 if the transfer cannot be replaced.
    """
    transfer = prepared.transfer
    with signing.locked_transfer(transfer):
        attempts.check_replaceable(transfer)
        if prepared.cancels and (request := attempts.find_cancellable_request(transfer)):
            return attempts.cancel_unsigned(transfer, request, actor, description)
        replaced = attempts.list_replaced(transfer, cancels=prepared.cancels)[-1].request
        attempt = signing.request_attempt(
            transfer,
            encode_psbt(transfer, fund_replacement(prepared)),
            actor=actor,
            description=description,
            target_group_id=attempts.usable_group_id(transfer.vault, replaced.target_group),
            signed_call=signed_call,
            cancels=prepared.cancels,
            replaces=replaced,
        )
        detail = {"request": attempt.request_id, "kind": "cancellation" if attempt.cancels else "speed-up"}
        actor.record_change("transfer.replacement_requested", transfer, detail)
    return attempt.request


def fund_replacement(prepared: PreparedReplacement) -> Funding:
    """Return a transaction that outbids the earlier ones. Raises ServiceError.

    Payments of named amounts never shrink. An order without an amount keeps its coins, which pay the fee.
    """
    transfer, named = prepared.transfer, prepared.fees.rate
    dearest = max(attempts.list_replaced(transfer, cancels=prepared.cancels), key=lambda each: each.fee)
    least_rate, replaced_fee = mempool_fees.outbid_rate(dearest), max(dearest.fee, prepared.mempool_fee)
    raised = dearest.fee_rate + fee_increase(dearest.fee_rate, prepared.rise)
    selector = CoinSelector(
        transfer,
        () if prepared.cancels else transfer.payments,
        named or max(least_rate, raised, prepared.market_rate),
        transfer.max_fee if prepared.fees.maximum is None else prepared.fees.maximum,
        replaced_fee=replaced_fee,
    )
    kept = _load_unspent_inputs(transfer, dearest)
    funding = selector.spend_whole(kept) if transfer.kind and not prepared.cancels else selector.fund(kept)
    size, increment = funding.virtual_size, prepared.policy.increment
    least_rate = mempool_fees.find_least_rate(dearest, replaced_fee, size, increment)
    others = " and those that spend its outputs" if replaced_fee > dearest.fee else ""
    if named and named < least_rate:
        raise invalid(
            "fee_rate", f"must be at least {format_rate(least_rate)} to replace the transaction{others}"
        )
    if (funding.fee - replaced_fee) * 1000 < increment * size:
        return fund_replacement(replace(prepared, market_rate=least_rate))
    # A recipient or the provider decides this fee, so it has the same limit as an estimate.
    if others and least_rate > MAX_ESTIMATE and not (named or prepared.fees.maximum or transfer.max_fee):
        raise invalid(
            "max_fee",
            f"is required, because replacing the transaction{others} costs {format_btc(funding.fee)} BTC",
        )
    return funding


def _load_unspent_inputs(transfer: BitcoinTransfer, attempt: BitcoinAttempt) -> list[Coin]:
    accounts.get_current_cursor(transfer.account.network)
    rows = transfer.account.coins.filter(outpoint__in=attempt.inputs, spent_by=None, awaits_rescan=False)
    found = {each.outpoint: each for each in rows.select_related("parent", "address__account")}
    if transfer.anchor not in found:
        raise wrong_state(f"The anchor {transfer.anchor} is spent, or is in a block that needs a rescan.")
    return [found[each] for each in attempt.inputs if each in found]
