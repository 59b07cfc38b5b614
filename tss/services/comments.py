"""Comments on a request, which include the reason of a cancellation."""

from django.db import transaction

from foundation.audit.display_names import resolve_labels
from foundation.events import outbox
from tss.models import MAX_COMMENT, Comment, TssRequest
from tss.representation import describe_request
from vaults.actors import Actor
from vaults.errors import invalid, missing, wrong_state
from vaults.text_validation import check_text
from wire.user_input import normalize

MAX_COMMENTS = 200


@transaction.atomic
def add_comment(*, actor: Actor, request: TssRequest, text: str, is_reason: bool = False) -> Comment:
    """Add a comment to a request in any state. Raises ServiceError 2003, 2006 or 2029.

    `is_reason` marks the reason of a cancellation, which a request with too many comments still accepts.
    """
    field = "reason" if is_reason else "text"
    text = normalize("NFC", check_text(text, field=field, max_length=MAX_COMMENT)).strip()
    if not text:
        raise invalid(field, "must not be blank") if is_reason else missing(field)
    check_text(text, field=field, max_length=MAX_COMMENT)  # Normalization can lengthen a text.
    if not is_reason and request.comments.count() >= MAX_COMMENTS:
        raise wrong_state(f"A request can have at most {MAX_COMMENTS} comments.")
    comment = request.comments.create(actor=actor.label, text=text, is_cancellation_reason=is_reason)
    outbox.emit(
        organisation_id=str(request.organisation_id),
        type="quorate.comment.created",
        data={
            "data_type": "Comment",
            **describe_request(request),
            "comment_id": str(comment.pk),
            "author_name": resolve_labels([actor.label]).get(actor.label, ""),
            "text": text,
            "is_cancellation_reason": is_reason,
        },
    )
    act = "tss_request.reason_given" if is_reason else "tss_request.commented"
    actor.record_audit_event(act, f"tss_request:{request.pk}", {"text": text}, request.organisation_id)
    return comment
