"""Display labels for the API's request types, states, group types and timeline events."""

import re
from functools import lru_cache

from tss.documents import parse_intent, parse_policy
from tss.models import State, TssRequest
from tss.notes import is_bitcoin_transfer, is_consolidation
from vaults.models import Group, GroupStatus, GroupType
from wire.codec.canonical_json import CanonicalError
from wire.codec.fields import WireError
from wire.summaries.documents import short_id
from wire.summaries.titles import TYPE_TITLES, intent_title

_STATES = {
    State.AWAITING_APPROVAL: "Awaiting approval",
    State.APPROVED: "Approved",
    State.RUNNING: "Running",
    State.SUCCEEDED: "Succeeded",
    State.FAILED: "Failed",
    State.REJECTED: "Rejected",
    State.EXPIRED: "Expired",
    State.CANCELLED: "Cancelled",
    State.UNSATISFIABLE: "No longer possible",
}
_GROUPS = {
    GroupType.MAIN: "Main group",
    GroupType.SIGNING: "Signing group",
    GroupType.RECOVERY: "Recovery group",
}
_GROUP_STATES = {
    GroupStatus.NEW: "no shares yet",
    GroupStatus.VALID: "in use",
    GroupStatus.UNAVAILABLE: "replaced",
}
_EVENTS = {
    "created": "requested",
    "transition": "state changed to",
    "approved": "approved",
    "withdrawn": "approval withdrawn",
    "repeated": "requested again",
    "commented": "comment",
    "reason_given": "reason for cancelling given",
    "reminded": "holders reminded",
    "escalated": "administrators told",
    "refused": "held back",
    "introduced": "node pinned",
    "member": "member",
    "evidence": "evidence reported",
    "abandoned": "abandoned",
    "completed_late": "completed late",
    "ceremony_began": "attempt started",
    "ceremony_ended": "attempt ended",
    "round_complete": "round complete",
    "payment_sent": "transaction broadcast",
    "payment_refused": "transaction refused by the RPC provider",
    "payment_mined": "transaction mined",
    "payment_failed": "transaction failed on chain",
    "set_prepared": "new share stored",
    "set_activated": "new share activated",
    "set_abandoned": "new share discarded",
    "set_erased": "old share erased",
}
TYPE_LABELS = dict(TYPE_TITLES)
STATE_LABELS = {str(name): label for name, label in _STATES.items()}
_GROUP_LABELS = {str(name): label for table in (_GROUPS, _GROUP_STATES) for name, label in table.items()}
_LABELS: dict[str, str] = {**TYPE_LABELS, **STATE_LABELS, **_GROUP_LABELS, **_EVENTS}

_GROUP = re.compile(r"\b(?:([Tt]he|[Aa]) )?((?:former |new )?(?:Main|Signing|Recovery) group) [0-9a-f]{8}\b")
# These are the titles of transactions that pay nobody (`wire.summaries.titles`).
_FEE_ONLY = "Sign a transaction that pays only a fee"
_EMPTY_TRANSACTION = re.compile(r"Cancel or skip nonce (\d+) with an empty transaction")
# New messages have no rule numbers, but stored state reasons and the refusals of older nodes still do.
_RULE_NUMBERS = re.compile(r" \((?:[RPNAWTDC]\d\d?(?:, )?)+\)")
# The API's terms, and the words that replace them inside sentences.
_TERMS = {
    "KeyGen": "key generation",
    "KeyGenFromKeyGroup": "share creation",
    "RoleChange": "role change",
    "PolicyChange": "policy change",
    # These two are also ordinary words, which a name may contain.
    "a Refresh": "a share rotation",
    "Refresh request": "share rotation request",
    "a Reshare": "a holder change",
    "Reshare request": "holder change request",
    "MainGroup": "Main group",
    "SigningGroup": "Signing group",
    "RecoveryGroup": "Recovery group",
    "AwaitingApproval": "awaiting approval",
    "Unsatisfiable": "no longer possible",
    "TSS request": "request",
    "key share holder group": "group",
    "holder(s)": "holders",
    "mpc_vault": "vault",
}
# A term is a whole word or its plural. The noun after a group type, as in "MainGroup group", is part of the
# match, because the replacement already ends with it.
_TERM = re.compile(
    rf"\b({'|'.join(map(re.escape, _TERMS))})"
    r"(?:(?<=Group)(?<!KeyGroup) (?:key share holder )?group)?(?=s?(?!\w|\.[a-z]))"
)


def label_for(term: str) -> str:
    """Return the display label of a type, state or other single term of the API."""
    return _LABELS.get(term, term.replace("_", " "))


def humanize_sentence(sentence: str) -> str:
    """Replace the API's terms in a sentence with display labels, and remove rule numbers.

    Use this only for the coordinator's own sentences, never for user-supplied text.
    """
    text = _TERM.sub(lambda match: _TERMS[match[1]], _RULE_NUMBERS.sub("", sentence))
    return _capitalize(text) if sentence[:1].isupper() else text


def as_sentence(message: str) -> str:
    """Return a clause or a sentence with a capital at the start and one full stop at the end."""
    return _capitalize(message if message.endswith((".", "?")) else f"{message}.")


def _capitalize(text: str) -> str:
    return text[:1].upper() + text[1:]


def replace_ids_with_names(sentence: str, request: TssRequest) -> str:
    """Replace the vault and group ids in a request's summary with names. Load `vault` with the request."""
    vault = f"vault {short_id(str(request.vault_id))}"
    return _GROUP.sub(_group_with_article, sentence).replace(vault, f"vault “{request.vault.name}”")


def _group_with_article(match: re.Match[str]) -> str:
    """Return the name of a matched group without its id, and with exactly one article."""
    starts_sentence = match.start() == 0 or match.string.endswith(". ", 0, match.start())
    return f"{match[1] or ('The' if starts_sentence else 'the')} {match[2]}"


def request_title(request: TssRequest) -> str:
    """Return the title of a request, such as "Pay 1,500 USDC to Acme".

    It is decoded from the row's `intent` and `policy`, so a list must not defer these fields.
    """
    title = _decode_title(request.intent, request.policy) or label_for(request.type)
    # The transaction alone does not show why it pays nobody, or that it repeats another one.
    if title == _FEE_ONLY and is_bitcoin_transfer(request):
        if not is_consolidation(request):
            return "Cancel a Bitcoin transfer"
        title = "Consolidate coins"
    if not request.replaces_id:
        return title
    if empty := _EMPTY_TRANSACTION.fullmatch(title):
        return f"Cancel the transaction with nonce {empty[1]}"
    return f"{'Replacement' if title == _FEE_ONLY else 'Speed-up'}: {title}"


def group_name(group: Group) -> str:
    """Return the group's type as pages show it."""
    former = group.type == GroupType.MAIN and group.status == GroupStatus.UNAVAILABLE
    return f"{'former ' * former}{label_for(group.type)}"


@lru_cache(maxsize=2048)
def _decode_title(intent_text: str, policy_text: str) -> str:
    """Return the title for these documents, or "" if they are corrupt, which the request's page reports."""
    try:
        return intent_title(parse_intent(intent_text), parse_policy(policy_text))
    except CanonicalError, WireError:
        return ""
