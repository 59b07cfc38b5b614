"""Vault policies: the default policy of a new vault, and applying changes to a policy (R12)."""

from collections.abc import Iterable, Mapping
from dataclasses import replace
from functools import lru_cache
from typing import Any
from uuid import UUID

from foundation.app_settings import app_settings
from vaults.approvers import complete_approvers
from vaults.descriptor_input import extract_descriptors
from vaults.errors import invalid, wrong_state
from vaults.models import PolicyAttachment, Vault
from vaults.policy_input import normalize_rules
from wire.codec.fields import WireError
from wire.intents.intent import EXPORT
from wire.policy.address_book import EMPTY_ADDRESS_BOOK, MAX_CONTRACTS, AddressBook, AttachedAddressBook
from wire.policy.attachments import MAX_ATTACHMENT_BYTES, AttachmentLoader, attachment_hash
from wire.policy.contract_descriptors import ContractDescriptors
from wire.policy.default_policy import default_policy
from wire.policy.vault_policy import OPTIONS, VaultPolicy, list_attachment_hashes, serialize_book

# Users may change these fields. The other fields identify the vault and the previous policy. `book` is the
# address book.
RULES = (
    "creators",
    "request_lifetime",
    "required_approvals",
    "export_approvals",
    "erase_grace",
    "erase_after_backup",
    "requester_votes",
    "shared_nodes",
    "book",
    "spending",
    "calls",
    "approvers",
)
_DURATION_RULES = ("request_lifetime", "erase_grace")


def initial_policy(vault_id: str) -> VaultPolicy:
    """Return the policy of a new vault, with defaults from the settings."""
    return replace(
        default_policy(vault_id),
        request_lifetime=app_settings.REQUEST_LIFETIME_MS,
        required_approvals=app_settings.REQUIRED_APPROVALS,
        erase_grace=app_settings.ERASE_GRACE_MS,
    )


def _read_attachment(hash: bytes) -> str | None:
    return PolicyAttachment.objects.filter(hash=hash.hex()).values_list("content", flat=True).first()


_ATTACHMENTS = AttachmentLoader(_read_attachment)


@lru_cache(maxsize=512)
def parse_policy(text: str) -> VaultPolicy:
    """Parse a stored policy, whose attachments load on first use. Raises CanonicalError or WireError."""
    return VaultPolicy.parse(text.encode()).with_attachments(_ATTACHMENTS)


def store_attachments(vault: Vault, texts: Iterable[str]) -> None:
    """Store attachments, in the transaction that stores a policy that names them."""
    rows = [PolicyAttachment(vault=vault, hash=attachment_hash(text).hex(), content=text) for text in texts]
    PolicyAttachment.objects.bulk_create(rows, ignore_conflicts=True)


def store_new_attachments(vault: Vault, policy: VaultPolicy) -> None:
    """Store those attachments of a policy that the vault does not have yet."""
    if policy.attachment_hashes:
        stored = find_stored(vault.id, (*policy.attachment_hashes, *policy.book.descriptor_hashes))
        store_attachments(vault, policy.encode_attachments(without=stored))


def find_stored(vault_id: str | UUID, hashes: Iterable[bytes]) -> set[bytes]:
    """Return those of the hashes whose attachments the vault has."""
    rows = PolicyAttachment.objects.filter(vault__pk=vault_id, hash__in=[hash.hex() for hash in hashes])
    return set(map(bytes.fromhex, rows.values_list("hash", flat=True)))


def with_descriptors(
    vault_id: str | UUID, book: AddressBook, uploaded: Iterable[ContractDescriptors] = ()
) -> AddressBook:
    """Return a new address book with the descriptors that it names, which are uploaded or stored.

    Raises WireError if it is too large, or names a descriptor that only another vault has, or none.
    """
    if len(book.encode()) > MAX_ATTACHMENT_BYTES:
        raise WireError(
            "policy.book", f"is larger than {MAX_ATTACHMENT_BYTES >> 20} MiB; remove some entries"
        )
    if not book.descriptor_hashes:
        return book
    by_hash = {each.hash: each for each in uploaded}
    available = {b"", *by_hash, *find_stored(vault_id, book.descriptor_hashes)}
    for position, contract in enumerate(book.contracts):
        if contract.descriptor not in available:
            problem = "is not among the descriptors of this vault; upload the descriptor itself"
            raise WireError(f"policy.book.contracts[{position}].descriptor", problem)
    return book.with_descriptors(by_hash.values(), _ATTACHMENTS)


def current_policy(vault: Vault) -> VaultPolicy:
    """Return the vault's current policy. If a restore has lost its address book, that reads as empty."""
    return _parse_current_policy(vault.policy)


class _CurrentAddressBook(AttachedAddressBook):
    """An attached address book that reads as empty while it is missing.

    The vault's pages and the other vaults' deposits then keep working. Nothing is signed on this basis
    (`require_book`), and nodes never read a missing address book as empty.
    """

    def load(self) -> AddressBook:
        return EMPTY_ADDRESS_BOOK if self.is_missing else super().load()


