"""The tables of a vault's address book and spending tiers, with search, paging and CSV export."""

from collections.abc import Iterable
from dataclasses import dataclass
from typing import Any

from django.contrib import messages
from django.core.paginator import Paginator
from django.http import Http404, HttpRequest, HttpResponse, HttpResponseRedirect
from django.urls import reverse

from chains.evm_networks import TEST_NETWORKS
from quorate.console.address_book.csv_files import export_rows
from quorate.console.address_book.drafts import Draft, edit_draft, load_draft
from quorate.console.address_book.edits import Edit, content_id
from quorate.console.address_book.row_notes import RowNotes
from quorate.console.address_book.tables import RECIPIENTS, TABLES, TIERS, Row, Table
from quorate.console.exports.csv_writer import csv_response, name_owner
from quorate.console.forms.base import MemberContext, form_view
from quorate.console.vaults.vault_forms import require_vault_member
from tss.abilities import CREATE_REQUEST_SCOPE
from tss.models import OPEN_STATES, RequestType
from vaults import policies
from vaults.models import Vault
from wire.policy.vault_policy import VaultPolicy
from wire.typed_input import normalize_text, remove_invisible

PAGE_SIZE = 50
OUTDATED_ROW = "The entry has changed since you opened the page, so nothing was done. Check it again."
READ_SCOPE = "mpc_vault.read"


@dataclass(frozen=True)
class Cell:
    """A displayed cell. `before` is the text that the draft replaces, or None if the cell is unchanged."""

    column: str
    label: str
    text: str
    before: str | None = None


@dataclass(frozen=True)
class Line:
    """A displayed row. `status` is "added", "changed", "removed" or "", and `edit_id` is for undoing it.

    Few rows have a `memo`, so it appears below the address and not in a column of its own.
    """

    row_id: str
    edit_id: str
    status: str
    label: str
    cells: list[Cell]
    memo: Cell | None
    is_test_network: bool
    warning: str


def build_line(table: Table, edit: Edit, notes: RowNotes) -> Line:
    """Return the displayed row for an edit. An unchanged row is an edit with two equal sides."""
    row = edit.after or edit.before
    status = "added" if not edit.before else "removed" if not edit.after else "changed"
    cells = [
        Cell(column.name, column.label, text, None if before == text else before)
        for column, text, before in zip(
            table.columns, table.cells(row), table.cells(edit.before or row), strict=True
        )
    ]
    return Line(
        row_id=content_id(row),
        edit_id=content_id(edit),
        status="" if edit.before == edit.after else status,
        label=table.label(row),
        cells=[cell for cell in cells if cell.column != "memo"],
        memo=next((cell for cell in cells if cell.column == "memo" and (cell.text or cell.before)), None),
        is_test_network=row[1] in TEST_NETWORKS,
        warning=notes.warning(table, row) if edit.after else "",
    )


def chosen_table(request: HttpRequest) -> Table:
    """Return the table that the query parameter `table` names. Raises Http404."""
    name = request.GET.get("table", RECIPIENTS.name)
    table = next((table for table in TABLES if table.name == name), None)
    if table is None:
        raise Http404("table")
    return table


def table_url(vault: Vault, table: Table) -> str:
    return f"{reverse('desk:book', args=[vault.id])}?table={table.name}"


def find_row(rows: Iterable[Row], row_id: str) -> Row | None:
    return next((row for row in rows if content_id(row) == row_id), None)


def pending_change_context(vault: Vault) -> dict[str, Any]:
    """Return the template context that tells whether a vote is needed, and which change awaits one."""
    changes = vault.tss_requests.filter(type=RequestType.POLICY_CHANGE, state__in=OPEN_STATES)
    return {"has_key": vault.root_keys.exists(), "pending_id": changes.values_list("id", flat=True).first()}


