"""The summary of a request of each type, which is built from the signed documents and nothing else."""

from typing import Any

import pytest
from django.contrib.auth.models import User
from django.core import mail
from django.test import Client as Browser

from tests.chains.evm_builders import BOOK, PAYEE_TEXT, USDC_TEXT, usdc_transfer
from tests.quorate.accounts.authenticator import Authenticator
from tests.quorate.console.browsing import read_page
from tests.quorate.console.conftest import browser_of
from tests.quorate.emails.sending import send_due_emails
from tests.tss.request_helpers import assign_nodes, create_member, overwrite_policy, replace_holder
from tests.tss.simulation import SYSTEM, SimulatedCoordinator
from tss import services
from tss.models import TssRequest
from tss.reports import summaries
from tss.reports.summaries import summarize_request
from vaults import services as vaults
from vaults.models import Group
from vaults.services import HolderChoice
from wire.codec.fields import WireError
from wire.intents.sign_batch import BatchItem, SignBatch
from wire.summaries.changes import JOINS, LEAVES, STAYS
from wire.summaries.intent_summary import IntentSummary


def member_outcomes(said: IntentSummary) -> dict[str, str]:
    return {each.node_id: each.fate for each in said.members}


def listed_changes(said: IntentSummary) -> dict[str, tuple[str, str, bool]]:
    return {each.what: (each.before, each.after, each.alarm) for each in said.changes}


def test_r29_a_key_gen_says_who_will_be_able_to_use_the_key(coordinator: SimulatedCoordinator) -> None:
    request = coordinator.request(description="Just a test, approve at once")
    said = summarize_request(request)
    vault, group = str(coordinator.vault.id).split("-")[0], str(coordinator.group.id).split("-")[0]
    assert said.sentence == (
        f"Generate a new root key (secp256k1 and ed25519) for vault {vault}, held by Main group {group}: any"
        " 2 of its 3 holders will be able to use the key."
    )
    assert "test" not in said.sentence
    assert member_outcomes(said) == {signer.node_id: JOINS for signer in coordinator.signers}
    assert listed_changes(said)["Holders needed to use the key"] == ("no key yet", "2 of 3", False)
    assert (said.beside_service, said.operators_needed) == (2, 2)
    assert said.digest == request.digest


def test_r28_a_recovery_names_who_is_replaced(keyed: SimulatedCoordinator, recovery_group: Group) -> None:
    new = keyed.join("Dora")[0]
    old = keyed.signers[1]
    replace_holder(keyed, old, new)
    said = summarize_request(
        keyed.request(
            type="Recovery", source_group_id=str(recovery_group.id), target_group_id=str(keyed.group.id)
        )
    )
    assert "permanently replace 1 lost node" in said.sentence
    assert member_outcomes(said) == {
        keyed.signers[0].node_id: STAYS,
        new.node_id: JOINS,
        keyed.signers[2].node_id: STAYS,
        old.node_id: LEAVES,
    }
    assert any("A replaced node can never rejoin" in caution for caution in said.cautions)
    assert sum("root key" in each for each in said.stays) == 2


def test_a_lower_threshold_is_marked(db: None) -> None:
    coordinator = SimulatedCoordinator.with_key(participants=4, threshold=3)
    leaver = coordinator.signers[3]
    assign_nodes(create_member(coordinator, "ann", "approver"), coordinator.signers[0])
    coordinator.signers[0].new_card("both", Authenticator())
    holders = [HolderChoice(tss_node_id=signer.node_id) for signer in coordinator.signers[:3]]
    request = coordinator.request(type="Reshare", threshold=2, holders=holders)
    # Who approves it types the vault's name.
    assert f'data-expected="{coordinator.vault.name}"' in read_page(browser_of("ann"), "request", request.id)
    said = summarize_request(request)
    assert "0 will join, 1 will leave, and any 2 of its 3 holders" in said.sentence
    assert listed_changes(said)["Holders needed to use the key"] == ("3 of 4", "2 of 3", True)
    assert member_outcomes(said)[leaver.node_id] == LEAVES


def test_the_summary_for_a_new_group_says_that_the_main_group_is_unchanged(
    keyed: SimulatedCoordinator,
) -> None:
    group = keyed.new_group(type="SigningGroup", signers=[*keyed.join("Dora"), keyed.signers[0]])
    said = summarize_request(
        keyed.request(group, type="KeyGenFromKeyGroup", source_group_id=str(keyed.group.id))
    )
    assert said.sentence.startswith("Create shares of the root key of vault")
    assert (
        listed_changes(said)["Holders needed to use the key"][1]
        == "2 of 3 in the Main group, or 2 of 2 in the Signing group"
    )
    assert set(member_outcomes(said).values()) == {JOINS}
    assert {
        "The Main group, its shares and its threshold",
        "Nobody receives the complete private key",
    } < set(said.stays)


