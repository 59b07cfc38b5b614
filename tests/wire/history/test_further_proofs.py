"""Which approvals need a share proof beyond those of the dealers or signers (R43)."""

from types import SimpleNamespace

import pytest

from mpc.encoding import tagged_hash
from wire.history import proofs

pytestmark = pytest.mark.security
GROUP = SimpleNamespace(group_id="main", threshold=2)


def request(type, source=GROUP):
    makes_shares = type not in ("Sign", "Erase", "Export", "PolicyChange")
    return SimpleNamespace(type=type, source=source, eligible=("a", "b", "c"), makes_shares=makes_shares)


@pytest.mark.parametrize(
    ("intent", "target", "expected"),
    [
        (request("Sign"), "main", "abc"),
        (request("Erase"), "signing", "abc"),
        (request("KeyGenFromKeyGroup"), "signing", "abc"),
        (request("Recovery"), "other", "abc"),
        (request("Reshare"), "main", "c"),
        (request("Refresh"), "main", ""),
        (request("Export"), "main", ""),
        (request("PolicyChange"), "main", ""),
        (request("KeyGen", None), "main", ""),
    ],
)
def test_r43_further_voters_are_the_source_holders_who_prove_no_share_otherwise(
    intent, target, expected, monkeypatch
):
    roster = SimpleNamespace(group_id=target, node_ids=("a", "b", "x"))
    assert proofs.list_further_voters(intent, roster) == {*expected}
    for needed in (2, 3):
        votes = [SimpleNamespace(needed=needed)]
        monkeypatch.setattr(proofs, "required_votes", lambda *_, votes=votes: votes)
        assert proofs.needs_further_proofs(intent, roster, None) == (needed == 3 and bool(expected))


@pytest.mark.parametrize(("reason", "parts"), [("", ()), ("Warned", (b"Warned",))])
def test_r42_a_vote_proof_covers_a_reason_and_is_otherwise_as_in_earlier_releases(reason, parts):
    expected = tagged_hash("quorate/vote-proof/v1", bytes(32), b"approve", *parts)
    assert proofs._vote_message(bytes(32), "approve", reason) == expected
