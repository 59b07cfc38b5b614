"""Edits of one table, and their merge with the policy that is in force now.

An edit stores the whole row that its author saw. It applies only while the policy still has that row, so it
can never undo a later change without its author's decision.
"""

import hashlib
import json
from collections.abc import Iterable, Sequence
from typing import NamedTuple

from quorate.console.address_book.tables import Key, Row, Table


class Edit(NamedTuple):
    """A change of one row. `before` is empty for a new row, and `after` is empty for a removed row."""

    before: Row
    after: Row


class Conflict(NamedTuple):
    """An edit that no longer applies. `current` has the rows that the table now has in its place."""

    edit: Edit
    current: tuple[Row, ...]


def content_id(value: object) -> str:
    """Return an id for a row, an edit or a conflict. A page that shows outdated content has an unknown id."""
    return hashlib.sha256(json.dumps(value).encode()).hexdigest()[:32]


class RowIndex:
    """The rows of a table by their unique values."""

    def __init__(self, table: Table, rows: Iterable[Row] = ()) -> None:
        self._table = table
        self._rows: dict[Key, Row] = {}
        for row in rows:
            self.add(row)

    def add(self, row: Row) -> None:
        self._rows.update(dict.fromkeys(self._table.keys(row), row))

    def clashes(self, row: Row) -> dict[str, Row]:
        """Return the rows that share a unique value with `row`, by the column of that value."""
        keys = self._table.keys(row) if row else ()
        return {key.column: self._rows[key] for key in keys if key in self._rows}


class EditedTable:
    """A table with a draft's edits applied.

    `rows` is the result, `edits` are the edits that lead to it, and `conflicts` are the edits that were left
    out. An edit whose result is already in force is dropped. The methods return the edits of the next draft.
    """

    def __init__(self, table: Table, in_force: Sequence[Row], edits: Iterable[Edit]) -> None:
        self.table, self._in_force = table, in_force
        present, index = set(in_force), RowIndex(table, in_force)
        open_edits = [edit for edit in dict.fromkeys(edits) if not _is_in_force(edit, present, index)]
        self.edits = [edit for edit in open_edits if not edit.before or edit.before in present]
        # An edit that is left out keeps its old row in the table, where it may block further edits.
        while blocked := self._find_blocked():
            self.edits = [edit for edit in self.edits if edit not in blocked]
        replacements = {edit.before: edit.after for edit in self.edits}
        kept = (replacements.get(row, row) for row in in_force)
        self.rows = [*filter(None, kept), *(edit.after for edit in self.edits if not edit.before)]
        self.index, applied = RowIndex(table, self.rows), set(self.edits)
        self.conflicts = [
            Conflict(edit, self._rows_in_place_of(edit)) for edit in open_edits if edit not in applied
        ]

    def _find_blocked(self) -> set[Edit]:
        """Return the edits whose old row an earlier edit changes, or whose new row has a used value."""
        if not self.edits:
            return set()
        untouched = {edit.before for edit in self.edits}
        index = RowIndex(self.table, (row for row in self._in_force if row not in untouched))
        blocked = set()
        for edit in self.edits:
            if (edit.before and edit.before not in untouched) or index.clashes(edit.after):
                blocked.add(edit)
                continue
            untouched.discard(edit.before)
            if edit.after:
                index.add(edit.after)
        return blocked

    def _rows_in_place_of(self, edit: Edit) -> tuple[Row, ...]:
        return tuple(dict.fromkeys(row for side in edit for row in self.index.clashes(side).values()))

    def changed(self, *, remove: Iterable[Row] = (), add: Iterable[Row] = ()) -> list[Edit]:
        """Return the edits with some rows removed, and then others added that clash with no remaining row."""
        unwanted = set(remove)
        rows = dict.fromkeys((*(row for row in self.rows if row not in unwanted), *add))
        present = set(self._in_force)
        removed = dict.fromkeys(row for row in self._in_force if row not in rows)
        removed_index, edits = RowIndex(self.table, removed), []
        for row in (row for row in rows if row not in present):
            before = next((old for old in removed_index.clashes(row).values() if old in removed), ())
            removed.pop(before, None)
            edits.append(Edit(before, row))
        return [*edits, *(Edit(row, ()) for row in removed), *(each.edit for each in self.conflicts)]

    def undone(self, edit: Edit) -> list[Edit]:
        """Return the edits without `edit`, and without those that reuse its old row's name or address."""
        others = EditedTable(self.table, self._in_force, (each for each in self.edits if each != edit))
        return [*others.edits, *(each.edit for each in self.conflicts)]

    def resolved(self, conflict: Conflict, *, keep_edit: bool) -> list[Edit]:
        """Return the edits with the conflicting edit dropped, or applied in place of the current rows."""
        others = (each.edit for each in self.conflicts if each != conflict)
        rest = EditedTable(self.table, self._in_force, (*self.edits, *others))
        if not keep_edit:
            return rest.changed()
        return rest.changed(remove=conflict.current, add=filter(None, [conflict.edit.after]))


def _is_in_force(edit: Edit, present: set[Row], index: RowIndex) -> bool:
    """Return whether somebody has already made the same change."""
    if edit.after:
        return edit.after in present and edit.before not in present
    return not index.clashes(edit.before)
