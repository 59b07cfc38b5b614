"""Builders for passkeys, holder cards that list them, and their votes."""

from dataclasses import replace
from hashlib import sha256
from typing import Any

from tests.quorate.accounts.authenticator import Authenticator
from tests.wire.builders import NOW, card, intent, main_group, signer
from wire.holders.holder_card import HolderCard
from wire.holders.passkey_credential import ES256, PasskeyCredential
from wire.votes.passkey_approval import PasskeyApproval
from wire.votes.vote_checks import holder_cards, verify_passkey_for_intent

INTENT = intent()
DIGEST = INTENT.digest()
ALICE = card("alice").node_id


def authenticator(name: str = "alice", algorithm: str = ES256) -> Authenticator:
    return Authenticator(
        algorithm, id=sha256(f"id {name}".encode()).digest(), seed=sha256(f"key {name}".encode()).digest()
    )


def with_passkeys(
    name: str, *credentials: PasskeyCredential, method: str = "passkey", version: int = 2
) -> HolderCard:
    unsigned = replace(card(name, version=version), method=method, credentials=credentials)
    return replace(unsigned, signature=signer(name)(unsigned.signed_bytes()))


def vote(device: Authenticator | None = None, **changes: Any) -> PasskeyApproval:
    fields: dict[str, Any] = {"digest": DIGEST, "node_id": ALICE, "time": NOW + 1} | changes
    return (device or authenticator()).vote(**fields)


def check(given: PasskeyApproval, *holders: HolderCard) -> int:
    roster = replace(main_group(), holders=holders)
    return verify_passkey_for_intent(given, INTENT, DIGEST, holder_cards(roster, None))
