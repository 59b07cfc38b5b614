"""The description of a vault's policy and address book, for the node's page and the command line (R12)."""

from contextlib import suppress
from dataclasses import replace
from typing import NamedTuple

from signers.checks.governance import seen_policies
from signers.checks.rules.spending_limits import ANYBODY, SpendingLimits
from signers.errors import NodeError, refuse_on_error
from signers.store.store import NodeStore
from wire.policy.address_book import EMPTY_ADDRESS_BOOK, AddressBook
from wire.policy.vault_policy import VaultPolicy
from wire.summaries.descriptor_previews import add_previews, preview_lines
from wire.summaries.policy_changes import address_book_changes, describe_approver, describe_settings
from wire.trust_anchor import TrustAnchor

Rows = list[tuple[str, str]]


class PolicyDescription(NamedTuple):
    """A vault's policy as labelled rows by heading. `is_read` means that the holder has seen all of it.

    `shown` is the address book without the contracts whose descriptors this node has not received.
    """

    policy: VaultPolicy
    shown: AddressBook
    sections: dict[str, Rows]
    is_read: bool

    @property
    def key(self) -> str:
        """Return a text that changes with the policy, and whenever a descriptor arrives."""
        return f"{self.policy.hash().hex()} {len(self.shown.contracts)}"


def describe_policy(store: NodeStore, anchor: TrustAnchor) -> PolicyDescription:
    """Describe the policy that this node enforces in a vault. Raises NodeError `policy_missing`."""
    if (policy := seen_policies.find_policy(store, anchor)) is None:
        raise NodeError(
            "policy_missing",
            f"your node has not received the policy of vault {store.vault_names.label(anchor.vault_id)} yet:"
            " keep it running, and try again after the vault's next request",
        )
    book = policy.book
    absent = [
        each for each in book.contracts if each.descriptor and not store.attachments.has(each.descriptor)
    ]
    shown = AddressBook(
        book.payees, book.tokens, tuple(each for each in book.contracts if each not in absent)
    )
    unread = seen_policies.find_unread(store, anchor.vault_id, shown)
    strangers = seen_policies.list_unread_approvers(store, policy)
    unpinned = [each for each in policy.approvers if each.id in store.pins.removed()]
    sections = {
        "Approvers that you have not read (compare each fingerprint with its owner)": [
            describe_approver(each) for each in strangers
        ],
        "Approvers": [describe_approver(x) for x in policy.approvers if x not in (*strangers, *unpinned)],
        "Approvers whom you have unpinned, and whom your node does not count": [
            describe_approver(each) for each in unpinned
        ],
        "Address book entries that you have not read": _list_with_previews(store, unread),
        "Address book": _list_with_previews(store, shown, unread),
        "Contracts whose descriptors your node has not received, and which you cannot confirm yet": (
            _list_entries(AddressBook(contracts=tuple(absent)))
        ),
        "Settings": describe_settings(policy),
    }
    is_read = not (unread or strangers or seen_policies.list_unread_vaults(store, policy.vault_id))
    return PolicyDescription(
        policy, shown, {title: rows for title, rows in sections.items() if rows}, is_read
    )


def group_unread(store: NodeStore) -> list[list[PolicyDescription]]:
    """Return the policies that the holder has not fully read, in lists that one description covers."""
    groups: dict[tuple[bytes, str], list[PolicyDescription]] = {}
    for record in store.anchors.all():
        with suppress(NodeError):
            if not (each := describe_policy(store, record.anchor)).is_read:
                content = replace(each.policy, vault_id="any", predecessor=b"").encode()
                groups.setdefault((content, repr(each.sections)), []).append(each)
    return list(groups.values())


def describe_names(store: NodeStore, vault_id: str, rule: SpendingLimits, book: AddressBook) -> list[str]:
    """Return the addresses and decimals that the names and symbols of a rule stand for in a vault."""
    calls = rule.calls or ()
    names = {*(rule.to or ()), *(call.contract for call in calls)} - {ANYBODY}
    symbols = {*(rule.most or ()), *(rule.per_day or ()), *(rule.fee or ())}.union(
        *(x.symbols for x in calls)
    )
    used = AddressBook(
        tuple(each for each in book.payees if each.name in names),
        tuple(each for each in book.tokens if each.symbol in symbols),
        tuple(each for each in book.contracts if each.name in names),
    )
    unread = {*_list_entries(seen_policies.find_unread(store, vault_id, used))}
    note = " (not yet confirmed by you as part of the vault's policy)"
    return [": ".join(row) + note * (row in unread) for row in _list_entries(used)]


def _list_entries(book: AddressBook) -> Rows:
    return [(row.what, row.after) for row in address_book_changes(EMPTY_ADDRESS_BOOK, book)]


def _list_with_previews(
    store: NodeStore, book: AddressBook, without: AddressBook = EMPTY_ADDRESS_BOOK
) -> Rows:
    """Return the entries, each with what its descriptor will tell approvers. Raises RefusalError."""
    listed, rows = {*_list_entries(without)}, Rows()
    changes = (x for x in address_book_changes(EMPTY_ADDRESS_BOOK, book) if (x.what, x.after) not in listed)
    with refuse_on_error():
        for row in add_previews(changes, store.attachments.loader):
            rows.append((row.what, row.after))
            rows += (("Unverified text of its descriptor", line) for line in preview_lines(row.preview))
    return rows
