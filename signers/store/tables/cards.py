"""Holder cards: changes to this node's own card, and the newest known card of each peer (R7).

A pin covers a node's keys, and these keys sign its card, so a new card needs no new pin. But the coordinator
must not be able to bring back an old card that lists a passkey which its holder has removed since.
"""

from dataclasses import replace

from signers.errors import NodeError, RefusalError
from signers.store.engine.rows import Table, upsert
from signers.store.identity import NodeIdentity
from wire.codec.canonical_json import canonical_bytes, parse_json
from wire.holders.holder_card import NODE, HolderCard
from wire.holders.passkey_credential import MAX_CREDENTIALS, PasskeyCredential


class SeenCards(Table):
    """The `cards` table: the newest card of each peer that this node has seen in a checked roster."""

    def node_ids(self) -> list[str]:
        return self._column("SELECT DISTINCT node_id FROM cards ORDER BY node_id")

    def newest(self, node_id: str) -> HolderCard | None:
        rows = self._rows("SELECT card FROM cards WHERE node_id = ?", node_id)
        return HolderCard.from_json(parse_json(rows[0][0].encode())) if rows else None

    def remember(self, card: HolderCard) -> None:
        """Store the card if it is newer than the stored one."""
        text = canonical_bytes(card.to_json()).decode()
        row = {"node_id": card.node_id, "version": card.version, "card": text}
        upsert(self._database, "cards", "node_id", row, where="cards.version < excluded.version")

    def check(self, card: HolderCard) -> None:
        """Refuse a card that is older than the stored one, or that differs from it in the same version.

        Raises RefusalError: card_rolled_back, card_conflict.
        """
        known = self.newest(card.node_id)
        if known is None or known == card:
            return
        if card.version < known.version:
            raise RefusalError(
                "card_rolled_back",
                f"the card of node {card.node_id} is outdated: it has version {card.version}, but this node"
                f" has already seen version {known.version}",
            )
        if card.version == known.version:
            raise RefusalError(
                "card_conflict",
                f"node {card.node_id} has signed two different cards with version {card.version}",
            )


def with_passkey(card: HolderCard, credential: PasskeyCredential, identity: NodeIdentity) -> HolderCard:
    """Return the next signed version of the card, with the passkey added.

    Raises NodeError: passkey_known, too_many_passkeys.
    """
    if card.find_credential(credential.id) is not None:
        raise NodeError("passkey_known", "this passkey is already on the node's card")
    if len(card.credentials) >= MAX_CREDENTIALS:
        raise NodeError(
            "too_many_passkeys", f"a card can have at most {MAX_CREDENTIALS} passkeys: remove a passkey first"
        )
    return _sign_next_version(replace(card, credentials=(*card.credentials, credential)), identity)


def without_passkey(card: HolderCard, fingerprint: str, identity: NodeIdentity) -> HolderCard:
    """Return the next signed version of the card, without the passkey whose hex fingerprint has this prefix.

    Raises NodeError: unknown_passkey, or last_passkey if the card's approval method needs a passkey.
    """
    matching = [
        credential
        for credential in card.credentials
        if credential.fingerprint().hex().startswith(fingerprint)
    ]
    if len(matching) != 1:
        raise NodeError(
            "unknown_passkey",
            f"{len(matching)} passkeys on the card have a fingerprint that starts with {fingerprint}, but"
            " exactly one must match",
        )
    remaining = tuple(credential for credential in card.credentials if credential != matching[0])
    if card.needs_passkey and not remaining:
        raise NodeError(
            "last_passkey",
            "the last passkey cannot be removed while the approval method needs a passkey: set the method"
            " to `node` first",
        )
    return _sign_next_version(replace(card, credentials=remaining), identity)


def with_method(card: HolderCard, method: str, identity: NodeIdentity) -> HolderCard:
    """Return the next signed version of the card, with another approval method.

    Raises NodeError: no_passkey, method_unchanged.
    """
    if method == card.method:
        raise NodeError("method_unchanged", f"the approval method is already `{method}`")
    if method != NODE and not card.credentials:
        raise NodeError("no_passkey", "the card has no passkey yet: add a passkey first")
    return _sign_next_version(replace(card, method=method), identity)


def _sign_next_version(card: HolderCard, identity: NodeIdentity) -> HolderCard:
    unsigned = replace(card, version=card.version + 1, signature=b"")
    return replace(unsigned, signature=identity.sign(unsigned.signed_bytes()))
