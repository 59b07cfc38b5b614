"""Django signals through which the apps above `tss` learn about requests."""

from django.db import transaction
from django.dispatch import Signal

from tss.models import RequestType, TssRequest

# This is sent with the argument `request` after the commit in which a Sign request ended. A crash can lose
# it, so receivers may use it only as a wake-up.
sign_request_ended = Signal()
# This is sent outside any transaction, before tokens enter a policy or a request to change one. The argument
# `tokens` maps field names to `NamedToken`s. A receiver returns a list of warnings, or raises ServiceError.
tokens_proposed = Signal()
# This is sent with the argument `vault_id` in the transaction that stores keys that nobody has used before.
keys_generated = Signal()
# This is sent with the argument `request` before a Sign starts or expires, which a result of True delays.
# `is_waiting` says whether `starts_read` has returned the request's vault, or is None if it was not asked.
sign_request_starting = Signal()
# This is sent with the argument `vault_ids`. A receiver returns a `Batched` set of the vaults that must wait,
# so that its query shares the round trip in which the start of requests is read.
starts_read = Signal()
# This is sent with the argument `request` before a PSBT of no transfer is stored. Receivers may refuse it.
psbt_uploaded = Signal()
# This is sent with the argument `time` if a node proves that the database lacks a commit of that time.
lost_commit_proved = Signal()


def send_on_commit_if_sign(request: TssRequest) -> None:
    """Send `sign_request_ended` after the commit, if the request that has just ended is a Sign request."""
    if request.type == RequestType.SIGN:
        transaction.on_commit(lambda: sign_request_ended.send(TssRequest, request=request), robust=True)


def waits_for_restore(request: TssRequest, *, is_waiting: bool | None = None) -> bool:
    if request.type != RequestType.SIGN:
        return False
    answers = sign_request_starting.send(TssRequest, request=request, is_waiting=is_waiting)
    return any(waits for _, waits in answers)
