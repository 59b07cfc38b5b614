"""The body of a node's sync request, built from its undelivered items."""

import logging
from base64 import b64encode
from collections import Counter
from collections.abc import Iterable, Mapping
from dataclasses import dataclass, field

from signers import __version__
from signers.coordinator.responses import NodeSyncResponse
from signers.errors import sanitize
from signers.store import backup_records
from signers.store.store import NodeStore, clock
from signers.store.tables.evidence import SEEN
from signers.store.tables.request_ids import MAY_REOPEN
from signers.store.tables.undelivered import (
    AUDIT_STATEMENT,
    CODE_FEEDBACK,
    DECISION,
    EVIDENCE,
    MESSAGE,
    REFUSAL,
    STATEMENT,
    OutboxItem,
)
from signers.workflow.ceremonies.signing_sessions import SigningSessions
from wire.codec.canonical_json import Json, parse_json
from wire.holders.holder_card import HolderCard
from wire.node_api.node_api_limits import (
    MAX_CODE,
    MAX_EPOCHS,
    MAX_KNOWN_REQUESTS,
    MAX_PUSHED_ROUND_BYTES,
    MAX_REASON,
    MAX_SYNC_ITEMS,
    MAX_WITNESS_STATEMENTS,
    WRONG_CODE,
    rotating_window,
)
from wire.votes.approval import APPROVE

log = logging.getLogger("quorate.node")

CARD_DELIVERED = "card_delivered"

# This is below the coordinator's body limit, with room for base64 (4 bytes for 3) and JSON.
MAX_CALL_BYTES = 2 << 20
# This maps each kind of item to its list in the request body. Messages get their space before evidence.
_LISTS = {
    DECISION: "decisions",
    REFUSAL: "refusals",
    CODE_FEEDBACK: "refusals",
    STATEMENT: "statements",
    AUDIT_STATEMENT: "words",
    MESSAGE: "messages",
    EVIDENCE: "evidence",
}
# Other nodes wait for the items in these lists.
_URGENT = ("decisions", "messages")
# Sending an item again cannot change these errors.
_PERMANENT = ("no_vote", "own_request", "already_decided", "bad_share_proof", "no_evidence", "no_share")


