"""Tests of the fields that the verifier requires and allows in the intent of each request type."""

from typing import Any

import pytest

from tests.wire.builders import NOW, intent, recovery_group, reference, set_hash
from verifier.quorate_verify import (
    MAX_LIFETIME_MS,
    RESPONSE_FIELDS,
    Fault,
    VerificationReport,
    allowed_protocols,
    allows_nodes_before,
    check_intent,
    check_request,
    intent_shape,
)
from wire.codec.canonical_json import canonical_bytes
from wire.intents.intent import REQUEST_TYPES, intent_digest

SOURCE = intent("Refresh").to_json()["source"]
REMAINING = {"remaining_recovery": "ab" * 32}
RECOVERY = intent("Erase", target=reference(recovery_group(), set_hash(recovery_group()))).to_json()["target"]


def faulty_field(type: str, changes: dict[str, Any]) -> str:
    """Return the field that the verifier rejects in an intent with these changes, or "" if it accepts it."""
    changed = intent(type).to_json() | changes
    text = canonical_bytes(changed)
    try:
        check_intent({"intent": changed, "canonical": text.decode(), "digest": intent_digest(text).hex()})
    except Fault as fault:
        return fault.what
    return ""


@pytest.mark.parametrize("type", REQUEST_TYPES)
def test_an_intent_of_every_type_is_accepted(type: str) -> None:
    assert faulty_field(type, {}) == ""


@pytest.mark.parametrize(
    ("type", "changes", "field"),
    [
        ("KeyGen", {"source": SOURCE}, "intent.source"),
        ("Refresh", {"source": SOURCE | {"certificate_hash": ""}}, "intent.source"),
        ("KeyGen", {"expires": NOW}, "intent.expires"),
        ("KeyGen", {"expires": NOW + MAX_LIFETIME_MS}, ""),
        ("KeyGen", {"expires": NOW + MAX_LIFETIME_MS + 1}, "intent.expires"),
        ("Erase", REMAINING | {"target": RECOVERY}, ""),
        ("Erase", REMAINING, "intent.remaining_recovery"),
        ("Refresh", REMAINING | {"target": RECOVERY}, "canonical.remaining_recovery"),
    ],
)
def test_a_field_must_fit_the_request_type(type: str, changes: dict[str, Any], field: str) -> None:
    assert faulty_field(type, changes) == field


def test_an_intent_must_be_an_object() -> None:
    with pytest.raises(Fault, match=r"^intent: "):
        intent_shape([], "intent")


def test_only_ecdsa_has_two_signing_protocols() -> None:
    assert allowed_protocols({"type": "Sign", "sign": {"scheme": "bip340"}}) == ("sign-bip340/1",)
    assert allowed_protocols({"type": "Sign", "sign": {"scheme": "ecdsa"}}) == (
        "sign-ecdsa/1",
        "sign-ecdsa/2",
    )


@pytest.mark.parametrize("version", ["0.3.0", "0.10.0", "1.0.0", "latest", "0.-1.0", "0.\u0662.0"])
def test_only_a_valid_version_counts_as_older(version: str) -> None:
    assert allows_nodes_before({"min_software": "0.2.9"}, [0, 3, 0])
    assert not allows_nodes_before({"min_software": version}, [0, 3, 0])


@pytest.mark.parametrize("missing", RESPONSE_FIELDS)
def test_a_missing_field_of_the_response_is_reported_first(missing: str) -> None:
    document = {name: None for name in RESPONSE_FIELDS if name != missing}
    with pytest.raises(Fault, match=f"^{missing}: is missing$"):
        check_request(document, None, False, VerificationReport())
