"""Tests of the description that an operator reads before deciding, for every request type (R10, R12, R16,
R28, R29).
"""

from dataclasses import replace

import pytest

from signers.store.tables.requests import ASK, RequestRecord
from signers.workflow.requests.request_description import ShownRequest, describe_request
from tests.chains.evm_builders import BOOK, PAYEE_TEXT, usdc_transfer
from tests.signers.checks.governance_steps import EVERY, proposal_of_kind
from tests.signers.cli.running import run_ok
from tests.signers.vault_history import MAIN, SIGNING, SPARE, Proposal, VaultHistory
from wire.codec.fields import WireError
from wire.holders.fingerprint import grouped_code
from wire.intents.intent import EXPORT
from wire.intents.sign_batch import BatchItem, SignBatch


def description_of(vault: VaultHistory, proposal: Proposal, name: str = "a") -> str:
    member = vault.members[name]
    pins = {each.node_id: each for each in member.store.pins.all()}
    return describe_request(ShownRequest.from_documents(vault.documents(proposal), pins, member.node_id))


@pytest.mark.parametrize("kind", EVERY)
def test_the_description_of_every_request_type_names_the_request_and_its_approvers(
    vault: VaultHistory, kind: str
) -> None:
    name, proposal = proposal_of_kind(vault, kind)
    text = description_of(vault, proposal, name)
    intent = proposal.intent
    assert text.startswith(f"{intent.type}: ")
    for shown in (intent.request_id, grouped_code(intent.digest()), intent.target.group_id, *intent.eligible):
        assert shown in text
    assert "Must approve:" in text
    assert "words        " not in text
    assert ("Dealers: 2 of" in text) == intent.makes_shares
    assert all(card.node_id in text for card in proposal.manifest.holders)
    assert "NOT PINNED" not in text


def test_a_lowered_threshold_gets_a_warning(vault: VaultHistory) -> None:
    vault.run(vault.reshare("abcx", 3), "ab")
    text = description_of(vault, vault.reshare("abcx", 2))
    assert "WARNING, WEAKENS PROTECTION: Holders needed to use the key: 3 of 4 -> 2 of 4" in text
    assert "WARNING" not in description_of(vault, vault.reshare("abcx", 4))


def test_r18_the_blind_signing_warning_comes_before_the_message(vault: VaultHistory) -> None:
    assert "WARNING" not in description_of(vault, vault.sign())
    text = description_of(vault, vault.sign().but(sign=SignBatch("ecdsa", "sha256", (BatchItem(b"d" * 32),))))
    assert 0 < text.index("WARNING: BLIND SIGNING") < text.index("1. with key")
    assert "CAUTION: This request cannot be fully decoded" in text


def test_r34_a_payment_is_described_before_its_bytes_are_shown(vault: VaultHistory) -> None:
    vault.policy = replace(vault.policy, book=BOOK)
    payment = vault.sign().but(sign=SignBatch("ecdsa", "keccak256", (BatchItem(usdc_transfer()),)))
    paid = f"Pay 12,500 USDC to payroll ({PAYEE_TEXT}) on Ethereum"
    first, key, rest = description_of(vault, payment).partition("1. with key")
    assert " ".join(first.split()).startswith(
        f"Sign: {paid}; pay a fee of at most 0.004 ETH. This request signs 1 message"
    )
    said, bytes, _ = rest.partition("| 0x02")
    for row in (
        "Amount: 12,500 USDC",
        f"Recipient: payroll ({PAYEE_TEXT})",
        "Network: Ethereum",
        "Maximum fee: 0.004 ETH",
    ):
        assert f"     {row}\n" in said
    assert all((key, bytes))
    assert "cannot be fully decoded" not in rest
    # Another policy than the intent's could call a thief by any name.
    foreign = vault.documents(replace(payment, policy=replace(vault.policy, shared_nodes=False)))
    with pytest.raises(WireError, match="policy_hash"):
        describe_request(ShownRequest.from_documents(foreign, {}, ""))

    shown = vault.documents(payment)
    texts = (shown.intent, shown.manifest, shown.source_manifest, shown.policy, shown.new_policy, "")
    vault.members["a"].store.requests.save(RequestRecord(shown.digest, "", "", "", *texts, ASK, "", ""))
    assert f"awaiting your approval: {paid}; pay a fee of at most 0.004 ETH." in run_ok(
        vault.folder("a"), "requests"
    )


def test_r34_a_signed_text_is_shown_as_a_text(vault: VaultHistory) -> None:
    message = b"\x19Ethereum Signed Message:\n9Hello you"
    text = description_of(
        vault, vault.sign().but(sign=SignBatch("ecdsa", "keccak256", (BatchItem(message),)))
    )
    assert text.startswith("Sign: Sign a text message. This request signs 1 message")
    assert "     | Hello you\n" in text


