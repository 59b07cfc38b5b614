"""The checks that an Erase needs, on the Main group's nodes and on the nodes that erase (R16).

The coordinator can withhold both an Erase of a group and its promotion to Main group, and deliver them after
holders have withdrawn. Nodes therefore order the two by the same signed times: the Erase wins if the
promotion is not dated after any approval of the Erase. No holder approves a promotion before its date, so the
approvers of a later promotion refuse the Erase. In a proved vault, they also prove their shares.
"""

from collections.abc import Collection

from mpc.certificate import Certificate
from signers.checks.decision_facts import load_approved_changes
from signers.checks.share_sets.certificate_chain import CertificateVerifier
from signers.errors import RefusalError, format_utc
from signers.store.store import NodeStore
from signers.store.tables import NEVER
from signers.store.tables.anchors import parse_certificate
from signers.store.tables.shares import ACTIVATED
from wire.history.erase_safety import MainKnowledge
from wire.history.state import Entry
from wire.intents import erase_proof
from wire.intents.intent import ERASE, RECOVERY, ROLE_CHANGE, GroupReference, Intent
from wire.trust_anchor import TrustAnchor
from wire.votes.approval import APPROVE

_NOT_REMAINING = "bad_remaining_recovery"


def check_proof(intent: Intent, proof: bytes, now: int) -> None:
    """Check that the Main group has recently proved, for this Erase, that it can use every root key.

    Raises RefusalError: not_an_erase, bad_key_proof, key_proof_expired.
    """
    if intent.type != ERASE:
        raise RefusalError("not_an_erase", f"a request of type {intent.type} cannot erase a group")
    if not erase_proof.is_proved(intent, proof):
        raise RefusalError(
            "bad_key_proof", "the Main group's proof that it can use the key is missing or invalid"
        )
    if now >= erase_proof.valid_until(intent):
        raise RefusalError(
            "key_proof_expired",
            "the Main group's proof that it can use the key expired at"
            f" {format_utc(erase_proof.valid_until(intent))}: create a new Erase request",
        )


def check_not_promoted(
    store: NodeStore, intent: Intent, anchor: TrustAnchor, approved_at: int = NEVER
) -> None:
    """Refuse to erase a group that may be Main by now, through a RoleChange that the coordinator withholds.

    At least t holders of a promoted group approve the RoleChange, and the honest ones keep their shares.
    `approved_at` is the time of the first approval of a completed Erase. Raises RefusalError may_be_main.
    """
    for change, _ in load_approved_changes(store, intent, ROLE_CHANGE):
        # In a proved history, a promotion of any date can still arrive.
        is_past = (
            store.history.has(change.digest().hex())
            if change.history
            else change.not_before <= anchor.main_since
        )
        if change.target.group_id != intent.target.group_id or is_past:
            continue
        # Main could otherwise be retired later, when only the erased nodes could show the conflict.
        if change.history and intent.history and change.history.after == intent.history.after:
            raise RefusalError(
                "may_be_main",
                f"this node approved the role change {change.request_id}, which can still make this group"
                " the Main group: complete a policy change, which need not change anything, rotate the"
                " Main group's shares, and then create a new Erase request",
            )
        decision = store.requests.own_decision(change.digest().hex(), store.card().node_id)
        is_open = change.expires > intent.not_before and (decision is None or decision.decision == APPROVE)
        if is_open or change.not_before > approved_at:
            raise RefusalError(
                "may_be_main",
                f"this node approved the role change {change.request_id}, which would make this group the"
                f" Main group: create a new Erase request after {format_utc(change.expires)}",
            )


