"""A guard that fails a test in which a vault that is proved from its first key enters `tss.unproved`."""

import json

import pytest

from tss import unproved_gate
from tss.documents import parse_intent
from tss.models import HistoryEntry


@pytest.fixture(autouse=True)
def unproved_guard(monkeypatch):
    """Judge by the signed intents, which the gate does not read. No `except Exception` hides the failure."""
    enter = unproved_gate._enter

    def guarded(vault):
        contents = HistoryEntry.objects.filter(vault=vault).values_list("content", flat=True)
        if any(parse_intent(json.loads(each)["intent"]).source is None for each in contents):
            pytest.fail("a vault that is proved from its first key has entered tss.unproved")
        return enter(vault)

    monkeypatch.setattr(unproved_gate, "_enter", guarded)