@lru_cache(maxsize=512)
def _parse_current_policy(text: str) -> VaultPolicy:
    policy = parse_policy(text)
    if not policy.attachment_hashes:
        return policy
    return replace(policy, book=_CurrentAddressBook(policy.book.hash, _ATTACHMENTS))


def require_book(policy: VaultPolicy) -> None:
    """Raise ServiceError 2029 if the policy names an address book that the database lacks."""
    if policy.book.is_missing:
        raise wrong_state(
            "The vault's address book is missing from the database. Start a node that has it, or request a"
            " policy change with a new address book (`book`)."
        )


def find_vaults_without_book(vaults: Iterable[Vault]) -> set[UUID]:
    """Return the ids of those vaults whose address book the database lacks. No address book is loaded."""
    named = {(each.pk, hash.hex()) for each in vaults for hash in list_attachment_hashes(each.policy)}
    stored = PolicyAttachment.objects.filter(hash__in=[hash for _, hash in named])
    return {vault_id for vault_id, _ in named - set(stored.values_list("vault", "hash"))}


def apply_changes(
    policy: VaultPolicy, changes: Mapping[str, Any], *, predecessor: bytes, path: str = "policy"
) -> VaultPolicy:
    """Return a copy of `policy` with `changes` applied.

    A null leaves a rule unchanged, and so does an omitted list of the address book. `predecessor` is the hash
    of the policy to be replaced, or empty for a first policy. `path` is the location of the changes in the
    request body, or "" for the whole body.

    Raises ServiceError 2006 with the invalid field. Unknown fields are errors too, so that a misspelled rule
    is not silently ignored. Raises ServiceError 2029 if the address book is missing and is not replaced.
    """

    def at(field: str) -> str:
        return f"{path}.{field}" if path else field

    if unknown := sorted(set(changes) - set(RULES)):
        raise invalid(at(unknown[0]), f"is not a known field; use one of {', '.join(RULES)}")
    typed = {name: changes[name] for name in RULES if changes.get(name) is not None}
    if typed.get("erase_after_backup") is False:
        raise invalid(
            at("erase_after_backup"),
            "cannot be false: nodes always keep old shares until the new shares are saved, because one lost"
            " disk could otherwise cost the key",
        )
    if "book" not in typed:
        require_book(policy)
    elif policy.book.is_missing:
        policy = replace(policy, book=EMPTY_ADDRESS_BOOK)
    updates = normalize_rules(typed, policy.book, at(""))
    if "approvers" in updates:
        updates["approvers"] = complete_approvers(updates["approvers"], policy, at("approvers"))
    for name in _DURATION_RULES:
        # This detects a value in seconds: whole hours in seconds are rarely also whole minutes in
        # milliseconds.
        if isinstance(value := updates.get(name), int) and value % 3600 == 0 and value % 60_000:
            raise invalid(at(name), f"must be in milliseconds: {value} seems to be in seconds")
    book_changes = updates.pop("book", None)
    document = policy.to_json() | updates | {"predecessor": predecessor.hex()}
    # The canonical form, which is hashed, omits an empty address book, empty lists and an option that is off.
    document.pop("book", None)
    for name in ("spending", "calls", "approvers"):
        if document.get(name) == []:
            del document[name]
    for name in OPTIONS:
        if document.get(name) is False:
            del document[name]
    if EXPORT not in document["creators"] and "export_approvals" not in updates:
        document.pop("export_approvals", None)
    try:
        book = policy.book if book_changes is None else _change_book(policy, book_changes)
        document |= {"book": serialize_book(book)} if book else {}
        changed = replace(VaultPolicy.from_json(document, "policy"), book=book)
        changed.check_attachments()
    except WireError as error:
        raise invalid(at(error.field.removeprefix("policy.")), error.message) from None
    if len(changed.encode()) > VaultPolicy.MAX_BYTES:
        raise invalid(at("book"), f"makes the vault policy larger than {VaultPolicy.MAX_BYTES} bytes")
    return changed


def _change_book(policy: VaultPolicy, changes: Any) -> AddressBook:
    """Return the policy's address book with the lists in `changes`. Raises WireError.

    A client always sends entries and never a hash, which could name another vault's address book.
    """
    path, uploaded = "policy.book", list[ContractDescriptors]()
    if isinstance(changes, Mapping):
        changes = policy.book.to_json() | {name: each for name, each in changes.items() if each is not None}
        contracts = changes.pop("contracts", [])
        if isinstance(contracts, list) and len(contracts) > MAX_CONTRACTS:
            raise WireError(f"{path}.contracts", f"must have at most {MAX_CONTRACTS} entries")
        # The canonical form omits an empty list of contracts.
        if contracts != []:
            changes["contracts"], uploaded = extract_descriptors(contracts, f"{path}.contracts")
    book = with_descriptors(policy.vault_id, AddressBook.from_json(changes, path), uploaded)
    book.check_descriptors(policy.book)
    return book
