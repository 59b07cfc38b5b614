"""The fields and steps of every form that takes a CSV file."""

from collections.abc import Callable, Collection
from typing import Any

from django import forms

from quorate.networks.files.csv_reader import CsvFileError, UnknownColumnsError, decode_csv


class RowsField(forms.CharField):
    """The pasted text of a file. `max_size` limits uploaded files too."""

    def __init__(self, max_size: int, example: str = "") -> None:
        super().__init__(
            label="Or paste the rows",
            help_text="You can copy them from a spreadsheet. A file that you choose replaces this text.",
            required=False,
            strip=False,
            max_length=max_size,
            widget=forms.Textarea({"rows": 6, "spellcheck": "false", "placeholder": example}),
        )


class _HeadingsField(forms.MultipleChoiceField):
    def valid_value(self, value: str) -> bool:
        return True  # Only the file says which headings exist.


class CsvUploadForm(forms.Form):
    """A form for uploading or pasting a table. A subclass declares `rows` as a `RowsField`.

    An uploaded file is copied into `rows` as text, because a browser sends a file only once.
    """

    file = forms.FileField(label="CSV file", required=False)
    skipped_columns = _HeadingsField(
        label="Skip these columns",
        help_text="A skipped column is not read, even if it says that a row is paid or for another network.",
        required=False,
        widget=forms.MultipleHiddenInput,
    )
    decimal_mark = forms.ChoiceField(
        label="Decimal separator",
        required=False,
        choices=(("", "Detect it from the amounts"), (".", "Point (1,250.50)"), (",", "Comma (1.250,50)")),
    )
    _file_problem = ""

    def copy_file(self, post_data: Any, files: Any) -> Any:
        """Return the data to bind the form to."""
        if post_data is not None and "file" in files:
            post_data, max_size = post_data.copy(), self.base_fields["rows"].max_length  # type: ignore[attr-defined]
            try:
                post_data["rows"] = decode_csv(files["file"].read(max_size + 1), max_size)
            except CsvFileError as error:
                self._file_problem = str(error)
        return post_data

    def parse_rows[T](self, parse: Callable[[str, str, Collection[str]], T], *heading: str) -> T | None:
        """Pass the text, the decimal separator and the skipped columns to `parse`. Return None on an error.

        `heading` comes before the faults of the file.
        """
        if self.errors.keys() & {"rows", "decimal_mark", "skipped_columns"}:
            return None
        text, skipped = self.cleaned_data["rows"], self.cleaned_data["skipped_columns"]
        if self._file_problem or not text.strip():
            self.add_error("file", self._file_problem or "Choose a CSV file, or paste its rows.")
            return None
        self._offer_columns(skipped)
        try:
            return parse(text, self.cleaned_data.get("decimal_mark", ""), skipped)
        except CsvFileError as error:
            if isinstance(error, UnknownColumnsError):
                self._offer_columns(error.headings)
            self.add_error("rows", forms.ValidationError([*heading, *error.problems]))
            return None

    def _offer_columns(self, headings: Collection[str]) -> None:
        if headings:
            self.fields["skipped_columns"].widget = forms.CheckboxSelectMultiple(
                choices=[(x, x) for x in headings]
            )
