"""What a node has to say in one call, and what of it the coordinator took."""

import logging
from base64 import b64encode
from collections.abc import Iterable, Mapping
from dataclasses import dataclass, field

from signers import __version__
from signers.coordinator.answers import Answer
from signers.errors import plain
from signers.store import backup_records
from signers.store.evidence import SEEN
from signers.store.store import Store
from signers.store.told import WRONG_CODE
from signers.store.unsent import ANSWER, AUDIT_WORD, DECISION, EVIDENCE, MESSAGE, REFUSAL, STATEMENT, Item
from signers.vault.signing import Signing
from wire.canonical import Json, parse_json
from wire.identity import HolderCard
from wire.limits import MAX_CODE, MAX_EPOCHS, MAX_ITEMS, MAX_REASON, MAX_WORDS

log = logging.getLogger("quorate.node")

CARD_DELIVERED = "card_delivered"

# Below the coordinator's body limit with room for base64 (4 for 3) and JSON.
MAX_CALL_BYTES = 2 << 20
# In which list of a call each kind stands; messages get their room before evidence.
_LISTS = {
    DECISION: "decisions",
    REFUSAL: "refusals",
    ANSWER: "refusals",
    STATEMENT: "statements",
    AUDIT_WORD: "words",
    MESSAGE: "messages",
    EVIDENCE: "evidence",
}
# What others wait for.
_URGENT = ("decisions", "messages")


@dataclass(frozen=True)
class Outbox:
    """The items of one call, by their list; none is empty. `more`: some had to wait for the next one."""

    lists: Mapping[str, list[Item]] = field(default_factory=dict)
    cards: tuple[HolderCard, ...] = ()
    signing: Signing | None = None
    more: bool = False

    @classmethod
    def collect(cls, store: Store, signing: Signing) -> "Outbox":
        """Everything that the coordinator has not confirmed, as far as it fits into a call."""
        return cls._fitting((*signing.undelivered(), *store.unsent.among(tuple(_LISTS))), store, signing)

    @classmethod
    def of_operator(cls, store: Store) -> "Outbox":
        """The same of what the operator decides or changes."""
        return cls._fitting(store.unsent.of(DECISION), store, None)

    @classmethod
    def _fitting(cls, items: Iterable[Item], store: Store, signing: Signing | None) -> "Outbox":
        lists: dict[str, list[Item]] = {}
        left, more = MAX_CALL_BYTES, False
        for item in items:
            name = _LISTS[item.kind]
            size = sum(len(each) for each in item.body if isinstance(each, bytes))
            before, left = len(lists.get(name, ())), left - size
            # One message goes however large it is; evidence that is too large must not hurry the next call.
            fits = not size or left >= 0 or (item.kind is MESSAGE and not before)
            if fits and before < (MAX_WORDS if item.kind is AUDIT_WORD else MAX_ITEMS[name]):
                lists.setdefault(name, []).append(item)
            elif item.kind is not EVIDENCE:
                more = True
        # Enrolment gives the coordinator the first version.
        card, delivered = store.card(), int(store.setting(CARD_DELIVERED) or 1)
        return cls(lists, (card,) if card.version > delivered else (), signing, more)

    @property
    def urgent(self) -> "Outbox":
        """What others wait for."""
        return Outbox({name: self.lists[name] for name in _URGENT if name in self.lists}, (), self.signing)

    def items(self) -> dict[str, Json]:
        """The JSON of what is urgent, for a call by itself."""
        return {**{name: self._said(name) for name in _URGENT}, "early": self._early()}

    def _early(self) -> list[Json]:
        """For each decision the messages that go with it, as far as they fit."""
        left, found = MAX_CALL_BYTES, list[Json]()
        for decision in self.lists.get("decisions", ()):
            messages = self.signing.prepared(decision.key[0]) if self.signing else []
            left -= sum(map(len, messages))
            found.append([_base64(each) for each in messages if left >= 0])
        return found

    def _said(self, name: str) -> list[Json]:
        return [_json(each) for each in self.lists.get(name, ())]

    def body(self, store: Store) -> dict[str, Json]:
        """The call's JSON, with what the node already knows."""
        newest = store.audit_words.newest()
        return {
            "software": __version__,
            "known": store.requests.open_digests(),
            "sessions": {record.session_id: record.round for record in store.sessions.listed()}
            | (self.signing.rounds() if self.signing else {}),
            **{name: self._said(name) for name in (*_URGENT, "refusals", "statements", "evidence")},
            # By which the coordinator sees who is behind (R30).
            "epochs": store.shares.epochs(MAX_EPOCHS),
            "audit": {"seen": newest.checkpoint.sequence if newest else 0, "words": self._said("words")},
            "cards": [card.to_json() for card in self.cards],
            "backups": backup_records.known(store),
            # What the own holder's passkeys said, as far as it is known here.
            "passkeys": {
                kept.vote.digest.hex(): kept.vote.decision
                for kept in store.passkeys.open_of(store.card().node_id)
            },
        }

    def mark_delivered(self, store: Store, answer: Answer) -> bool:
        """Mark what was taken; the rest is sent again while it matters. True when something was taken."""
        failed = {error.item for error in answer.errors}
        for error in answer.errors:
            log.warning(
                "event=item_not_taken item=%s code=%s detail=%s",
                plain(error.item),
                plain(error.code),
                plain(error.message),
            )
        taken = [
            item
            for name, items in self.lists.items()
            for position, item in enumerate(items)
            # Words about its audit log are about itself: where it refuses them it is not asked twice.
            if item.kind is AUDIT_WORD or f"{name}[{position}]" not in failed
        ]
        store.unsent.taken(self.signing.mark_delivered(taken) if self.signing else taken)
        if self.cards and "cards[0]" not in failed:
            store.set_setting(CARD_DELIVERED, str(self.cards[0].version))
        return bool(self.lists or self.cards) and not failed


def _json(item: Item) -> Json:
    kind, key, body = item.kind, item.key, item.body
    if kind is MESSAGE:
        return _base64(body[0])
    if kind is EVIDENCE:
        second = "" if key[1] == SEEN else _base64(body[1])
        return {"session_id": key[0], "kind": key[1], "first": _base64(body[0]), "second": second}
    if kind is REFUSAL or kind is ANSWER:
        # An answer goes as a refusal, though its request still waits for the holder.
        code, message = (key[1], body[0]) if kind is REFUSAL else (WRONG_CODE, key[1])
        return {"digest": key[0], "code": code[:MAX_CODE], "message": message[:MAX_REASON]}
    return parse_json(body[0].encode())


def _base64(data: bytes) -> str:
    return b64encode(data).decode()
