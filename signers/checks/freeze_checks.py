"""Checks for vault freezes (`wire/freeze.py`): whose freeze is accepted, and which requests it stops."""

from collections.abc import Iterable

from mpc.certificate import Certificate
from signers.checks.certificate_chain import Proofs
from signers.errors import Refusal, plain, utc
from signers.store.anchors import holders_of
from signers.store.encryption import DataKey
from signers.store.store import Store
from wire.fields import WireError
from wire.freeze import MAX_AHEAD_MS, STOPPED, Freeze
from wire.intent import Intent


def hear(store: Store, data_key: DataKey, freeze: Freeze, offered: Iterable[Certificate] = ()) -> bool:
    """Verify a holder's signed freeze and store it. Return whether it is newer than this holder's last
    freeze.

    `offered` is needed if this node does not know the signer as a holder. It is a certificate chain whose
    last certificate describes a share set of that holder. Raises Refusal: bad_freeze, no_anchor,
    not_a_holder, revoked_node.
    """
    try:
        freeze.verify()
    except WireError as error:
        raise Refusal("bad_freeze", str(error)) from None
    if freeze.time > store.now() + MAX_AHEAD_MS:
        # No vote could lift a freeze before its own time.
        raise Refusal("bad_freeze", f"it is of {utc(freeze.time)}, which is still to come")
    record = store.anchors.get(freeze.vault_id, data_key)
    if record is None:
        raise Refusal("no_anchor", f"this node does not know vault {freeze.vault_id}")
    node_id = freeze.card.node_id
    if node_id not in store.anchors.holders(freeze.vault_id, data_key):
        chain = list(offered)
        proofs = Proofs(store.anchors, data_key, record.anchor, chain)
        last = proofs.certified(chain[-1].hash(), "not_a_holder") if chain else None
        if last is None or node_id not in holders_of(last):
            raise Refusal("not_a_holder", f"{node_id} holds no share of vault {freeze.vault_id}")
    if node_id in store.anchors.revoked(freeze.vault_id):
        raise Refusal("revoked_node", f"{node_id} was replaced in this vault (R6)")
    try:
        store.cards.check(freeze.card)
    except Refusal as error:
        raise Refusal("bad_freeze", error.message) from None
    return store.freezes.keep(freeze)


def check_not_frozen(store: Store, intent: Intent) -> None:
    """Refuse a request of a type that a freeze stops, if the vault is frozen. Raises Refusal frozen."""
    if intent.type in STOPPED and (active_freezes := store.freezes.standing(intent.vault_id)):
        raise Refusal(
            "frozen", f"{in_words(active_freezes[0])} It takes a vote of the Main group to lift that."
        )


def in_words(freeze: Freeze) -> str:
    """Return a sentence that says who froze which vault, when and why."""
    reason = f": {plain(freeze.reason)}" if freeze.reason else ""
    return f"{freeze.card.node_id} has frozen vault {freeze.vault_id} at {utc(freeze.time)}{reason}."
