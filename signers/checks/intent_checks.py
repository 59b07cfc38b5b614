"""Checks of the intent and of the vault policy that apply to every type of request."""

from collections.abc import Iterable, Iterator
from contextlib import contextmanager

from signers import __version__
from signers.errors import RefusalError
from signers.store.tables.attachments import AttachmentStore
from wire.ceremonies.ceremony_context import protocol_for
from wire.codec.canonical_json import CanonicalError
from wire.codec.fields import WireError
from wire.intents.intent import CURVES, KEY_CREATION_TYPES, MAX_LIFETIME_MS, POLICY_CHANGE, SIGN, Intent
from wire.intents.payloads import check_networks
from wire.policy.attachments import MissingAttachmentError
from wire.policy.required_approvals import find_requested_type
from wire.policy.vault_policy import VaultPolicy, list_attachment_hashes
from wire.signing.own_addresses import list_own_moves
from wire.software_version import parse_version

# A request's not-before time may be this far in the future, in case the node's clock is slow. Expiry has no
# tolerance.
CLOCK_SKEW_MS = 60_000
MISSING_ATTACHMENT = "missing_attachment"
_MEMBER_ROLES = {"admin", "operator", "approver"}


def parse_intent(text: str) -> Intent:
    """Parse an intent strictly (R8). Raises RefusalError: bad_intent, unknown_field, unknown_version,
    unknown_type.
    """
    try:
        return Intent.parse(text.encode())
    except CanonicalError as error:
        raise RefusalError("bad_intent", str(error)) from None
    except WireError as error:
        code = "bad_intent"
        if error.message == "unknown field":
            code = "unknown_field"
        elif error.field == "intent.v":
            code = "unknown_version"
        elif error.field == "intent.type":
            code = "unknown_type"
        raise RefusalError(code, str(error)) from None


def check_software(intent: Intent) -> None:
    """Refuse a request that needs a newer version of the node software."""
    needed = parse_version(intent.min_software)
    if not needed:
        raise RefusalError("bad_intent", "intent.min_software: must be a version number such as 1.2.3")
    if needed > parse_version(__version__):
        raise RefusalError(
            "software_too_old",
            f"the request needs version {intent.min_software} or later, but this node runs {__version__}:"
            " upgrade the node",
        )


def check_is_proved(intent: Intent) -> None:
    """Refuse every request without share proofs except a Sign, whatever the node's rules say (R40)."""
    if intent.sign is None and intent.history is None:
        raise RefusalError(
            "unproved_request",
            "the request is not part of a proved history. A vault without one can only sign, freeze and"
            " switch: choose Switch to a proved history on its page in the console",
        )


def check_protocol(intent: Intent) -> None:
    """Refuse a request whose protocol this node does not run for its type, or whose list of curves is
    invalid.
    """
    check_is_proved(intent)
    if intent.protocol != protocol_for(intent.type, intent.sign):
        raise RefusalError(
            "unknown_protocol",
            f"this node does not support the protocol {intent.protocol} for {intent.type} requests",
        )
    if not intent.curves or intent.curves != tuple(curve for curve in CURVES if curve in intent.curves):
        raise RefusalError(
            "bad_curves", f"the curves must be one or more of {', '.join(CURVES)}, in that order"
        )


def check_payloads(intent: Intent) -> None:
    """Refuse a PSBT that mixes test and main paths, and a false mark as gas, whatever the rules allow."""
    if intent.gas_for and not list_own_moves(intent):
        raise RefusalError(
            "not_own_address", "the request is marked as gas, but does not only top up the vault's addresses"
        )
    try:
        check_networks(intent.decoded_payloads)
    except WireError as error:
        raise RefusalError("mixed_networks", str(error)) from None


def check_time(intent: Intent, now: int) -> None:
    """Refuse a request that has expired, is not valid yet, or lives longer than seven days (R15).

    `now` is the node's own clock in Unix milliseconds.
    """
    if not 0 < intent.expires - intent.not_before <= MAX_LIFETIME_MS:
        raise RefusalError(
            "lifetime_too_long", "the request must expire within 7 days after its not-before time"
        )
    if now >= intent.expires:
        raise RefusalError("expired", "the request has expired according to this node's clock")
    if now + CLOCK_SKEW_MS < intent.not_before:
        raise RefusalError(
            "not_yet_valid",
            "the request is not valid yet according to this node's clock: check the clocks of the node and"
            " the coordinator",
        )


