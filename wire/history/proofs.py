"""The share proofs of voters and dealers, which give authority, and of receivers and statements (R38)."""

from collections.abc import Callable, Sequence
from dataclasses import replace

from mpc import share_proof
from mpc.certificate import Certificate, Statement
from mpc.encoding import tagged_hash
from mpc.keyshare import KeyShare
from wire.codec.signed_record import SignedRecord
from wire.holders.manifest import Manifest
from wire.intents.intent import (
    ERASE,
    EXPORT,
    GOVERNANCE_TYPES,
    KEY_GEN_FROM_KEY_GROUP,
    RECOVERY,
    RESHARE,
    ROLE_CHANGE,
    SIGN,
    Intent,
    NamedSet,
)
from wire.policy.required_approvals import required_votes
from wire.policy.vault_policy import VaultPolicy
from wire.votes.approval import APPROVE, NodeApproval

# Nodes of this release and later ones give and demand the proofs of R42 and R43.
STATEMENT_PROOFS_SINCE = "0.9.0"
_RUN_BY_T_HOLDERS = (SIGN, ERASE, KEY_GEN_FROM_KEY_GROUP, RESHARE, RECOVERY)


def needs_vote_proof(intent: Intent, node_id: str) -> bool:
    """Return whether this holder's approval counts only with a proof. Other types have other proofs."""
    is_decided_by_votes = intent.type in (*GOVERNANCE_TYPES, EXPORT)
    link = intent.history
    return link is not None and is_decided_by_votes and node_id in {*intent.eligible} - {*link.repairs}


def needs_target_proof(intent: Intent, target: Manifest, node_id: str) -> bool:
    """Return whether this holder's approval counts only with a proof of its share of the promoted group.

    Without these proofs, the Main group could be retired in favour of a group that has erased its shares.
    """
    return intent.history is not None and intent.type == ROLE_CHANGE and node_id in target.node_ids


def has_further_voters(intent: Intent) -> bool:
    """Return whether t holders use their shares for the request, while others may only approve it (R43)."""
    return intent.type in _RUN_BY_T_HOLDERS


def needs_further_proofs(intent: Intent, target: Manifest, policy: VaultPolicy) -> bool:
    """Return whether a request needs more approvals than those of its t dealers or signers."""
    if not (intent.source and has_further_voters(intent)):
        return False
    return required_votes(intent, target, policy)[0].needed > intent.source.threshold


def list_further_voters(intent: Intent, target: Manifest) -> set[str]:
    """Return the holders whose approvals count only with a proof, unless they sign a payment.

    A holder who stays in a reshared group proves its share in the ceremony, or is named in `repairs`.
    """
    if not (intent.source and has_further_voters(intent)):
        return set()
    is_reshared = intent.makes_shares and intent.source.group_id == target.group_id
    return {*intent.eligible} - {*(target.node_ids if is_reshared else ())}


def list_named_sets(intent: Intent) -> tuple[NamedSet, ...]:
    """Return the sets whose certificates the entry of a request must contain."""
    if intent.history is None or intent.source is None:
        return ()
    promoted = [intent.target.named_set] if intent.type == ROLE_CHANGE else []
    return (intent.source.named_set, *promoted, *intent.history.sets)


def prove_vote(share: KeyShare, digest: bytes, reason: str = "") -> bytes:
    """Return the proof for an approval, made with the holder's share of the source or target set."""
    return share_proof.prove(share, _vote_message(digest, APPROVE, reason))


def is_vote_proved(source: Statement, approval: NodeApproval) -> bool:
    """Return whether the decision has a valid proof by its holder in the share set `source`."""
    message = _vote_message(approval.digest, approval.decision, approval.reason)
    return share_proof.is_valid(source, _index_in(source, approval.node_id), message, approval.proof)


