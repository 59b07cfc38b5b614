"""The daily totals of a restored node, which has forgotten what it signed after its backup (R30, R35).

The node may have signed until the moment of its restore, so its totals are unknown for 24 hours from then,
unless its holder states the missing amounts.
"""

from chains.amounts import MAX_DECIMALS, Amounts
from chains.decoders.effects import Asset
from signers.checks.rules.rule_input import mark_approved
from signers.errors import NodeError
from signers.store.store import RECORDS_LOST_AT, NodeStore
from signers.store.tables.facts import Fact
from signers.store.tables.spending import DAY_MS, SignedPayment

# An asset with its own symbol needs no address book, and limits count by symbols, whatever the chain.
_ANY_CHAIN = "stated"


def find_unknown_until(store: NodeStore, vault_id: str, now: int) -> int:
    """Return until when the vault's daily totals are unknown, or 0 if they are known.

    A service signer is exempt: it has nobody to ask, and does not protect against the coordinator (R1).
    """
    lost_at = int(store.setting(RECORDS_LOST_AT) or 0)
    if now >= lost_at + DAY_MS or store.card().kind == "service":
        return 0
    return 0 if store.facts.about(_subject(vault_id, lost_at)) else lost_at + DAY_MS


def state_missing(store: NodeStore, vault_id: str, ordinary: Amounts, approved: Amounts) -> None:
    """Add the amounts that the holder states to the vault's totals. Raises NodeError totals_known.

    `approved` is what rules with `outside_approvals` have signed, and `ordinary` is everything else.
    """
    with store.database.exclusive_transaction():
        if not (until := find_unknown_until(store, vault_id, store.now())):
            name = store.vault_names.label(vault_id)
            raise NodeError("totals_known", f"this node already knows its daily totals in vault {name}")
        lost_at = until - DAY_MS
        subject = _subject(vault_id, lost_at)
        entries = _as_entry(ordinary, lost_at), mark_approved(_as_entry(approved, lost_at))
        store.payments.add(subject, vault_id, entries)
        store.facts.add(Fact(subject, "", "", lost_at, keep_until=until))


def _as_entry(amounts: Amounts, time: int) -> SignedPayment:
    paid = ((Asset(_ANY_CHAIN, symbol=each, decimals=MAX_DECIMALS), amounts[each]) for each in amounts)
    return SignedPayment(time, frozenset(), tuple(paid))


def _subject(vault_id: str, lost_at: int) -> str:
    return f"stated payments {vault_id} {lost_at}"
