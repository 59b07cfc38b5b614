"""The checks that only an Erase needs, on the Main group's nodes and on the nodes that erase (R16)."""

from mpc.certificate import Certificate
from signers.checks.certificate_chain import Proofs
from signers.coordinator.responses import DecreeDocuments
from signers.errors import Refusal, utc
from signers.store.store import Store
from wire import erase_proof
from wire.canonical_json import CanonicalError
from wire.fields import WireError
from wire.intent import ERASE, ROLE_CHANGE, Intent
from wire.trust_anchor import Anchor

_NOT_REMAINING = "bad_remaining_recovery"


def check_proof(intent: Intent, proof: bytes, now: int) -> None:
    """Check that the Main group has recently proved, for this Erase, that it can use every root key.

    Raises Refusal: not_an_erase, bad_key_proof, key_proof_expired.
    """
    if intent.type != ERASE:
        raise Refusal("not_an_erase", f"a {intent.type} cannot erase a group")
    if not erase_proof.is_proved(intent, proof):
        raise Refusal("bad_key_proof", "the Main group's proof that it can use the key is missing or invalid")
    if now >= erase_proof.valid_until(intent):
        raise Refusal(
            "key_proof_expired",
            f"the Main group's proof expired at {utc(erase_proof.valid_until(intent))}: request a new Erase",
        )


def check_not_promoted(store: Store, intent: Intent, anchor: Anchor) -> None:
    """Refuse to erase a group that may be Main by now, through a RoleChange that the coordinator withholds.

    At least t holders of a promoted group approve the RoleChange, so at least t nodes keep their shares.
    Raises Refusal may_be_main.
    """
    for change in store.requests.approved_intents(intent.vault_id, ROLE_CHANGE, store.card().node_id):
        unsettled = change.not_before > anchor.main_since and change.expires > intent.not_before
        if unsettled and change.target.group_id == intent.target.group_id:
            raise Refusal(
                "may_be_main",
                f"this node approved RoleChange {change.request_id}, which would make the group Main: request"
                f" a new Erase after {utc(change.expires)}",
            )


def promotes_erased_group(store: Store, change: DecreeDocuments) -> bool:
    """Return whether this is a RoleChange whose target group this node has since agreed to erase.

    A coordinator could withhold the RoleChange, have the group erased, and then retire Main as well.
    """
    try:
        intent = Intent.parse(change.intent.encode())
    except (CanonicalError, WireError):
        return False
    return intent.type == ROLE_CHANGE and any(
        each.target.group_id == intent.target.group_id and each.not_before >= intent.not_before
        for each in store.requests.approved_intents(intent.vault_id, ERASE, store.card().node_id)
    )


def check_remaining_recovery(store: Store, intent: Intent, proofs: Proofs) -> None:
    """Check the claim that another Recovery group remains, which turns off the warning about the last one.

    Raises Refusal bad_remaining_recovery.
    """
    if not intent.remaining_recovery:
        return
    remaining = proofs.certified(intent.remaining_recovery, _NOT_REMAINING)
    context = remaining.statement.context
    if context.role != "recovery":
        raise Refusal(_NOT_REMAINING, f"the group that is said to remain is a {context.role} group")
    approved = store.requests.approved_intents(intent.vault_id, ERASE, store.card().node_id)
    gone = {each.target.certificate_hash for each in (intent, *approved) if each.target.role == "recovery"}
    first_sets = {_first_set(proofs.certified(each, _NOT_REMAINING), proofs) for each in gone}
    if _first_set(remaining, proofs) in first_sets:
        raise Refusal(
            _NOT_REMAINING,
            "the Recovery group that is said to remain is the target of this Erase or of another one that"
            " this node approved: request a new Erase",
        )


def _first_set(certificate: Certificate, proofs: Proofs) -> bytes:
    """Return the hash of a Recovery group's first certificate. Certificates carry no group id."""
    while (context := certificate.statement.context).epoch > 1:
        certificate = proofs.certified(context.previous_certificate_hash, _NOT_REMAINING)
    return certificate.hash()
