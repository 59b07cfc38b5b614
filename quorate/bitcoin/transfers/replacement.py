"""Speeding up and cancelling a transfer, each with another transaction that spends its anchor."""

from dataclasses import dataclass

from quorate.bitcoin import accounts
from quorate.bitcoin.models import BitcoinAttempt, BitcoinTransfer, Coin
from quorate.bitcoin.provider import MIN_RATE, BitcoinProvider
from quorate.bitcoin.representation import format_rate
from quorate.bitcoin.transfers import signing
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
    """A replacement with the fees that the caller named, the least rise in percent, and the market's rate."""

    transfer: BitcoinTransfer
    cancels: bool
    fees: BitcoinFees
    rise: int
    market_rate: int


def prepare_replacement(
    transfer: BitcoinTransfer, *, cancels: bool, rise: int | None = None, fees: BitcoinFees | None = None
) -> PreparedReplacement:
    """Read the market's rate for `replace_transfer`, outside a transaction. Raises ServiceError."""
    fees, market_rate = fees or BitcoinFees(), 0
    if rise is not None and fees.rate:
        raise invalid("rise", "must be omitted if fee_rate is given")
    with as_api_errors():
        rise = choose_rise(rise)
    attempts.check_replaceable(transfer)
    # A request that has not started can be cancelled while the provider is down.
    if not (fees.rate or (cancels and attempts.find_cancellable_request(transfer))):
        market_rate = BitcoinProvider(transfer.account.network).estimate_rate() or 0
    return PreparedReplacement(transfer, cancels, fees, rise, market_rate)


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
            return attempts.cancel_unsigned(transfer, request, actor)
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
        actor.record_audit_event(
            "transfer.replacement_requested", f"transfer:{transfer.pk}", detail, transfer.organisation_id
        )
    return attempt.request


def fund_replacement(prepared: PreparedReplacement) -> Funding:
    """Return a transaction that outbids the earlier ones. The payments never shrink. Raises ServiceError."""
    transfer, named = prepared.transfer, prepared.fees.rate
    dearest = max(attempts.list_replaced(transfer, cancels=prepared.cancels), key=lambda each: each.fee)
    # Mempools also compare the rates, and the true one is higher if a signature is shorter than estimated.
    least_rate = dearest.fee_rate + max(MIN_RATE, dearest.fee_rate // 50)
    raised = dearest.fee_rate + fee_increase(dearest.fee_rate, prepared.rise)
    funding = CoinSelector(
        transfer,
        () if prepared.cancels else transfer.payments,
        named or max(least_rate, raised, prepared.market_rate),
        transfer.max_fee if prepared.fees.maximum is None else prepared.fees.maximum,
        replaced_fee=dearest.fee,
    ).fund(_load_unspent_inputs(transfer, dearest))
    least_rate = max(least_rate, -(-dearest.fee * 1000 // funding.virtual_size) + MIN_RATE)
    if named and named < least_rate:
        raise invalid("fee_rate", f"must be at least {format_rate(least_rate)} to replace the transaction")
    return funding


def _load_unspent_inputs(transfer: BitcoinTransfer, attempt: BitcoinAttempt) -> list[Coin]:
    accounts.get_current_cursor(transfer.account.network)
    rows = transfer.account.coins.filter(outpoint__in=attempt.inputs, spent_by=None, awaits_rescan=False)
    found = {each.outpoint: each for each in rows.select_related("parent", "address__account")}
    if transfer.anchor not in found:
        raise wrong_state(f"The anchor {transfer.anchor} is spent, or is in a block that needs a rescan.")
    return [found[each] for each in attempt.inputs if each in found]
