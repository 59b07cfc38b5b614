"""Builders for the inputs of a node's verdict: requests, rules and stored decisions."""

from dataclasses import replace
from typing import Any
from unittest.mock import patch

from chains.addresses import evm_account
from signers.checks import verdict
from signers.checks.checked_request import CheckedRequest, Verdict
from signers.checks.governance.pending_restrictions import PendingState
from signers.checks.governance.vote_counting import Exclusions
from signers.checks.node_snapshot import NodeSnapshot
from signers.checks.payments import payment_memory
from signers.checks.payments.requesters import VerifiedRequester
from signers.checks.rules.local_policy import LocalPolicy, LocalRule
from signers.checks.rules.rule_input import RuleInput
from signers.errors import RefusalError
from signers.store.store import NodeStore
from signers.store.tables.pending_changes import PendingChange
from signers.store.tables.requests import ASK, OPERATOR, PEER, RequestRecord
from signers.store.tables.signed_requests import SignedRequestRecord
from tests.chains.evm_builders import ETH, PAYEE, transaction
from tests.signers.builders import now_ms
from tests.signers.vault_history import DAY, Member
from tests.wire.batch_builders import evm_batch
from tests.wire.builders import EXPECTED, GROUPS, NOW, VAULT, approval, card, intent, policy, rosters
from wire.intents.intent import REQUEST_TYPES, Intent
from wire.policy.address_book import AddressBook
from wire.summaries.documents import VaultContext
from wire.trust_anchor import TrustAnchor
from wire.votes.approval import NodeApproval

POLICY = policy(creators=dict.fromkeys(REQUEST_TYPES, ("admin", "robot")), export_approvals=2)
STRICTER = replace(POLICY, required_approvals=3)
PAYMENT = evm_batch(transaction(PAYEE, value=ETH))
CLIENT = "ab" * 32
SENDER = evm_account(EXPECTED[0].child_key((0, 1), ""))
REQUESTER = VerifiedRequester(CLIENT, "inv-17", "")


def request(type: str = "Sign", policy=POLICY, **changes: Any) -> CheckedRequest:
    fields = {"sign": PAYMENT} if type == "Sign" else {}
    new_policy = replace(STRICTER, predecessor=policy.hash()) if type == "PolicyChange" else None
    return CheckedRequest(intent(type, **fields | changes), *rosters(type), policy, new_policy)


def rules(action: str = "ask", *, version: int = 7, alone: tuple[str, ...] = (), **entries) -> LocalPolicy:
    rule = LocalRule(types=REQUEST_TYPES, vaults=("*",), action=action, bare_digests=True, **entries)
    return LocalPolicy(version=version, passkey_alone=alone, rules=(rule,))


def vetoed(name: str, decision: str) -> Exclusions:
    return Exclusions((approval(name, bytes(32), decision),))


def pending(new_policy=None, **changes: Any) -> list[PendingState]:
    """Return a pending PolicyChange to `new_policy`, or else a pending RoleChange."""
    text = intent("PolicyChange" if new_policy else "RoleChange", **changes).encode().decode()
    return [PendingState(PendingChange("00", VAULT, "1", "", text, "", GROUPS["main"]), new_policy)]


def pay(nonce: int, to: bytes = PAYEE, data: bytes = b"", value: int = ETH, **changes: Any) -> Intent:
    batch = evm_batch(transaction(to, data, value, nonce=nonce))
    return intent(
        "Sign", **{"sign": batch, "expires": now_ms() + DAY, "request_id": f"{nonce:032}"} | changes
    )


def save(store: NodeStore, asked: Intent, decision: str = "", origin: str = OPERATOR, **changes: Any) -> str:
    """Store a request with a decision, as an older release did: without facts. Return its digest."""
    digest, text = asked.digest().hex(), asked.encode().decode()
    record = RequestRecord(digest, asked.request_id, VAULT, "", text, "{}", "", "", "", "", ASK, "", "")
    store.requests.save(replace(record, **changes))
    if changes.get("attempt"):
        store.requests.enter_attempt(digest, changes["attempt"])
    if decision:
        node_id = (card("bob") if origin == PEER else store.card()).node_id
        signed = NodeApproval(asked.digest(), decision, node_id, now_ms(), signature=bytes(64))
        store.requests.add_decision(signed, origin)
    return digest


def identify(store: NodeStore, asked: Intent, external_id: str = "inv-17", **changes: Any):
    """Record that the client has signed the request."""
    digest = asked.digest().hex()
    record = SignedRequestRecord(digest, digest, now_ms() + DAY, "", CLIENT, external_id, "payments")
    store.signed_requests.add(record := replace(record, **changes), now_ms())
    return record


def decided(store: NodeStore, asked: Intent, requester: VerifiedRequester = REQUESTER) -> str:
    """Return the heading of the node's doubt about a request, as if `requester` had signed it."""
    digest = asked.digest().hex()
    order = SignedRequestRecord(digest, digest, 0, "", requester.api_key, requester.external_id, "payments")
    with patch.object(store.signed_requests, "get", lambda _: order if requester.api_key else None):
        return payment_memory.examine(store, asked).doubt.partition(":")[0]


def pin_anchor(lone: Member, anchor: TrustAnchor) -> None:
    lone.store.anchors.pin(
        anchor, checked_how="telephone", pinned_by="tester", pinned_at=now_ms(), data_key=lone.data_key
    )


def change_book(store: NodeStore, book: AddressBook, *, attached: bool = True) -> None:
    """Record a pending RoleChange, and after it a pending PolicyChange to this address book."""
    new = replace(POLICY, book=book)
    for text in new.encode_attachments() if attached else ():
        store.attachments.add(text)
    store.pending_changes.add(intent("RoleChange", request_id="1" * 32), "", "main")
    store.pending_changes.add(intent("PolicyChange"), new.encode().decode(), "main")


def decide(asked: CheckedRequest, **changes: Any) -> Verdict:
    """Return the verdict of dave's node, which knows nothing against the request except for `changes`."""
    now = changes.get("now", NOW)
    requester = VerifiedRequester(CLIENT, "inv-17", "", is_complete=True)
    known = NodeSnapshot(
        now=now,
        rules=rules(),
        card=card("dave"),
        first_seen=NOW,
        final_state="",
        origin="operator",
        exclusions=Exclusions(),
        policy_hash=asked.intent.policy_hash if asked.intent.source else b"",
        main_group_id=GROUPS["main"],
        source_retired=False,
        freezes=(),
        quarantine=None,
        pending=(),
        context=VaultContext(),
        main=None,
        rule_input=RuleInput(asked.intent, asked.policy.book, now, requester=requester),
        decided_payment="",
        restored=False,
        load_warnings=tuple,
    )
    return verdict.decide(asked, replace(known, **changes))


def outcome(asked: CheckedRequest, **changes: Any) -> str:
    """Return the verdict's action, or the code of the refusal."""
    try:
        return decide(asked, **changes).action
    except RefusalError as refusal:
        return refusal.code


def holder(**changes: str):
    return replace(card("dave"), **changes)
