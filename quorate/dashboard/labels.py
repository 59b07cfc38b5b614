"""Display labels for the API's request types, states, group types and timeline events."""

import re
from functools import lru_cache
from itertools import chain

from chains.decoders.effects import NETWORK, PaymentEffect, TextEffect
from tss.documents import parse_intent
from tss.models import RequestType, State, TssRequest
from vaults.models import Group, GroupStatus, GroupType
from wire.canonical_json import CanonicalError
from wire.fields import WireError
from wire.summaries.documents import short_id
from wire.summaries.effects import is_fully_decoded

_TYPES = {
    RequestType.KEY_GEN: "Make the key",
    RequestType.KEY_GEN_FROM_KEY_GROUP: "Give shares to another group",
    RequestType.RECOVERY: "Recover the Main group",
    RequestType.REFRESH: "Renew the shares",
    RequestType.RESHARE: "Change the holders",
    RequestType.SIGN: "Sign",
    RequestType.IMPORT: "Bring a private key in",
    RequestType.EXPORT: "Give the private key out",
    RequestType.ROLE_CHANGE: "Change the Main group",
    RequestType.POLICY_CHANGE: "Change the rules",
    RequestType.ERASE: "Erase a group's shares",
}
_STATES = {
    State.AWAITING_APPROVAL: "Waits for approval",
    State.APPROVED: "Approved",
    State.RUNNING: "Under way",
    State.SUCCEEDED: "Done",
    State.FAILED: "Failed",
    State.REJECTED: "Rejected",
    State.EXPIRED: "Expired",
    State.CANCELLED: "Cancelled",
    State.UNSATISFIABLE: "Overtaken",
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
    "created": "asked for",
    "transition": "now",
    "approved": "approved",
    "withdrawn": "approval taken back",
    "refused": "node will not take part",
    "introduced": "compared and pinned",
    "member": "member",
    "evidence": "evidence came",
    "abandoned": "given up",
    "completed_late": "completed late",
    "ceremony_began": "attempt began",
    "ceremony_ended": "attempt ended",
    "round_complete": "round complete",
    "payment_sent": "sent to its chain",
    "payment_refused": "refused by the chain's node",
    "payment_mined": "paid",
    "payment_failed": "failed on its chain",
    "set_prepared": "new share stored",
    "set_activated": "new share in use",
    "set_abandoned": "new share given up",
    "set_erased": "old share erased",
}
TYPE_LABELS, STATE_LABELS = (
    {str(name): label for name, label in table.items()} for table in (_TYPES, _STATES)
)
_GROUP_LABELS = {str(name): label for table in (_GROUPS, _GROUP_STATES) for name, label in table.items()}
_LABELS: dict[str, str] = {**TYPE_LABELS, **STATE_LABELS, **_GROUP_LABELS, **_EVENTS}

_GROUP = re.compile(r"\b(?:the (former ))?(Main|Signing|Recovery) group [0-9a-f]{8}\b")
_RULE_NUMBERS = re.compile(r" \((?:[RPNAWTDC]\d\d?(?:, )?)+\)")
_TERMS = {
    # Terms that are replaced inside sentences.
    "KeyGenFromKeyGroup": "request for shares of another group",
    "TSS request": "request",
    "SigningGroup": "Signing group",
    "RecoveryGroup": "Recovery group",
    "MainGroup": "Main group",
    "key share holder group": "group",
    "AwaitingApproval": "waiting for approval",
    "Unsatisfiable": "overtaken",
    "RoleChange": "change of the Main group",
    "PolicyChange": "change of the rules",
    "KeyGen": "request for a key",
    "holder(s)": "holders",
    "source holders": "holders who give",
    "target holders": "holders who receive",
    "mpc_vault": "vault",
}
_TERM = re.compile("|".join(map(re.escape, _TERMS)))


def label_for(term: str) -> str:
    """Return the display label of a type, state or other single term of the API."""
    return _LABELS.get(term, term.replace("_", " "))


def humanize_sentence(sentence: str) -> str:
    """Replace the API's terms in a sentence with display labels, and remove rule numbers.

    Use this only for the coordinator's own sentences, never for user-supplied text.
    """
    return _TERM.sub(lambda match: _TERMS[match[0]], _RULE_NUMBERS.sub("", sentence))


def replace_ids_with_names(sentence: str, request: TssRequest) -> str:
    """Replace the vault and group ids in a request's summary with names. Load `vault` with the request."""
    vault = f"vault {short_id(str(request.vault_id))}"
    return _GROUP.sub(r"the \1\2 group", sentence.replace(vault, f"vault “{request.vault.name}”"))


def request_title(request: TssRequest) -> str:
    """Return the display title of a request. Load `target_group` with the request."""
    if request.type == RequestType.SIGN:
        return _sign_request_title(request.intent)
    if request.type == RequestType.KEY_GEN_FROM_KEY_GROUP:
        return f"Give shares to a {label_for(request.target_group.type)}"
    if request.type == RequestType.REFRESH:
        return f"Renew the shares of the {label_for(request.target_group.type)}"
    if request.type == RequestType.ERASE:
        return f"Erase the shares of a {group_name(request.target_group)}"
    return label_for(request.type)


def group_name(group: Group) -> str:
    """Return the group's type as pages show it."""
    former = group.type == GroupType.MAIN and group.status == GroupStatus.UNAVAILABLE
    return f"{'former ' * former}{label_for(group.type)}"


@lru_cache(maxsize=2048)
def _sign_request_title(intent: str) -> str:
    """Return the title of a Sign request from its intent: "Pay", "Sign a text" or "Sign"."""
    try:
        effects = list(
            chain.from_iterable(payload.effects for payload in parse_intent(intent).decoded_payloads)
        )
    except (CanonicalError, WireError):
        effects = []  # The page reports separately that the documents are corrupt.
    if all(map(is_fully_decoded, effects)) and any(
        isinstance(effect, PaymentEffect) and effect.to != NETWORK for effect in effects
    ):
        return "Pay"
    return "Sign a text" if effects and all(isinstance(effect, TextEffect) for effect in effects) else "Sign"