def has_proofs(
    approval: NodeApproval, intent: Intent, target: Manifest, load: Callable[[bytes], Certificate]
) -> bool:
    """Return whether an approval has each proof that it needs. `load` returns a named set's certificate."""
    # An entry takes nothing from the reason, which the proofs of earlier releases never cover.
    needed, approval = [], replace(approval, reason="")
    if intent.source and needs_vote_proof(intent, approval.node_id):
        needed.append((intent.source, approval))
    if needs_target_proof(intent, target, approval.node_id):
        needed.append((intent.target, replace(approval, proof=approval.target_proof)))
    return all(is_vote_proved(load(group.certificate_hash).statement, vote) for group, vote in needed)


def prove_statement(share: KeyShare, signed: SignedRecord) -> bytes:
    """Return the proof that the author of an introduction or of another statement has this share."""
    return share_proof.prove(share, _statement_message(signed))


def is_statement_proved(share_set: Statement, node_id: str, signed: SignedRecord, proof: bytes) -> bool:
    return share_proof.is_valid(share_set, _index_in(share_set, node_id), _statement_message(signed), proof)


def prove_dealing(share: KeyShare, dealt: Statement) -> bytes:
    """Return a dealer's proof for the new share set `dealt`, made with its share of the source set."""
    return share_proof.prove(share, _dealer_message(dealt))


def find_unproved_dealer(source: Statement, dealt: Statement, proofs: Sequence[bytes]) -> int:
    """Return the session index of the first dealer without a valid proof, or 0 if all have one.

    `proofs` is in the order of `dealt.context.dealers`.
    """
    for position, dealer in enumerate(dealt.context.dealers):
        proof = proofs[position] if position < len(proofs) else b""
        if not share_proof.is_valid(source, dealer.source_index, _dealer_message(dealt), proof):
            return dealer.index
    return 0


def prove_holding(share: KeyShare, dealt: Statement) -> bytes:
    """Return a receiver's proof of its share of the new set `dealt`, which it gives only with `activated`.

    Without these proofs, former holders could complete a failed ceremony with their identity keys, and nodes
    would give up their shares for a set that nobody holds.
    """
    return share_proof.prove(share, _receiver_message(dealt))


def find_unproved_receiver(dealt: Statement, proofs: Sequence[bytes]) -> int:
    """Return the index of the first receiver without a valid proof, or 0 if all have one.

    `proofs` has the dealers' proofs, and then those of the receivers in the order of their indices.
    """
    given = dict(enumerate(proofs[len(dealt.context.dealers) :], start=1))
    for index in dealt.context.receiver_indices:
        if not share_proof.is_valid(dealt, index, _receiver_message(dealt), given.get(index, b"")):
            return index
    return 0


def prove_staying(share: KeyShare, session_id: bytes, keys: Sequence[bytes]) -> bytes:
    """Return a staying holder's proof of its old share, for the session `keys` that encrypt its new share.

    Without it, a dealer that has missed the holder's removal would give a share to a former holder.
    """
    return share_proof.prove(share, _staying_message(session_id, keys))


def is_staying_proved(
    old: Statement, node_id: str, session_id: bytes, keys: Sequence[bytes], proof: bytes
) -> bool:
    return share_proof.is_valid(old, _index_in(old, node_id), _staying_message(session_id, keys), proof)


def _index_in(statement: Statement, node_id: str) -> int:
    return next((each.index for each in statement.context.participants if each.node_id == node_id), 0)


def _staying_message(session_id: bytes, keys: Sequence[bytes]) -> bytes:
    return tagged_hash("quorate/staying-proof/v1", session_id, *keys)


def _vote_message(digest: bytes, decision: str, reason: str) -> bytes:
    # A former holder's identity key could otherwise add to an old approval that its holder was warned (R42).
    stated = [reason.encode()] if reason else []
    return tagged_hash("quorate/vote-proof/v1", digest, decision.encode(), *stated)


def _statement_message(signed: SignedRecord) -> bytes:
    return tagged_hash("quorate/statement-proof/v1", signed.signed_bytes())


def _dealer_message(dealt: Statement) -> bytes:
    return tagged_hash("quorate/dealer-proof/v1", dealt.hash())


def _receiver_message(dealt: Statement) -> bytes:
    return tagged_hash("quorate/receiver-proof/v1", dealt.hash())