def test_the_description_lists_added_and_removed_members(vault: VaultHistory) -> None:
    text = description_of(vault, vault.reshare("axy", 2, replaces={"b": "x"}))
    changed = {
        tuple(line.split()[:2]) for line in text.splitlines() if line.startswith(("  - quo", "  + quo"))
    }
    gone, new = (("-", vault.id(name)) for name in "bc"), (("+", vault.id(name)) for name in "xy")
    assert {*gone, *new} <= changed
    assert "A replaced node can never rejoin" in text


def test_r28_the_description_says_how_long_old_shares_stay_usable(vault: VaultHistory) -> None:
    enough = "The old shares stay usable until 2 of the old holders have erased their shares"
    for proposal in (vault.refresh(), vault.reshare("abxy", 3), vault.recover({"c": "x"})):
        text = description_of(vault, proposal)
        assert enough in text
        assert f"Shares of group {MAIN.split('-')[0]}: in use, up to epoch 1 -> retired" in text
    text = description_of(vault, vault.recover_into("axy", 2), "x")
    assert "fewer than the old threshold remain" in " ".join(text.split())
    for proposal in (vault.share_to("xy", 2), vault.change_role(SIGNING)):
        assert "retired, and erased" not in description_of(vault, proposal)


def test_r29_the_description_shows_the_operators_needed_afterwards_and_warns_of_overlap(
    vault: VaultHistory,
) -> None:
    text = description_of(vault, vault.share_to("abc", 2, "recovery").but(overlap_accepted=True))
    assert "Operators needed afterwards, across all groups: 2" in text
    assert "CAUTION: The Recovery group has nearly the same holders as the Main group" in text


def test_r12_a_policy_change_shows_the_difference(vault: VaultHistory) -> None:
    text = description_of(vault, vault.change_policy(required_approvals=3, shared_nodes=False))
    assert "Minimum approvals from the source group: 2 -> 3" in text
    assert "A node may be in several groups: yes -> no" in text
    assert "Grace period before retired shares" not in text


def test_r12_a_policy_change_shows_what_only_one_of_the_policies_has(vault: VaultHistory) -> None:
    policy = vault.policy.to_json()
    creators = {type: who for type, who in vault.policy.creators.items() if type != EXPORT}
    assert "export_approvals" in policy
    assert "Minimum approvals for a key export: 2 -> none" in description_of(
        vault, vault.change_policy(creators=creators, export_approvals=0)
    )


def test_r16_a_role_change_says_what_becomes_of_the_old_main_group(vault: VaultHistory) -> None:
    proposal = vault.change_role(SIGNING, source=SPARE)
    assert f"Signing group {SIGNING.split('-')[0]} the Main group" in description_of(vault, proposal)
    assert "The old Main group is retired" in " ".join(description_of(vault, proposal).split())
    kept = proposal.but(original_main="signing")
    assert "The old Main group becomes a Signing group" in " ".join(description_of(vault, kept).split())


def test_r10_control_and_invisible_characters_in_requester_text_are_replaced(vault: VaultHistory) -> None:
    text = description_of(vault, vault.refresh().but(description="\x1b[2J\u202eno\u3164thing"))
    assert all(line.isprintable() for line in text.splitlines())
    assert "no?thing" in text


@pytest.mark.parametrize("letter", ["a", "\u6c49"])
def test_r10_long_requester_text_is_wrapped_and_indented(vault: VaultHistory, letter: str) -> None:
    """After a break by the terminal it could pass for words of this node."""
    text = description_of(vault, vault.refresh().but(description=letter * 200 + "digest       0123456789"))
    columns = 1 if letter == "a" else 2
    assert text.count(letter) >= 200
    # Longer than what a random digest or node id may hold by chance.
    said = [line for line in text.splitlines() if letter * 20 in line or "0123456789" in line]
    assert len(said) > 2
    assert all(columns * len(line) <= 90 and line.startswith(("says ", " " * 13)) for line in said)


def test_the_requester_is_called_a_service_account(vault: VaultHistory) -> None:
    assert "asked by     service account robot-1" in description_of(vault, vault.refresh())


def test_an_unpinned_holder_is_marked(vault: VaultHistory) -> None:
    vault.members["a"].store.pins.remove(vault.id("b"))
    assert "NOT PINNED" in description_of(vault, vault.refresh())


def test_each_message_of_a_batch_has_the_rows_and_warnings_of_the_pages(vault: VaultHistory) -> None:
    batch = SignBatch("ecdsa", "keccak256", (BatchItem(usdc_transfer()), BatchItem(b"\xff\x00")))
    overview, first, second = description_of(vault, vault.sign().but(sign=batch)).split(". with key")
    assert "Signs: 2 transactions or messages" in overview
    assert f"Recipient: {PAYEE_TEXT}\n       WARNING: Not in the address book." in first
    assert "WARNING: Cannot be decoded." in second
    assert "CAUTION: 1 recipient is not in the address book." in second


@pytest.mark.parametrize("role", ["signing", "recovery"])
def test_a_node_says_that_a_signing_group_takes_over_the_payments(vault, role):
    text = " ".join(description_of(vault, vault.share_to("bc", 2, role)).split())
    assert ("no longer asks it to sign payments" in text) == (role == "signing")