def check_main_stays(
    store: NodeStore, intent: Intent, source: GroupReference, entries: Collection[Entry]
) -> None:
    """Refuse an Erase if a withheld request could still make the Main group erase its shares too.

    Raises RefusalError: refresh_first, recovery_undecided.
    """
    link = Entry(intent).link
    main = MainKnowledge(entries, link.after, source.certificate_hash, is_unanimous=bool(link.approvals))
    if main.may_miss_change():
        raise RefusalError(
            "refresh_first",
            "some Main nodes may not know of the last role change or settlement: refresh the Main group, or"
            " create an Erase request that all its holders must approve",
        )
    running = {each.digest for each in store.sessions.active()}
    for recovery, _ in load_approved_changes(store, intent, RECOVERY):
        is_open = not intent.history and recovery.digest().hex() in running
        is_undecided = main.may_follow(recovery.history) if recovery.history else is_open
        if is_undecided and recovery.source and recovery.source.group_id == intent.target.group_id:
            raise RefusalError(
                "recovery_undecided",
                f"this group's Recovery request {recovery.request_id} can still retire the Main group:"
                " complete it, or a policy change in a proved history, and then create a new Erase request",
            )


def check_not_erased(store: NodeStore, intent: Intent) -> None:
    """Refuse to make a group Main if this node has approved an Erase of it since that was requested.

    A withdrawal changes nothing, because the approval may have been used. Raises RefusalError may_be_erased.
    """
    if intent.type not in (ROLE_CHANGE, RECOVERY):
        return
    for erase, approved_at in load_approved_changes(store, intent, ERASE):
        if erase.target.group_id == intent.target.group_id and intent.not_before <= approved_at:
            raise RefusalError(
                "may_be_erased",
                f"this node approved Erase request {erase.request_id} for the group that would become the"
                " Main group: if the group still has its shares, create a new request",
            )


def check_erases_own_line(store: NodeStore, intent: Intent, verifier: CertificateVerifier) -> None:
    """Refuse to erase a share that only has the id of the erased group, which the coordinator can reuse."""
    held = store.shares.final_of_group(intent.target.group_id)
    own_sets = {parse_certificate(each.certificate).hash() for each in held}
    for share in store.shares.of_group(intent.target.group_id):
        # A share that another set has dealt may be that of a Recovery whose last round is withheld.
        is_newer = all(share.epoch > each.epoch for each in held)
        is_activated = share.state == ACTIVATED or share in store.shares.restored_undecided()
        if is_activated and is_newer and share.base not in own_sets:
            raise RefusalError("may_be_main", "this node is still waiting for the certificate of its share")
    for share in held:
        named = verifier.verify(intent.target.certificate_hash, "target_not_certified")
        while not share.erase_at and (context := named.statement.context).epoch > share.epoch:
            named = verifier.verify(context.previous_certificate_hash, "target_not_certified")
        if not share.erase_at and named.hash() != parse_certificate(share.certificate).hash():
            raise RefusalError(
                "target_mismatch", "the share set to be erased does not follow this node's set"
            )


def check_remaining_recovery(store: NodeStore, intent: Intent, verifier: CertificateVerifier) -> None:
    """Check the claim that another Recovery group remains, which turns off the warning about the last one.

    Raises RefusalError bad_remaining_recovery.
    """
    if not intent.remaining_recovery:
        return
    remaining = verifier.verify(intent.remaining_recovery, _NOT_REMAINING)
    context = remaining.statement.context
    if context.role != "recovery":
        raise RefusalError(
            _NOT_REMAINING, f"the request names a {context.role} group as the remaining Recovery group"
        )
    approved = (erase for erase, _ in load_approved_changes(store, intent, ERASE))
    erased_hashes = {
        erase.target.certificate_hash for erase in (intent, *approved) if erase.target.role == "recovery"
    }
    first_sets = {
        _first_certificate_hash(verifier.verify(set_hash, _NOT_REMAINING), verifier)
        for set_hash in erased_hashes
    }
    if _first_certificate_hash(remaining, verifier) in first_sets:
        raise RefusalError(
            _NOT_REMAINING,
            "the Recovery group that should remain is erased by this request, or by another request that"
            " this node approved: create a new Erase request",
        )


def _first_certificate_hash(certificate: Certificate, verifier: CertificateVerifier) -> bytes:
    """Return the hash of a Recovery group's first certificate. Certificates carry no group id."""
    while (context := certificate.statement.context).epoch > 1:
        certificate = verifier.verify(context.previous_certificate_hash, _NOT_REMAINING)
    return certificate.hash()
