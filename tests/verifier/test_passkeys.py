"""Tests of the verifier with holders whose votes need a passkey."""

import json
from dataclasses import replace
from typing import Any

import pytest

from tests.wire.builders import NOW, approval, card, intent, main_group, policy, reference
from tests.wire.passkey_builders import authenticator, with_passkeys
from verifier.quorate_verify import Fault, VerificationReport, check_request
from wire.holders.passkey_credential import ALGORITHMS, ES256


def report(algorithm: str, **changes: Any) -> VerificationReport:
    """Of a KeyGen of alice, bob and carol, who all approve; alice by `algorithm` as well."""
    device = authenticator(algorithm=algorithm)
    alice = with_passkeys("alice", device.credential(), method="both")
    roster = replace(main_group(), holders=(alice, card("bob"), card("carol")))
    asked = intent(target=reference(roster))
    said: dict[str, Any] = {"digest": asked.digest(), "node_id": alice.node_id, "time": NOW + 1}
    vote = device.vote(**said, **{name: changes.pop(name) for name in ("origin", "flags") if name in changes})
    approvals = [approval(name, asked.digest()).to_json() for name in ("alice", "bob", "carol")]
    behind = changes.pop("behind", "")
    if changes.pop("voted", True):
        approvals.append({**vote.to_json(), **changes})
        approvals[-1]["authenticator_data"] += behind
    document = {
        "intent": asked.to_json(),
        "canonical": asked.encode().decode(),
        "digest": asked.digest().hex(),
        "manifest": roster.encode().decode(),
        "source_manifest": "",
        "policy": policy().encode().decode(),
        "new_policy": "",
        "approvals": approvals,
        "certificate": "",
        "certificates": [],
    }
    made = VerificationReport()
    check_request(json.loads(json.dumps(document)), None, True, made)
    return made


@pytest.mark.parametrize("algorithm", ALGORITHMS)
def test_a_vote_with_its_passkey_counts(algorithm: str) -> None:
    made = report(algorithm)
    assert any("3 of 3 holders approve" in words for _, words in made.passed)
    # The key is unproved, and the request is open: nothing but the certificate and the anchor is missing.
    assert [each.partition(":")[0].split()[-1] for each in made.notes] == ["KEY", "OPEN"]


def test_a_vote_without_its_required_passkey_does_not_count() -> None:
    assert any("2 of 3 holders approved (3 required)" in note for note in report(ES256, voted=False).notes)


@pytest.mark.parametrize(
    ("field", "changes"),
    [
        ("digest", {"digest": "00" * 32}),
        ("client_data", {"time": NOW + 2}),
        ("client_data", {"reason": "changed"}),
        ("client_data.origin", {"origin": "https://evil.example"}),
        ("authenticator_data", {"flags": 1}),
        ("authenticator_data", {"behind": "00"}),
        ("credential_id", {"credential_id": "00"}),
        ("node_id", {"node_id": "quo-nobody"}),
        ("signature", {"signature": "00" * 64}),
        ("signature", {"signature": "00" * 256}),
    ],
)
@pytest.mark.parametrize("algorithm", ALGORITHMS)
def test_an_invalid_passkey_vote_is_refused_with_the_name_of_the_field(
    algorithm: str, field: str, changes: dict[str, Any]
) -> None:
    with pytest.raises(Fault, match=field):
        report(algorithm, **changes)
