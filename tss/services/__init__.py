"""Services that create, cancel, retry, resubmit and replace requests, change groups, and freeze a vault.

The package also creates a vault's first key and the scheduled Refresh requests. Holders' decisions are
handled in `tss.voting`.
"""

from tss.requests.expiry import expire_if_overdue, expire_overdue, expire_request, recheck_requests
from tss.services.cancel_retry import cancel_request, retry_request
from tss.services.creation import create_request
from tss.services.fee_bump import replace_request
from tss.services.first_key import request_first_key
from tss.services.freezing import freeze_vault
from tss.services.resubmit import can_resubmit, resubmit_request

__all__ = [
    "can_resubmit",
    "cancel_request",
    "create_request",
    "expire_if_overdue",
    "expire_overdue",
    "expire_request",
    "freeze_vault",
    "recheck_requests",
    "replace_request",
    "request_first_key",
    "resubmit_request",
    "retry_request",
]
