"""Share proofs for the outside approvals that a test signs without asking the node's checks (R42)."""

from dataclasses import replace

from signers.store.tables.held_keys import open_share
from wire.history.proofs import prove_vote


def with_main_proof(node, vote):
    """Return an approval with a proof of the newest Main share that the node still has, if it has any."""
    shares = [each for each in node.store.shares.final() if each.role == "main"]
    if vote.decision != "approve" or not shares:
        return vote
    share = open_share(max(shares, key=lambda each: each.epoch), node.identity.node_id, node.data_key)
    return replace(vote, proof=prove_vote(share, vote.digest, vote.reason))
