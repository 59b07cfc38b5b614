"""Checks of introductions: nodes that this node's operator has not pinned, but that other holders have (R5).

If policy.toml allows it, t holders of the source share set can introduce a node that will receive a share.
Together they could give the key away in any case. An introduction is signed for one request
(`wire/holders/introduction.py`), so an old introduction cannot bring back a node that has been replaced
since.
"""

from collections.abc import Collection, Iterable

from mpc.certificate import Certificate
from wire.history.proofs import is_statement_proved
from wire.holders.holder_card import HolderCard
from wire.holders.introduction import SignedIntroduction
from wire.holders.manifest import Manifest


def find_vouched_nodes(
    manifest: Manifest,
    source: Manifest,
    digest: bytes,
    introductions: Iterable[SignedIntroduction],
    revoked: Collection[str],
) -> set[str]:
    """Return the ids of the nodes in `manifest` that need no pin: source holders, and nodes that t of them
    introduce.

    `source` must have been verified back to the trust anchor. Its holders have compared each other's
    fingerprints, and this node's operator has compared the anchor (R6). `revoked` holds the ids of the nodes
    that were replaced in the vault.
    """
    valid = [
        introduction
        for introduction in introductions
        if is_valid_introduction(introduction, digest, source, revoked)
    ]
    return {
        card.node_id
        for card in manifest.holders
        if _is_holder(card, source) or len(find_introducers(card, valid)) >= source.threshold
    }


def keep_proved(introductions: Iterable[SignedIntroduction], source: Certificate) -> list[SignedIntroduction]:
    """Return the introductions whose authors prove their shares, which former holders cannot do (R43)."""
    return [x for x in introductions if is_statement_proved(source.statement, x.introducer, x, x.proof)]


def is_valid_introduction(
    introduction: SignedIntroduction, digest: bytes, source: Manifest, revoked: Collection[str]
) -> bool:
    """Return whether the introduction was signed for this request by a holder of the source share set.

    Revoked nodes do not count. Neither do service signers: no person compares fingerprints there, and the
    coordinator could make them sign anything (R1).
    """
    introducer = next((card for card in source.holders if card.node_id == introduction.introducer), None)
    return (
        introducer is not None
        and introducer.kind != "service"
        and introducer.node_id not in revoked
        and introduction.digest == digest
        and introduction.verify(introducer.signing_key)
    )


def find_introducers(card: HolderCard, introductions: Iterable[SignedIntroduction]) -> set[str]:
    """Return the ids of the distinct holders whose introductions name exactly the node of `card`."""
    return {introduction.introducer for introduction in introductions if introduction.matches_card(card)}


def _is_holder(card: HolderCard, source: Manifest) -> bool:
    return any((holder.node_id, holder.kind) == (card.node_id, card.kind) for holder in source.holders)
