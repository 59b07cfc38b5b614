"""The advice on a request's page and in e-mails, and the prompts that must not outlive their cause."""

import re

import pytest
from django.contrib.auth.models import User
from django.core import mail
from django.urls import reverse
from django.utils import timezone

from tests.quorate.console.browsing import page, read_page, words
from tests.quorate.console.onboarding.setup_steps import link_passkey, report
from tests.quorate.console.requests.live_progress import get_live_fragment, progress_html, refuse
from tests.quorate.emails.sending import send_due_emails
from tests.tss.key_transfers import export_params
from tests.tss.request_helpers import explanation_of, overwrite_policy, replace_holder
from tests.tss.sign_requests import sign_params
from tss.models import TssRequest
from tss.services import cancel_request

NO_CODE = "you must decide on your node, because your node has a warning about the request"
FINGERPRINT = " ".join(["ab12"] * 16)


def unpinned(signer):
    return f"these nodes are not pinned on this node: {signer.node_id} with fingerprint {FINGERPRINT}"


@pytest.mark.core
def test_a_refused_attempt_names_the_holders_once_blames_nobody_and_warns_before_a_retry(coordinator, ada):
    request, (first, second, _) = coordinator.started().request, coordinator.signers
    refuse(first, request, "unpinned_node", unpinned(second))
    for name in ("request", "ceremony"):
        text = words(page(ada, name, request.id)).partition("Is my key safe?")[2]
        assert "What do I do now? Holder A must pin the other holders" in text
        assert text.count("not pinned on this node") == text.count("not pinned on this node: Holder B") == 1
        assert "blamed" not in text.lower()
        assert "ab12 ab12" not in text
    text = words(ada.get(reverse("desk:retry", args=[request.id])))
    assert re.search("Holder A must pin .* use up an attempt. Attempts left: 4", text)


@pytest.mark.parametrize("state", ["Failed", "Cancelled"])
def test_an_export_that_has_started_does_not_call_the_key_safe(keyed, ann, state):
    overwrite_policy(keyed, creators={"Export": ["robot"]}, export_approvals=3)
    request = keyed.started(**export_params(keyed)).request
    refuse(keyed.signers[0], request, "withdrawn", "no")
    # A request that was retried can be cancelled while it waits for its second attempt.
    TssRequest.objects.filter(pk=request.pk).update(state=state)
    assert "Is my key safe? The recipient may have the private key" in words(page(ann, "request", request.id))


def test_an_export_that_waits_for_its_retry_is_not_said_to_end_without_effect(keyed, ada):
    overwrite_policy(keyed, creators={"Export": ["robot"]}, export_approvals=3)
    request = keyed.started(**export_params(keyed)).request
    refuse(keyed.signers[0], request, "withdrawn", "no")
    TssRequest.objects.filter(pk=request.pk).update(state="Approved")
    assert "by then, it expires." in words(page(ada, "request", request.id))
    text = words(ada.get(reverse("desk:cancel", args=[request.id])))
    assert "does not undo an attempt" in text
    assert "without effect" not in text


def test_an_export_that_was_cancelled_before_its_start_leaves_the_key_safe(keyed, ann):
    overwrite_policy(keyed, creators={"Export": ["robot"]}, export_approvals=3)
    cancel_request(actor=keyed.actor, request=(request := keyed.request(**export_params(keyed))))
    assert "Is my key safe? Yes." in words(page(ann, "request", request.id))


def test_a_retry_that_cannot_help_is_not_the_pages_main_button(coordinator, ada):
    request = coordinator.started().request
    refuse(coordinator.signers[0], request, "withdrawn", "<b>no</b>")
    assert re.search('class="q-calm"[^>]*>Retry anyway', read_page(ada, "request", request.id))
    assert "A retry cannot help." in words(ada.get(reverse("desk:retry", args=[request.id])))


def test_a_failed_request_that_has_expired_offers_a_new_request_instead_of_a_retry(coordinator, ada):
    request = coordinator.started().request
    refuse(coordinator.signers[0], request, "no_rule", "no")
    TssRequest.objects.update(expires_at=timezone.now())
    assert reverse("desk:retry", args=[request.id]) not in read_page(ada, "request", request.id)
    assert ada.post(reverse("desk:again", args=[request.id]), {"act": ""}).status_code == 302
    assert TssRequest.objects.filter(state="AwaitingApproval").count() == 1


