"""An index for the search in a text column, and the condition that uses it."""

import re
from typing import Any

from django.db import models
from django.db.backends.ddl_references import Statement
from django.db.models import Func, Q
from django.db.models.functions import Upper
from django.db.models.lookups import IContains, Regex

# pg_trgm gets no trigrams from a word boundary, so this lists white space and ASCII punctuation.
_SEPARATOR = r"[\t-/:-@\[-`{-~]"
# It gets none from "$" either, so the indexed text ends with a space.
_PADDED = "(%(expressions)s || ' ')"
_NUMBER_OR_SHORT_WORD = re.compile(r"[0-9][0-9 .,']*|[A-Za-z0-9]{1,2}")


class TrigramIndex(models.Index):
    """A trigram index on one column in upper case. SQLite has no such index, and gets an ordinary one."""

    def create_sql(self, model: Any, schema_editor: Any, using: str = "", **kwargs: Any) -> Statement:
        if schema_editor.connection.vendor != "postgresql":
            return super().create_sql(model, schema_editor, using, **kwargs)
        # Without a pending list (fastupdate), a search costs the same before and after a vacuum.
        statement = super().create_sql(model, schema_editor, " USING gin", **kwargs)
        parts: dict[str, Any] = statement.parts
        parts["columns"] = f"upper({_PADDED % {'expressions': parts['columns']}}) gin_trgm_ops"
        parts["extra"] = f" WITH (fastupdate = off){parts['extra']}"
        return statement


def contains_text(column: str, text: str) -> Q:
    """Return the condition that a column with a `TrigramIndex` contains the text, in any letter case.

    A number or a text of two letters must be a whole word, and a number at the end must end a word. The index
    needs three characters, and "77" is a part of thousands of customer numbers.
    """
    padded = Func(column, template=_PADDED)
    condition = Q(IContains(padded, text))
    if _NUMBER_OR_SHORT_WORD.fullmatch(text):
        pattern = f"(^|{_SEPARATOR}){re.escape(text.upper())}"
    elif number := re.search(r"[ -~]?[0-9]+\Z", text):
        pattern = re.escape(number[0].upper())
    else:
        return condition
    return condition & Q(Regex(Upper(padded), pattern + _SEPARATOR))
