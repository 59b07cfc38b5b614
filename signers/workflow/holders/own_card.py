"""Changes of this node's own card, of which a restore may have lost the latest versions (R7, R30)."""

from contextlib import suppress
from dataclasses import replace

from signers.errors import RefusalError, refuse_on_error
from signers.store.identity import NodeIdentity
from signers.store.store import NodeStore, clock
from signers.store.tables.notice_queue import EVENT, HolderNotice
from signers.workflow.sync.outbox import CARD_DELIVERED
from wire.holders.holder_card import HolderCard
from wire.holders.manifest import Manifest


def change_card(store: NodeStore, identity: NodeIdentity, card: HolderCard) -> HolderCard:
    """Store and return the card's next version, which the holder has chosen. Raises NodeError."""
    old_version = card.version - 1
    if store.was_restored:
        # The time in minutes exceeds the lost versions, so that none of them can undo this change.
        card = replace(card, version=max(card.version, clock() // 60_000))
        card = replace(card, signature=identity.sign(card.signed_bytes()))
    with store.database.transaction():
        store.replace_card(card, old_version)
        store.log("card_changed", _describe(card))
    return card


def recover_card(store: NodeStore, manifest: str) -> None:
    """Let a restored node adopt a later card from a roster. Parsing verifies that its own key signed it."""
    with suppress(RefusalError), refuse_on_error():
        for card in Manifest.parse(manifest.encode()).holders if store.was_restored else ():
            own = store.card()
            if (card.node_id, card.kind) == (own.node_id, own.kind) and card.version > own.version:
                text = f"Your restored node now uses its later card ({_describe(card)}). Check its passkeys."
                with store.database.transaction():
                    store.replace_card(card, own.version)
                    store.set_setting(CARD_DELIVERED, str(card.version))
                    store.log("card_changed", text)
                    store.notices.add(HolderNotice(f"{EVENT} card {card.version}", text, store.now()))


def _describe(card: HolderCard) -> str:
    return f"version {card.version}, method {card.method}, {len(card.credentials)} passkeys"
