"""Services that members and API clients use to create, cancel and retry requests, and to freeze a vault.

Holders' decisions are handled in `tss.requests.decisions`.
"""

from tss.requests.expiry import expire, expire_overdue, expired, recheck
from tss.services.again import ask_again, can_ask_again
from tss.services.creation import create_request
from tss.services.ending import cancel_request, retry_request
from tss.services.first_key import ask_for_first_key
from tss.services.freezing import freeze
from tss.services.replacing import replace_request

__all__ = [
    "ask_again",
    "ask_for_first_key",
    "can_ask_again",
    "cancel_request",
    "create_request",
    "expire",
    "expire_overdue",
    "expired",
    "freeze",
    "recheck",
    "replace_request",
    "retry_request",
]
