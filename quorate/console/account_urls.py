"""The URLs by which the console links to the `accounts` app for logins and passkey votes."""

from dataclasses import dataclass

from tss.models import TssRequest
from vaults.models import Vault

HOME, LOGIN, LOGOUT = "/account/", "/account/login", "/account/logout"
PASSKEYS = "/account/passkeys"
PASSWORD = "/account/password"  # noqa: S105 - a URL, not a password
# The reasons that a rejection can give. The list is fixed because the reason is signed.
REJECTION_REASONS = (
    "I did not expect this request",
    "The digest differs on another device",
    "Wrong members or threshold",
    "Wrong time",
    "Other",
)


@dataclass(frozen=True)
class PasskeyVoteUrls:
    """The endpoints that vote.js calls for one request, and the reasons that it offers for a rejection."""

    options_url: str
    vote_url: str
    code_url: str
    reasons: tuple[str, ...] = REJECTION_REASONS


def vote_urls(request: TssRequest) -> PasskeyVoteUrls:
    """Return the endpoints for voting on the request with a passkey."""
    path = f"{HOME}requests/{request.id}"
    return PasskeyVoteUrls(f"{path}/vote/options", f"{path}/vote", f"{path}/code")


def freeze_url(vault: Vault) -> str:
    """Return the endpoint for freezing the vault with a holder's passkey."""
    return f"{HOME}vaults/{vault.id}/freeze"


def receipt_url(request: TssRequest) -> str:
    """Return the URL of the signed receipt for the user's passkey vote on the request."""
    return f"{HOME}requests/{request.id}/receipt"
