"""Services that members and API clients use to create, cancel and retry requests, and to freeze a vault.

Holders' decisions are handled in `tss.voting.node_decisions`.
"""

from tss.requests.expiry import expire, expire_overdue, expired, recheck
from tss.services.cancel_retry import cancel_request, retry_request
from tss.services.creation import create_request
from tss.services.fee_bump import replace_request
from tss.services.first_key import ask_for_first_key
from tss.services.freezing import freeze
from tss.services.resubmit import ask_again, can_ask_again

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
