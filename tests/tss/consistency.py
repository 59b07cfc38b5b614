"""A consistency check of a request's four records: its row, its timeline, the outbox and the audit log."""

from foundation.audit import services as audit
from foundation.audit.sequencer import current_rows
from foundation.events.models import OutboxEvent
from tests.tss.simulation import reload_request
from tss.models import RequestEvent, TssRequest


def assert_records_agree(request: TssRequest, *, chain: bool = True) -> None:
    """Assert that all four records have one entry per version, without gaps and in the same order.

    With `chain`, also verify the audit log's hash chain, which takes time in proportion to its length.
    """
    stored = reload_request(request)
    events = list(RequestEvent.objects.filter(request=request).order_by("version"))
    assert [event.version for event in events] == list(range(stored.version + 1))
    assert events[-1].state == stored.state
    outbox = OutboxEvent.objects.filter(
        data__tss_request_id=request.id, type__contains=".tss_request."
    ).order_by("sequence")
    assert [event.data["state"] for event in outbox] == [event.state for event in events]
    subject = f"tss_request:{request.id}"
    audited = current_rows().filter(subject=subject, act__startswith="tss_request.").order_by("sequence")
    acts = [event.state.lower() if event.kind == "transition" else event.kind for event in events]
    assert [row.act.removeprefix("tss_request.") for row in audited] == acts
    assert not chain or audit.verify() is None
