"""A member's draft of changes to a vault's address book and spending tiers, which go to one vote."""

from collections.abc import Iterator, Sequence
from contextlib import contextmanager
from functools import cached_property
from typing import Any

from django.db import transaction

from chains.evm_networks import NATIVE_SYMBOLS
from quorate.console.address_book.edits import Edit, EditedTable, content_id
from quorate.console.address_book.tables import CONTRACTS, RECIPIENTS, TABLES, TIERS, TOKENS, Table
from quorate.dashboard.models import PolicyDraft
from tss.builders import RequestParams
from tss.models import OPEN_STATES, RequestType, State, TssRequest
from tss.services import create_request
from tss.services.guarded_group_changes import set_first_policy
from vaults import policies
from vaults import services as vaults
from vaults.actors import Actor
from vaults.errors import wrong_state
from vaults.models import Member, Vault
from wire.policy.address_book import AddressBook, NamedToken
from wire.policy.vault_policy import MAX_SPENDING_TIERS

OUTDATED = (
    "The draft or the vault policy has changed since you opened the page, so nothing was submitted. Check the"
    " changes again."
)
_BOOK_TABLES = {"payees": RECIPIENTS, "tokens": TOKENS, "contracts": CONTRACTS}


class Draft:
    """A stored draft, merged with the vault's current policy."""

    def __init__(self, vault: Vault, record: PolicyDraft) -> None:
        self.vault, self.record, self.policy = vault, record, policies.current_policy(vault)
        self._tables: dict[str, EditedTable] = {}

    def __getitem__(self, table: Table) -> EditedTable:
        if table.name not in self._tables:
            stored = self.record.edits.get(table.name, ())
            edits = (Edit(tuple(before), tuple(after)) for before, after in stored)
            self._tables[table.name] = EditedTable(table, table.rows_of(self.policy), edits)
        return self._tables[table.name]

    @property
    def edit_count(self) -> int:
        return sum(len(self[table].edits) for table in TABLES)

    @property
    def conflict_count(self) -> int:
        return sum(len(self[table].conflicts) for table in TABLES)

    @property
    def version(self) -> str:
        """Return an id that changes whenever the draft or the policy changes."""
        return content_id([self.policy.hash().hex(), sorted(self.record.edits.items())])

    @property
    def symbols(self) -> list[str]:
        """Return the symbols in which a limit can be stated, including those of the draft's new tokens."""
        return sorted(NATIVE_SYMBOLS.union(row[0] for row in self[TOKENS].rows), key=str.casefold)

    @property
    def unsuccessful_request(self) -> TssRequest | None:
        """Return the request of the last submitted draft if it ended without effect."""
        request = self.record.request
        return request if request and request.state not in (*OPEN_STATES, State.SUCCEEDED) else None

    @cached_property
    def problems(self) -> list[str]:
        """Return a sentence for each reason, other than a conflict, why the draft cannot be submitted."""
        return [*self._find_size_problems(), *self._find_tier_problems()]

    def _find_size_problems(self) -> Iterator[str]:
        for table in TABLES:
            if (count := len(self[table].rows)) > table.max_rows:
                yield (
                    f"A vault can have {table.max_rows:,} {table.noun}s, but the draft has {count:,}. Remove"
                    f" {count - table.max_rows:,}."
                )

    def _find_tier_problems(self) -> Iterator[str]:
        tokens = (NamedToken(**entry) for entry in TOKENS.to_json(self[TOKENS].rows))
        book, tiers = AddressBook(tokens=tuple(tokens)), TIERS.to_json(self[TIERS].rows)
        if len(tiers) > MAX_SPENDING_TIERS:
            yield f"A vault can have {MAX_SPENDING_TIERS} spending tiers. Remove the limits of the others."
        for tier in tiers:
            subject = f"The tier with {tier['approvals']} approvals"
            for symbol in sorted(set(tier["above"]) - book.symbols):
                yield (
                    f"{subject} has a limit in {symbol}, which is not among the tokens. Add the token, or"
                    " remove the limit."
                )
            if not book.fee_symbols(tier["above"]):
                yield (
                    f"{subject} needs a limit for the coin that pays network fees, such as ETH. Without it,"
                    " every payment would exceed the tier."
                )

    def build_book(self) -> AddressBook:
        """Return the address book with the draft's edits, which must list a contract. Raises WireError."""
        lists = {name: table.to_json(self[table].rows) for name, table in _BOOK_TABLES.items()}
        return AddressBook.from_json(lists)

    def policy_changes(self) -> dict[str, Any]:
        """Return the edited lists in the API's format. Raises ServiceError 2029 if the draft is not ready."""
        if self.conflict_count:
            raise wrong_state("Somebody else changed the same entries. Decide which version to keep.")
        if self.problems:
            raise wrong_state("The draft is not complete yet. Correct the problems that this page lists.")
        if not self.edit_count:
            raise wrong_state("The draft has no changes.")
        lists = {table: table.to_json(self[table].rows) for table in TABLES if self[table].edits}
        book = {name: lists.get(table) for name, table in _BOOK_TABLES.items()}
        return {"book": book, "spending": lists.get(TIERS)}

    def save(self, table: Table, edits: Sequence[Edit]) -> None:
        """Replace the edits of one table. Call this inside `edit_draft`."""
        self._store(self.record.edits | {table.name: edits})

    def discard(self) -> None:
        self._store({})

    def restore_submitted(self) -> None:
        """Add the edits of the unsuccessful request to the draft again."""
        old, new = self.record.submitted_edits, self.record.edits
        self.forget_submitted()
        self._store({each.name: [*new.get(each.name, ()), *old.get(each.name, ())] for each in TABLES})

    def forget_submitted(self) -> None:
        self.record.request, self.record.submitted_edits, self.record.submitted_version = None, {}, ""
        self.record.save(update_fields=["request", "submitted_edits", "submitted_version"])

    def _store(self, edits: dict[str, Any]) -> None:
        self.record.edits, self._tables = edits, {}
        self.record.save(update_fields=["edits"])