def check_vault_policy(text: str, intent: Intent) -> VaultPolicy:
    """Parse the vault policy, check that the intent names it and obeys it, and return it (R12).

    The caller must also check against the trust anchor that this is the current policy.
    """
    policy = _parse_policy(text, intent)
    if policy.hash() != intent.policy_hash:
        raise RefusalError(
            "policy_hash_mismatch", "the vault policy does not match the policy hash in the request"
        )
    if intent.source is None and policy.predecessor:
        raise RefusalError("unknown_policy", "the first policy of a vault must not name a predecessor")
    check_policy_allows(policy, intent)
    if intent.expires - intent.not_before > policy.request_lifetime:
        raise RefusalError(
            "lifetime_above_policy", "the request's lifetime is longer than the vault policy allows"
        )
    return policy


def check_policy_is_current(intent: Intent, current_hash: bytes) -> None:
    """Refuse a request that names a vault policy other than the one in the trust anchor (R12)."""
    if intent.policy_hash != current_hash:
        raise RefusalError(
            "unknown_policy",
            "the request does not use the latest approved vault policy that this node has verified",
        )


def check_policy_allows(policy: VaultPolicy, intent: Intent) -> None:
    """Check that the vault policy lets this kind of requester create this type of request."""
    if (type := find_requested_type(intent, policy)) not in policy.request_types:
        raise RefusalError("type_not_in_policy", f"the vault policy does not allow {type} requests")
    is_service_account = intent.requester.kind == "robot"
    # Only the coordinator knows a member's role. The node can check only that the policy admits some member
    # role, or service accounts (`robot`).
    if not ({"robot"} if is_service_account else _MEMBER_ROLES) & set(policy.creators[type]):
        requester_kind = intent.requester.kind
        raise RefusalError(
            "requester_not_in_policy",
            f"the vault policy does not allow requesters of the kind `{requester_kind}` to create"
            f" {type} requests",
        )


def check_new_policy(text: str, intent: Intent) -> None:
    """Check that a PolicyChange carries the new policy that its intent names, and other types carry none
    (R12).
    """
    if intent.type != POLICY_CHANGE:
        if text:
            raise RefusalError(
                "unexpected_document", f"a request of type {intent.type} must not contain a new vault policy"
            )
        return
    policy = _parse_policy(text, intent)
    if policy.hash() != intent.new_policy_hash:
        raise RefusalError(
            "policy_hash_mismatch", "the new vault policy does not match its hash in the request"
        )
    if policy.predecessor != intent.policy_hash:
        raise RefusalError(
            "policy_not_successor", "the new vault policy does not name the current policy as its predecessor"
        )


def check_attachments(attachments: AttachmentStore, intent: Intent, policies: Iterable[str]) -> None:
    """Refuse a request that depends on an attachment of its `policies` that this node lacks (R12).

    The requests that repair a vault do not read the address book, so they stay possible without it. A request
    that adopts a policy, which is the last of `policies`, also needs its new descriptors to be valid. It does
    not need the address book that it replaces, which a coordinator could have withheld until it was lost.
    """
    texts = list(filter(None, policies))
    if intent.type not in (SIGN, POLICY_CHANGE, *KEY_CREATION_TYPES) or not texts:
        return
    for text in filter(list_attachment_hashes, texts if intent.type == SIGN else texts[-1:]):
        book = load_vault_policy(attachments, text).book
        if intent.type != SIGN:
            with _refuse_bad_policy():
                old = attachments.parse_policy(texts[0]).book if len(texts) > 1 else None
                book.check_descriptors(None if old is None or old.is_missing else old)


def load_vault_policy(attachments: AttachmentStore, text: str) -> VaultPolicy:
    """Parse a vault policy and load its address book.

    Raises RefusalError: missing_attachment, bad_vault_policy.
    """
    with _refuse_bad_policy():
        policy = attachments.parse_policy(text)
        policy.check_attachments()
    return policy


@contextmanager
def _refuse_bad_policy() -> Iterator[None]:
    try:
        yield
    except MissingAttachmentError:
        raise RefusalError(
            MISSING_ATTACHMENT,
            "this node has not received the vault's address book from the coordinator; it keeps trying, and"
            " checks the request again when the address book arrives",
        ) from None
    except (CanonicalError, WireError) as error:
        raise RefusalError("bad_vault_policy", str(error)) from None


def _parse_policy(text: str, intent: Intent) -> VaultPolicy:
    try:
        policy = VaultPolicy.parse(text.encode())
    except (CanonicalError, WireError) as error:
        raise RefusalError("bad_vault_policy", str(error)) from None
    if policy.vault_id != intent.vault_id:
        raise RefusalError("policy_vault_mismatch", "the vault policy belongs to another vault")
    return policy
