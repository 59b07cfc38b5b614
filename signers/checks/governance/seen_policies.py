"""What this node's holder has seen of each vault's policy and address book (R12).

A node also enforces a policy that its holder was never shown: a first policy that an older release has pinned
or that a passkey has approved, the policy of a vault that the node has joined, and a change that the other
holders have approved. The approvers and the entries of an address book are therefore recorded one by one.
"""

from collections.abc import Iterable, Iterator
from dataclasses import replace
from functools import lru_cache
from hashlib import sha256
from typing import Any

from signers.checks.checked_request import CheckedRequest
from signers.checks.intent_checks import load_vault_policy
from signers.errors import RefusalError
from signers.store.store import NodeStore
from signers.store.tables.facts import Fact
from wire.codec.canonical_json import canonical_bytes
from wire.policy.address_book import EMPTY_ADDRESS_BOOK, AddressBook
from wire.policy.approvers import Approver
from wire.policy.vault_policy import VaultPolicy, policy_hash
from wire.summaries.descriptor_previews import has_unlisted_previews
from wire.summaries.policy_changes import MAX_ADDRESS_BOOK_ROWS, address_book_changes
from wire.trust_anchor import TrustAnchor


def find_policy(store: NodeStore, anchor: TrustAnchor) -> VaultPolicy | None:
    """Return the policy that this node enforces in a vault, or None if it has not received all of it."""
    # The node keeps no request on which its holder did not vote, and a backup has only the history.
    past = (each for digest in store.history.digests(anchor.vault_id) for each in store.history.get([digest]))
    texts = (each.new_policy or each.policy for each in past)
    text = next((text for text in texts if policy_hash(text.encode()) == anchor.policy_hash), "")
    if not (text := text or store.requests.find_policy(anchor.policy_hash)):
        return None
    try:
        return load_vault_policy(store.attachments, text)
    except RefusalError:
        return None


def record_approved(store: NodeStore, request: CheckedRequest) -> None:
    """Record what the description of a request has shown to the holder who approves it."""
    vault_id, digest, is_first = request.intent.vault_id, request.digest.hex(), request.intent.source is None
    old = EMPTY_ADDRESS_BOOK if is_first else request.policy.book
    rows = address_book_changes(old, new := (request.new_policy or request.policy).book)
    # A description that leaves out changes vouches for none of them, so the holder confirms the policy later.
    if len(rows) > MAX_ADDRESS_BOOK_ROWS or has_unlisted_previews(rows):
        return
    if is_first:
        store.facts.add(Fact(f"read policy {vault_id}", digest, request.intent.request_id, 0))
    if rows:
        _record_entries(store, vault_id, new, old)
    earlier = () if is_first else request.policy.approvers
    _record_approvers(store, vault_id, {*(request.new_policy or request.policy).approvers} - {*earlier})


def record_read(store: NodeStore, policy: VaultPolicy, shown: AddressBook) -> None:
    """Record that the holder has read a policy, with the `shown` entries of its address book."""
    with store.database.exclusive_transaction():
        store.facts.add(Fact(f"read policy {policy.vault_id}", policy.hash().hex(), "", 0))
        _record_entries(store, policy.vault_id, shown)
        _record_approvers(store, policy.vault_id, policy.approvers)
        store.log("policy_read", f"the holder read policy {policy.hash().hex()} of vault {policy.vault_id}")


def list_unread_vaults(store: NodeStore, vault_id: str = "") -> list[str]:
    """Return those of all vaults, or of one, whose whole policy a person who holds this node never saw."""
    return store.facts.list_unread_vaults(vault_id) if store.card().kind != "service" else []


def iterate_readable(store: NodeStore) -> Iterator[str]:
    """Yield the unread vaults whose policy this node has received, so that its holder can read it."""
    anchors = map(store.anchors.unauthenticated, list_unread_vaults(store))
    return (each.vault_id for each in anchors if each and find_policy(store, each))


def find_unread(store: NodeStore, vault_id: str, book: AddressBook) -> AddressBook:
    """Return the entries of a vault's address book that the holder has not seen."""
    seen = _load_seen(store, vault_id) if book else set()
    lists = ([entry for key, entry in each.items() if key not in seen] for each in _index_entries(book))
    return AddressBook(*map(tuple, lists))


def load_seen_book(store: NodeStore, vault_id: str, book: AddressBook) -> AddressBook | None:
    """Return an address book as far as the holder has seen it, or None if that is all of it.

    A service signer has nobody to show it to, and does not protect against the coordinator (R1).
    """
    if store.card().kind == "service" or not (unread := find_unread(store, vault_id, book)):
        return None
    hidden = {*unread.payees, *unread.tokens, *unread.contracts}
    # A native coin keeps its entry, because it would otherwise get its built-in symbol and decimals.
    coins = (replace(each, symbol=f"unread {each.symbol}") for each in unread.tokens if not each.contract)
    return AddressBook(
        tuple(each for each in book.payees if each not in hidden),
        (*(each for each in book.tokens if each not in hidden), *coins),
        tuple(each for each in book.contracts if each not in hidden),
    )


def list_unread_approvers(store: NodeStore, policy: VaultPolicy) -> list[Approver]:
    """Return the listed approvers that the holder has not seen (R42). A service signer has no holder."""
    if not policy.approvers or store.card().kind == "service":
        return []
    seen = {fact.digest for fact in _about(store, "seen approver", policy.vault_id)}
    return [each for each in policy.approvers if sha256(each.encode()).hexdigest() not in seen]


def _record_approvers(store: NodeStore, vault_id: str, approvers: Iterable[Approver]) -> None:
    for each in approvers:
        store.facts.add(Fact(f"seen approver {vault_id}", sha256(each.encode()).hexdigest(), "", 0))


def _record_entries(
    store: NodeStore, vault_id: str, book: AddressBook, old: AddressBook = EMPTY_ADDRESS_BOOK
) -> None:
    """Record the entries of `book` that `old` lacks, because a list of changes has only those."""
    keys = {key for each in _index_entries(book) for key in each} - _load_seen(store, vault_id)
    if keys := keys.difference(*_index_entries(EMPTY_ADDRESS_BOOK if old.is_missing else old)):
        value = " ".join(sorted(keys))
        store.facts.add(Fact(f"seen entries {vault_id}", sha256(value.encode()).hexdigest(), "", 0, value))


def _load_seen(store: NodeStore, vault_id: str) -> set[str]:
    return {key for fact in _about(store, "seen entries", vault_id) for key in fact.value.split()}


def _about(store: NodeStore, kind: str, vault_id: str) -> list[Fact]:
    return store.facts.about(f"{kind} {vault_id}")


@lru_cache(maxsize=8)
def _index_entries(book: AddressBook) -> list[dict[str, Any]]:
    """Return the recipients, the tokens and the contracts, each by the hash of its entry."""
    return [
        {sha256(canonical_bytes([kind, entry.to_json()])).hexdigest(): entry for entry in entries}
        for kind, entries in (("payee", book.payees), ("token", book.tokens), ("contract", book.contracts))
    ]