def load_draft(vault: Vault, member: Member) -> Draft:
    """Return the member's draft for reading. It is empty if the member has never edited anything."""
    records = PolicyDraft.objects.select_related("request").only(
        "edits", "submitted_version", "request__state"
    )
    return Draft(vault, records.filter(vault=vault, member=member).first() or PolicyDraft())


@contextmanager
def edit_draft(vault: Vault, member: Member) -> Iterator[Draft]:
    """Lock the member's draft in a transaction, so that edits from two browser tabs both count."""
    with transaction.atomic():
        record, _ = PolicyDraft.objects.select_for_update().get_or_create(vault=vault, member=member)
        yield Draft(vault, record)


@contextmanager
def _lock_vault_and_draft(vault: Vault, member: Member) -> Iterator[Draft]:
    with transaction.atomic():
        vaults.lock_vault(vault)
        with edit_draft(vault, member) as draft:
            yield draft


def submit_draft(vault: Vault, member: Member, *, version: str, description: str) -> TssRequest:
    """Create the PolicyChange request for the draft, and empty the draft.

    `version` is that of the draft which the member saw. If it was already submitted, return its request.
    Raises ServiceError 2029 if the draft has another version or is not ready, and otherwise like
    `create_request`.
    """
    with _lock_vault_and_draft(vault, member) as draft:
        record = draft.record
        if version != draft.version:
            if record.request is not None and version == record.submitted_version:
                return record.request
            raise wrong_state(OUTDATED)
        request = create_request(
            RequestParams(
                actor=Actor.of_member(member),
                vault=vault,
                type=RequestType.POLICY_CHANGE,
                policy=draft.policy_changes(),
                description=description,
            )
        )
        record.request, record.submitted_version = request, version
        record.submitted_edits, record.edits = record.edits, {}
        record.save()
        return request


def apply_draft(vault: Vault, member: Member, *, version: str) -> None:
    """Save the draft as the policy of a vault that has no key, and therefore no holders who could vote.

    Raises ServiceError 2029 if the draft has another version or is not ready.
    """
    with _lock_vault_and_draft(vault, member) as draft:
        if version != draft.version:
            raise wrong_state(OUTDATED)
        set_first_policy(actor=Actor.of_member(member), vault=vault, changes=draft.policy_changes())
        draft.discard()