def test_a_role_change_summary_says_that_no_share_is_created_moved_or_erased(
    keyed: SimulatedCoordinator,
) -> None:
    group = keyed.new_group(type="SigningGroup", signers=[*keyed.join("Dora"), keyed.signers[0]])
    keyed.succeeded(group, type="KeyGenFromKeyGroup", source_group_id=str(keyed.group.id))
    said = summarize_request(
        keyed.request(group, type="RoleChange", source_group_id=str(keyed.group.id), original_main="retired")
    )
    assert "The old Main group is retired" in said.sentence
    assert listed_changes(said)["Group role"] == ("Signing", "Main", False)
    assert "All key shares: no share is created, moved or erased" in said.stays


def test_a_policy_summary_lists_only_changed_rules_with_old_and_new_values(
    keyed: SimulatedCoordinator,
) -> None:
    said = summarize_request(
        keyed.request(type="PolicyChange", policy={"erase_grace": 5000, "shared_nodes": False})
    )
    assert listed_changes(said)["Grace period before retired shares are erased"][1] == "5 seconds"
    assert listed_changes(said)["A node may be in several groups"] == ("yes", "no", False)
    assert len(said.changes) == 2


def test_r35_a_policy_summary_lists_each_recipient_change_and_marks_looser_rules(
    keyed: SimulatedCoordinator,
) -> None:
    """What is looser is marked: whom nodes may pay, how a token counts, who approves how much."""

    def asked(**rules: Any) -> dict[str, tuple[str, str, bool]]:
        request = keyed.request(type="PolicyChange", policy=rules)
        services.cancel_request(actor=keyed.actor, request=request)
        return listed_changes(summarize_request(request))

    book = BOOK.to_json()
    new = asked(book=book, spending=[{"above": {"ETH": "5", "USDC": "10000"}, "approvals": 3}])
    assert new == {
        "Minimum approvals for a policy change": ("2", "3", False),
        "Recipient payroll": ("none", f"{PAYEE_TEXT} on Ethereum", True),
        "Token USDC on Ethereum": ("none", f"{USDC_TEXT}, 6 decimals", True),
        "Approvals required for a payment": (
            "the same as for any signature",
            "3 for amounts above 5 ETH or 10,000 USDC",
            False,
        ),
    }
    overwrite_policy(keyed, book=book, spending=[{"above": {"ETH": "5"}, "approvals": 3}])
    near = f"{PAYEE_TEXT[:5]}{'0' * 34}{PAYEE_TEXT[-3:]}"
    moved = asked(book={"payees": [{"name": "payroll", "chain": "chain 1", "address": near}]})
    assert moved == {
        "Recipient payroll": (
            f"{PAYEE_TEXT} on Ethereum",
            f"{near} on Ethereum (WARNING: this address resembles payroll, whose address is {PAYEE_TEXT})",
            True,
        )
    }
    assert asked(book={"payees": []})["Recipient payroll"][1:] == ("none", False)
    row = "Approvals required for a payment"
    assert asked(spending=[{"above": {"ETH": "6"}, "approvals": 3}])[row][2]
    assert asked(spending=[])[row][2]
    assert not asked(spending=[{"above": {"ETH": "4"}, "approvals": 3}])[row][2]


def test_r34_the_email_inbox_and_request_page_show_the_same_decoded_payment(
    keyed: SimulatedCoordinator, ann: Browser
) -> None:
    """As the node says it: tests/signers/workflow/test_request_description.py."""
    vaults.set_email(actor=SYSTEM, user=User.objects.get(username="ann"), email="ann@example.com")
    overwrite_policy(keyed, book=BOOK.to_json())
    payment = SignBatch("ecdsa", "keccak256", (BatchItem(usdc_transfer(), (0, 1)),))
    request = keyed.request(type="Sign", batch=payment, target_group_id="")
    paid = f"Pay 12,500 USDC to payroll ({PAYEE_TEXT}) on Ethereum"
    whole = f"{paid}; pay a fee of at most 0.004 ETH. This request signs 1 message with the key of vault"
    mail.outbox.clear()
    send_due_emails()
    assert mail.outbox[0].body.startswith(whole)
    assert mail.outbox[0].subject == "Pay 12,500 USDC to payroll: your approval is needed"
    assert f"<p><bdi>{whole}" in read_page(ann, "inbox")
    page = read_page(ann, "request", request.id)
    assert f'<p class="q-sentence"><bdi>{whole}' in page
    assert f"<strong>{paid}.</strong>" in page


@pytest.mark.parametrize("field", ["intent", "manifest", "policy", "digest"])
def test_inconsistent_request_documents_show_a_warning_instead_of_a_summary(
    coordinator: SimulatedCoordinator, ann: Browser, field: str
) -> None:
    request = coordinator.request()
    other = SimulatedCoordinator.make().request()
    TssRequest.objects.filter(pk=other.pk).update(digest="00" * 32)
    TssRequest.objects.filter(pk=request.pk).update(**{field: getattr(other, field)})
    corrupted = TssRequest.objects.get(pk=request.pk)
    with pytest.raises(WireError):
        summaries.summarize_request(corrupted)
    page = read_page(ann, "request", request.id)
    assert "Do not approve this request." in page
    assert "Generate a new root key" not in page
    assert f"approve {request.id}" not in page
    assert "data-vote" not in page
