"""The fees that mempools demand of a transaction and of its replacement (BIP 125)."""

import re
from decimal import Decimal

from chains.bitcoin.transfers import DECIMALS
from quorate.bitcoin.models import BitcoinAttempt
from quorate.bitcoin.provider import MIN_RATE, BitcoinProvider, RelayPolicy
from quorate.bitcoin.representation import format_btc, format_rate
from vaults.errors import invalid

_SATOSHIS, _COINS = r"(\d{1,16})\b", r"(\d{1,8}\.\d{1,8})"
# These are the words of Bitcoin Knots 29.4, which derives from Bitcoin Core.
_BELOW_FLOOR = re.compile(rf"fee not met, \d+ < {_SATOSHIS}")
_BELOW_RIVALS = re.compile(rf"less fees than conflicting txs; [\d.]+ < {_COINS}")
_BELOW_INCREMENT = re.compile(rf"not enough additional fees to relay; {_COINS} < {_COINS}")
_BELOW_RATE = re.compile(rf"<= old feerate {_COINS} BTC/kvB")


def choose_rate(network: str, named: int | None) -> int:
    """Return a new transfer's rate, which the mempool accepts. Raises ServiceError."""
    provider = BitcoinProvider(network)
    if (rate := named or provider.estimate_rate()) is None:
        raise invalid("fee_rate", "is required, because the RPC provider has no estimate")
    check_floor(named, policy := provider.read_relay_policy())
    return max(rate, policy.floor)


def check_floor(named: int | None, policy: RelayPolicy) -> None:
    if named and named < policy.floor:
        raise invalid(
            "fee_rate",
            f"must be at least {format_rate(policy.floor)} sat/vB, or the network will not relay the"
            " transaction",
        )


def outbid_rate(rival: BitcoinAttempt) -> int:
    """Return a rate above the rival's, whose true rate is higher if a signature is shorter than estimated."""
    return rival.fee_rate + max(MIN_RATE, rival.fee_rate // 50)


def find_least_rate(rival: BitcoinAttempt, replaced_fee: int, size: int, increment: int = MIN_RATE) -> int:
    """Return the lowest rate at which a transaction of this size outbids a rival, and `replaced_fee`."""
    return max(outbid_rate(rival), -(-replaced_fee * 1000 // size) + increment)


def read_demanded_fee(attempt: BitcoinAttempt) -> int:
    """Return the fee that the provider's refusal of the attempt names as the one to outbid, or 0."""
    if found := _BELOW_FLOOR.search(attempt.refusal):
        return int(found[1])
    if found := _BELOW_RIVALS.search(attempt.refusal):
        return _parse_coins(found[1])
    if found := _BELOW_INCREMENT.search(attempt.refusal):
        return attempt.fee - _parse_coins(found[1]) + _parse_coins(found[2])
    found = _BELOW_RATE.search(attempt.refusal)
    return _parse_coins(found[1]) * attempt.virtual_size // 1000 if found else 0


def advise_fee(attempt: BitcoinAttempt) -> str:
    """Return the sentence that says which fee a refused attempt needs, or "" if the fee is not the cause."""
    if not (demanded := read_demanded_fee(attempt)):
        return ""
    rate = find_least_rate(attempt, max(demanded, attempt.fee), attempt.virtual_size)
    action = "Cancel the transfer again" if attempt.cancels else "Speed it up"
    fee = format_btc(-(-rate * attempt.virtual_size // 1000))
    return f" {action} with a fee_rate of at least {format_rate(rate)} sat/vB, which is a fee of {fee} BTC."


def _parse_coins(text: str) -> int:
    return int(Decimal(text).scaleb(DECIMALS))