def test_a_node_that_provably_cheated_is_still_blamed_by_name(coordinator, ann):
    ceremony = coordinator.started()
    coordinator.signers[1].send(ceremony, 0, b"one")
    with pytest.raises(Exception, match="different message"):
        coordinator.signers[1].send(ceremony, 0, b"two")
    text = words(page(ann, "request", ceremony.request_id))
    assert "Blamed nodes (with proof): Holder B." in text
    assert "Evidence Holder B, round 1" in text


@pytest.mark.parametrize("code", ["unpinned_node", "no_anchor"])
def test_not_paired_yet_ends_with_the_pairing(coordinator, ann, code):
    request, (first, second, third) = coordinator.request(), coordinator.signers
    refuse(first, request, code, unpinned(second))
    for trusted, is_paired in (([third.node_id], False), ([second.node_id, str(request.vault_id)], True)):
        report(first, trusted)
        assert ("not paired yet" in progress_html(ann, request)) != is_paired
        assert ("before you can approve" in read_page(ann, "request", request.id)) != is_paired
        assert bool(explanation_of(request)["advice"]) != is_paired


def test_a_delay_is_no_longer_shown_once_it_is_over(coordinator, ann):
    request = coordinator.request()
    for year, is_shown in (("2099", True), ("2020", False)):
        refuse(coordinator.signers[0], request, "delayed", f"not before {year}-02-03 04:05:06 UTC")
        assert ("delayed" in progress_html(ann, request)) == is_shown


def test_a_waiting_payment_says_who_must_act_on_a_refusal(keyed, ann):
    request = keyed.request(**sign_params())
    refuse(keyed.signers[1], request, "no_rule", "no rule allows it")
    assert "Next step: Holder B must decide whether the node's rules" in words(
        page(ann, "request", request.id)
    )


@pytest.mark.parametrize(
    ("feedback", "takes_code"),
    [
        ("the confirmation code is wrong for this request; attempts left: 1", True),
        ("the confirmation code is wrong for this request; attempts left: 0", False),
        (NO_CODE, False),
        (None, False),
    ],
)
def test_the_page_asks_for_a_code_only_if_one_can_approve(coordinator, ann, feedback, takes_code):
    signer = coordinator.signers[0]
    link_passkey(signer, "ann")
    request = coordinator.request()
    report(signer, notifications=feedback is not None)
    if feedback:
        refuse(signer, request, "wrong_code", feedback)
    assert ('class="q-code">' in read_page(ann, "request", request.id)) == takes_code
    assert ('data-decision="approve"' in read_page(ann, "request", request.id)) == (
        takes_code or not feedback
    )
    signer.touch(request)
    html = read_page(ann, "request", request.id)
    prompts = ('class="q-code">', "Send the code", "Enter the node&#x27;s confirmation code")
    assert {each in html for each in prompts} == {takes_code}
    assert ("node_refused" in str(explanation_of(request))) == takes_code


@pytest.mark.parametrize(
    ("code", "message", "expected"),
    [
        (
            "no_rule",
            "see http://evil.example",
            "has refused this request. You must decide whether the node's",
        ),
        ("wrong_code", NO_CODE, "You can follow it in the web console"),
    ],
)
def test_the_call_to_vote_has_the_advice_but_not_the_nodes_text(coordinator, code, message, expected):
    User.objects.filter(username="ann").update(email="ann@example.com")
    refuse(coordinator.signers[0], coordinator.request(), code, message)
    send_due_emails()
    (email,) = mail.outbox
    assert expected in email.body
    assert message not in email.body


def test_a_recovery_has_at_most_one_notice_of_each_colour_above_the_decision(keyed, recovery_group, ann):
    replace_holder(keyed, keyed.signers[1], *keyed.join("Dora"))
    request = keyed.request(type="Recovery", source_group_id=str(recovery_group.id))
    html = read_page(ann, "request", request.id).partition('data-live="decide"')[0].partition("q-summary")[2]
    assert re.findall(r'class="q-note\b ?([\w-]*)', html) == ["q-warn"]
    for text in ("can never rejoin", "old shares stay usable", "silence is not consent", "newly enrolled"):
        assert text in html


def test_the_page_and_the_list_show_the_apis_type_and_status(coordinator, ann):
    request = coordinator.request()
    for state, status in (
        ("AwaitingApproval", "PendingKeyHolderConfirmation"),
        ("Approved", "MPCProcessing"),
    ):
        TssRequest.objects.update(state=state)
        parts = get_live_fragment(ann, request)["parts"]
        assert f"KeyGen · {status}" in parts["status"]
        assert f"KeyGen · {status}" in read_page(ann, "requests")
        assert re.search(
            f"type</code></dt>.*KeyGen.*status</code></dt>.*{status}", parts["api_details"], re.S
        )
