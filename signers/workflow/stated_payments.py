"""The holder's statement of what a restored node had signed, for the commands and the page (R35)."""

from collections.abc import Iterable, Sequence

from chains.amounts import MAX_DECIMALS, Amounts, format_amounts
from signers.checks.payments import lost_totals
from signers.checks.request_warnings import is_restored
from signers.checks.rules.local_policy import LocalPolicy
from signers.checks.rules.rule_advice import find_address_book
from signers.checks.rules.rule_input import add_up, keep_approved
from signers.errors import NodeError, format_utc
from signers.store.store import RECORDS_LOST_AT, NodeStore, clock
from wire.policy.address_book import EMPTY_ADDRESS_BOOK
from wire.typed_input import parse_amount, parse_symbol
from wire.user_input import UserInputError

QUESTION = (
    "Your node has forgotten what it signed after its backup was made, so your rules with a daily limit leave"
    " payments to you for 24 hours after the restore. To end that sooner, look up on the chain what else the"
    " vault has paid in the last 24 hours, and state it with its fees. Only the assets of your limits matter."
)


def list_unknown(store: NodeStore, rules: LocalPolicy) -> list[str]:
    """Return the ids of the vaults in which a rule has a daily limit whose total is unknown."""
    now = clock()
    if not lost_totals.find_unknown_until(store, "", now):
        return []
    limited = [rule for rule in rules.rules if rule.per_day is not None]
    return [
        vault_id
        for vault_id in sorted(store.anchors.vault_ids())
        if any({"*", vault_id} & {*rule.vaults} for rule in limited)
        and lost_totals.find_unknown_until(store, vault_id, now)
    ]


def describe_known(store: NodeStore, vault_id: str) -> str:
    """Return what the node knows of the vault's last 24 hours, which the holder must not state again."""
    anchor = store.anchors.unauthenticated(vault_id)
    book = (anchor and find_address_book(store, anchor)) or EMPTY_ADDRESS_BOOK
    payments = store.payments.last_24_hours(vault_id, clock(), "")
    text = _describe(add_up(payments, book), add_up(keep_approved(payments), book))
    restored = format_utc(int(store.setting(RECORDS_LOST_AT) or 0))
    return f"Your node was restored at {restored}. In the last 24 hours, it knows of {text}."


def parse_amounts(typed: Iterable[str], rules: LocalPolicy) -> Amounts:
    """Parse texts such as "0.5 ETH", in the assets that daily limits name. Raises NodeError bad_amount."""
    symbols = [symbol for rule in rules.rules for symbol in rule.per_day or ()]
    amounts: dict[str, int] = {}
    for text in map(str.strip, typed):
        # A number may have spaces between its digits, and a symbol between its words.
        words = text.split()
        size = next((n for n, word in enumerate(words) if any(map(str.isalpha, word))), len(words))
        try:
            if not 0 < size < len(words):
                raise UserInputError('must be an amount and its asset, such as "0.5 ETH"')
            amount = parse_amount(" ".join(words[:size]), MAX_DECIMALS)
        except UserInputError as error:
            raise NodeError("bad_amount", f'"{text}" {error}') from None
        try:
            symbol = parse_symbol(" ".join(words[size:]), symbols)
        except UserInputError:
            known = ", ".join(dict.fromkeys(symbols)) or "none"
            problem = f'"{text}" must be in one asset that your daily limits name: {known}'
            raise NodeError("bad_amount", problem) from None
        amounts[symbol] = amounts.get(symbol, 0) + amount
    return amounts


def state(store: NodeStore, vault_ids: Sequence[str], ordinary: Amounts, approved: Amounts) -> str:
    """Add the amounts to the totals of each vault, or of none, and describe them. Raises NodeError."""
    text = _describe(ordinary, approved)
    with store.database.exclusive_transaction():
        for vault_id in vault_ids:
            lost_totals.state_missing(store, vault_id, ordinary, approved)
            store.log("payments_stated", f"the holder stated that vault {vault_id} had also paid {text}")
    remains = " Your rules stay suspended until you resume them." * is_restored(store, clock())
    return f"Your node has added {text}, and knows these totals again.{remains}"


def _describe(ordinary: Amounts, approved: Amounts) -> str:
    later = f", and {format_amounts(approved)} after outside approvals" if approved else ""
    return (format_amounts(ordinary) or "no ordinary payment") + later