@form_view
def show_table(request: HttpRequest, vault_id: str) -> HttpResponse:
    """Show a page of one table with the member's draft applied. A POST removes a row or undoes an edit."""
    is_post = request.method == "POST"
    ctx, vault = require_vault_member(request, vault_id, CREATE_REQUEST_SCOPE if is_post else READ_SCOPE)
    table = chosen_table(request)
    if is_post:
        with edit_draft(vault, ctx.member) as draft:
            if "undo" in request.POST:
                undo_edit(ctx, draft, request.POST["undo"])
            else:
                _remove_row(ctx, draft, table, request.POST.get("remove", ""))
        return HttpResponseRedirect(request.get_full_path())
    draft, query = load_draft(vault, ctx.member), request.GET.get("q", "").strip()
    page = Paginator(_search(draft, table, query), PAGE_SIZE).get_page(request.GET.get("page"))
    notes = RowNotes(draft)
    return ctx.render(
        "address_book/table",
        title=f"{'Spending tiers' if table is TIERS else 'Address book'} of {vault.name}",
        vault=vault,
        draft=draft,
        table=table,
        is_missing=_is_missing(table, draft.policy),
        tabs=[(each, len(draft[each].rows)) for each in TABLES],
        query=query,
        page=page,
        lines=[build_line(table, edit, notes) for edit in page],
        can_edit=ctx.has_scope(CREATE_REQUEST_SCOPE),
        **pending_change_context(vault),
    )


def _is_missing(table: Table, policy: VaultPolicy) -> bool:
    """Return whether the database lacks the table's rows. The tiers are not part of the address book."""
    return table is not TIERS and policy.book.is_missing


def _search(draft: Draft, table: Table, query: str) -> list[Edit]:
    """Return the rows that contain all words of the query, those with an edit first."""
    edited = draft[table]
    changed = {edit.after for edit in edited.edits}
    unchanged = [Edit(row, row) for row in edited.rows if row not in changed]
    # A pasted address may have a prefix such as "eth:".
    words = [word.rpartition(":")[2] for word in _searchable(query).split()]

    def matches(edit: Edit) -> bool:
        text = _searchable(" ".join(cell for row in set(edit) if row for cell in (*row, *table.cells(row))))
        return all(word in text for word in words)

    return [
        edit
        for edits in (edited.edits, unchanged)
        for edit in sorted(edits, key=lambda edit: table.sort_key(edit.after or edit.before))
        if not words or matches(edit)
    ]


def _searchable(text: str) -> str:
    plain = text if text.isascii() else normalize_text(remove_invisible(text)).replace("\u2019", "'")
    return plain.casefold()


def _remove_row(ctx: MemberContext, draft: Draft, table: Table, row_id: str) -> None:
    if row := find_row(draft[table].rows, row_id):
        draft.save(table, draft[table].changed(remove=[row]))
        messages.success(ctx.request, f"“{table.label(row)}” is removed in your draft.")
    else:
        messages.warning(ctx.request, OUTDATED_ROW)


def undo_edit(ctx: MemberContext, draft: Draft, edit_id: str) -> None:
    """Take one edit out of a locked draft, and tell the member what happened."""
    found = ((table, edit) for table in TABLES for edit in draft[table].edits if content_id(edit) == edit_id)
    if (match := next(found, None)) is None:
        messages.warning(ctx.request, OUTDATED_ROW)
        return
    (table, edit), count = match, draft.edit_count
    draft.save(table, draft[table].undone(edit))
    message = f"Your change to “{table.label(edit.before or edit.after)}” is undone."
    if (others := count - draft.edit_count - 1) > 0:
        message += f" Changes that reused its name or address were undone too: {others:,}."
    messages.success(ctx.request, message)


@form_view
def export_table(request: HttpRequest, vault_id: str) -> HttpResponse:
    """Download one table as it is in force, without any draft."""
    _, vault = require_vault_member(request, vault_id, READ_SCOPE)
    table, policy = chosen_table(request), policies.current_policy(vault)
    if _is_missing(table, policy):
        messages.error(request, "The address book cannot be exported while it is missing from the database.")
        return HttpResponseRedirect(table_url(vault, table))
    rows = export_rows(table, table.rows_of(policy))
    # The file has no column for the vault, because it is made to be imported, also into another vault.
    name = f"{table.name}-{name_owner(vault.organisation, vault)}"
    return csv_response(name, [column.headings[0] for column in table.columns], rows)
