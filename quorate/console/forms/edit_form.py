"""The base of forms that edit a stored row, which somebody else may change while the page is open."""

from collections.abc import Mapping
from copy import copy
from typing import Any

from django import forms

from vaults.errors import wrong_state


class EditForm(forms.Form):
    """A form that submits the values that it showed, so that only the user's own changes are saved."""

    def __init__(self, data: Mapping[str, Any] | None, stored: Mapping[str, Any]) -> None:
        super().__init__(data, initial=dict(stored))
        for field in self.fields.values():
            field.show_hidden_initial = True

    def clean(self) -> None:
        if any(field.html_initial_name not in self.data for field in self):
            raise forms.ValidationError("This page is out of date, so nothing was saved. Open it again.")

    def read_changes(self, stored: Mapping[str, Any]) -> dict[str, Any]:
        """Return the values that the user has changed. Read `stored` while the row is locked.

        Raises ServiceError if somebody else has changed the same field. The next submission replaces that.
        """
        changes = {x: self.cleaned_data[x] for x in self.changed_data if self.cleaned_data[x] != stored[x]}
        for name in changes:
            shown, field = self[name].html_initial_name, self.fields[name]
            if field.has_changed(stored[name], self.data[shown]):
                self.data = copy(self.data)
                self.data[shown] = stored[name]  # type: ignore[index]
                raise wrong_state(
                    f"Somebody else has changed this to “{stored[name]}” meanwhile, so nothing was saved. "
                    "Save again to replace their change.",
                    name,
                )
        return changes