@dataclass(frozen=True)
class SyncOutbox:
    """The items for one request to the coordinator, by the name of their list. No list is empty.

    `more` is true if some items did not fit and wait for the next request.
    """

    lists: Mapping[str, list[OutboxItem]] = field(default_factory=dict)
    cards: tuple[HolderCard, ...] = ()
    signing: SigningSessions | None = None
    more: bool = False

    @classmethod
    def collect(cls, store: NodeStore, signing: SigningSessions) -> SyncOutbox:
        """Collect all undelivered items, as far as they fit into one request."""
        return cls._fill((*signing.undelivered(), *store.unsent.of_kinds(tuple(_LISTS))), store, signing)

    @classmethod
    def for_operator(cls, store: NodeStore) -> SyncOutbox:
        """Collect only the undelivered decisions and the changed card, for a CLI command to send."""
        return cls._fill(store.unsent.of_kind(DECISION), store, None)

    @classmethod
    def _fill(
        cls, items: Iterable[OutboxItem], store: NodeStore, signing: SigningSessions | None
    ) -> SyncOutbox:
        """Build an outbox from those of `items` that fit the size and count limits of one request."""
        lists: dict[str, list[OutboxItem]] = {}
        bytes_left, more = MAX_CALL_BYTES, False
        for item in items:
            name = _LISTS[item.kind]
            size = sum(len(value) for value in item.body if isinstance(value, bytes))
            count, bytes_left = len(lists.get(name, ())), bytes_left - size
            # One message is always sent, however large. Evidence that does not fit must not set `more`, which
            # would hurry the next request.
            fits = not size or bytes_left >= 0 or (item.kind is MESSAGE and not count)
            if fits and count < (
                MAX_WITNESS_STATEMENTS if item.kind is AUDIT_STATEMENT else MAX_SYNC_ITEMS[name]
            ):
                lists.setdefault(name, []).append(item)
            elif item.kind is not EVIDENCE:
                more = True
        # The coordinator received version 1 of the card at enrolment.
        card, delivered = store.card(), int(store.setting(CARD_DELIVERED) or 1)
        return cls(lists, (card,) if card.version > delivered else (), signing, more)

    @property
    def urgent(self) -> SyncOutbox:
        """Return an outbox with only the items that other nodes wait for."""
        return SyncOutbox(
            {name: self.lists[name] for name in _URGENT if name in self.lists}, (), self.signing
        )

    @property
    def needs_sync(self) -> bool:
        """Return whether an item should go at once that only a sync can carry. Audit statements can wait."""
        return self.more or bool(self.cards or self.lists.keys() - {*_URGENT, _LISTS[AUDIT_STATEMENT]})

    @property
    def has_large_round(self) -> bool:
        """Return whether a session's messages are so large that those of the other nodes cannot be pushed."""
        sizes = Counter[str]()
        for message in self.lists.get("messages", ()):
            sizes[message.key[0]] += len(message.body[0])
        return max(sizes.values(), default=0) > MAX_PUSHED_ROUND_BYTES

    def urgent_body(self) -> dict[str, Json]:
        """Return the JSON body that submits only the urgent items, without a sync."""
        return {**{name: self._list_json(name) for name in _URGENT}, "early": self._early_messages()}

    def _early_messages(self) -> list[Json]:
        """Return, for each decision, the first-round messages that accompany it, as far as they fit."""
        bytes_left, per_decision = MAX_CALL_BYTES, list[Json]()
        for decision in self.lists.get("decisions", ()):
            messages = self.signing.prepared_messages(decision.key[0]) if self.signing else []
            bytes_left -= sum(map(len, messages))
            per_decision.append([_base64(message) for message in messages if bytes_left >= 0])
        return per_decision

    def _list_json(self, name: str) -> list[Json]:
        return [_item_json(item) for item in self.lists.get(name, ())]

    def body(self, store: NodeStore, changes: Mapping[str, Json] | None = None) -> dict[str, Json]:
        """Return the JSON body of a sync request: the items, and what the node already knows.

        `changes` has the fields that replace the full report of the node's epochs and backups.
        """
        newest = store.audit_statements.newest()
        return {
            "software": __version__,
            # Reopened requests can exceed the limit, and the coordinator would then refuse every sync.
            "known": store.requests.open_digests()[:MAX_KNOWN_REQUESTS],
            "sessions": {record.session_id: record.round for record in store.sessions.not_closed()}
            | (self.signing.rounds() if self.signing else {}),
            **{name: self._list_json(name) for name in (*_URGENT, "refusals", "statements", "evidence")},
            **(changes or _report_in_full(store)),
            "audit": {"seen": newest.checkpoint.sequence if newest else 0, "words": self._list_json("words")},
            "cards": [card.to_json() for card in self.cards],
            # These are the votes of this holder's passkeys that the node already has.
            "passkeys": {
                stored.vote.digest.hex(): stored.vote.decision
                for stored in store.passkeys.for_open_requests(store.card().node_id)
            },
        }

    def mark_delivered(self, store: NodeStore, response: NodeSyncResponse) -> bool:
        """Mark the items that the coordinator has accepted or permanently refused.

        Return whether something was sent and everything was accepted.
        """
        failed = {error.item: error for error in response.errors}
        for error in response.errors:
            log.warning(
                "event=item_not_taken item=%s code=%s detail=%s",
                sanitize(error.item),
                sanitize(error.code),
                sanitize(error.message),
            )
        accepted, ended = [], {each.digest for each in response.closed if each.state not in MAY_REOPEN}
        for name, items in self.lists.items():
            for position, item in enumerate(items):
                failure = failed.get(f"{name}[{position}]")
                # Statements about the audit log concern the coordinator itself, so they are sent only once.
                if failure and item.kind is not AUDIT_STATEMENT:
                    # A running request accepts a veto again after its attempt has failed.
                    if failure.code not in _PERMANENT and not (
                        failure.code == "closed" and item.key[0] in ended
                    ):
                        continue
                    if item.kind is DECISION and (failure.code, item.key[2]) != ("closed", APPROVE):
                        store.declined.add(item.key[0], item.key[2], failure.message or failure.code)
                accepted.append(item)
        store.unsent.mark_delivered(self.signing.mark_delivered(accepted) if self.signing else accepted)
        if self.cards and "cards[0]" not in failed:
            store.set_setting(CARD_DELIVERED, str(self.cards[0].version))
        return bool(self.lists or self.cards) and not failed


def _report_in_full(store: NodeStore) -> dict[str, Json]:
    return {
        # The coordinator uses the epochs to detect a node that is behind (R30).
        "epochs": dict(rotating_window(list(store.shares.epochs().items()), MAX_EPOCHS, clock())),
        "backups": backup_records.load_backup_status(store),
    }


def _item_json(item: OutboxItem) -> Json:
    kind, key, body = item.kind, item.key, item.body
    if kind is MESSAGE:
        return _base64(body[0])
    if kind is EVIDENCE:
        second = "" if key[1] == SEEN else _base64(body[1])
        return {"session_id": key[0], "kind": key[1], "first": _base64(body[0]), "second": second}
    if kind is REFUSAL or kind is CODE_FEEDBACK:
        # Feedback on a confirmation code is sent as a refusal, although its request still waits for the
        # holder.
        code, message = (key[1], body[0]) if kind is REFUSAL else (WRONG_CODE, key[1])
        return {"digest": key[0], "code": code[:MAX_CODE], "message": message[:MAX_REASON]}
    return parse_json(body[0].encode())


def _base64(data: bytes) -> str:
    return b64encode(data).decode()
