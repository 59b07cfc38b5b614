"""The progress view of a request: its steps, its votes, each holder's tasks and what follows a success."""

import re
from html import unescape

import pytest
from django.db import connection
from django.test.utils import CaptureQueriesContext
from django.urls import reverse
from django.utils import timezone
from django.utils.html import strip_tags

from tests.quorate.accounts.authenticator import Authenticator
from tests.quorate.console.browsing import read_page
from tests.quorate.console.conftest import browser_of
from tests.quorate.console.requests.live_progress import (
    progress_html,
    refuse,
    step_states,
    tasks_by_holder,
)
from tests.tss.request_helpers import create_member, explanation_of, replace_holder
from tests.tss.sign_requests import sign_params
from tss.models import ShareBackup, ShareSet, TssRequest
from tss.services import cancel_request
from vaults.models import Node
from vaults.services import HolderChoice


def as_text(html):
    return " ".join(unescape(strip_tags(html)).split())


@pytest.mark.core
def test_the_steps_follow_a_key_generation_to_its_success(coordinator, ann):
    Node.objects.update(last_seen_at=timezone.now())
    request = coordinator.request()
    assert 'data-live="progress"' in read_page(ann, "request", request.id)
    coordinator.signers[1].decide(request)
    html = progress_html(ann, request)
    assert step_states(html) == ["done", "current", "later", "later"]
    assert "2 more needed" in html
    assert "2 more needed" in as_text(html)
    assert (html.count("Review the request"), "A refusal may stay listed" in html) == (1, False)
    assert list(tasks_by_holder(html)) == ["Holder A", "Holder C"]

    for signer in coordinator.signers[::2]:
        signer.decide(request)
    html = progress_html(ann, request)
    assert (step_states(html), "Waiting to start" in html) == (["done", "done", "current", "later"], True)
    ceremony = coordinator.start(request)
    coordinator.signers[0].begin(ceremony)
    html = progress_html(ann, request)
    assert "Round 1 of 4" in html
    assert list(tasks_by_holder(html)) == ["Holder B", "Holder C"]


@pytest.mark.core
def test_each_holder_is_told_what_to_do_next(keyed, recovery_group, ann):
    (dora,), (a, lost, c) = keyed.join("Dora"), keyed.signers
    erin, frida = (keyed.signer(Node.objects.get(name=name).pk) for name in ("Erin", "Frida"))
    Node.objects.exclude(pk=frida.node_id).update(last_seen_at=timezone.now())
    replace_holder(keyed, lost, dora)
    request = keyed.request(type="Recovery", source_group_id=str(recovery_group.id))
    refuse(dora, request, "no_anchor", "this node has no trust anchor")
    refuse(a, request, "unpinned_node", f"these nodes are not pinned on this node: {dora.node_id} with")
    refuse(c, request, "delayed", "this node cannot approve the request before 2031-02-03 04:05:06 UTC")
    refuse(erin, request, "quarantined", "<b>evil\u202e</b>")
    html = progress_html(ann, request)
    tasks = tasks_by_holder(html)
    assert set(tasks) == {"Holder A", "Holder C", "Dora", "Erin"}
    # Holder C approves for both groups, so Erin is the only further holder who is needed.
    assert "4 more needed" in html
    assert "This vote includes Holder C, listed above." in as_text(html)
    assert "A refusal may stay listed" in html
    assert "not paired yet" in tasks["Dora"]
    assert "http://127.0.0.1:47113/pairing" in tasks["Holder A"]
    assert 'before <time datetime="2031-02-03T04:05:06' in tasks["Holder C"]
    assert "&lt;b&gt;evil<mark>[U+202E]</mark>" in tasks["Erin"]
    # A link to 127.0.0.1 reaches only the viewer's own node.
    assert [name for name, each in tasks.items() if "http://127.0.0.1:47113/" in each] == ["Holder A"]

    Node.objects.filter(pk=dora.node_id).update(last_seen_at=None, software="0.0.1")
    tasks = tasks_by_holder(progress_html(ann, request))
    assert re.search("not voted yet.*Upgrade the node.*Meet the other holders", tasks["Dora"], re.S)
    assert "Start the node" not in tasks["Dora"]


def test_all_holders_who_could_complete_the_quorum_are_listed(keyed, ann):
    request = keyed.request(type="PolicyChange", target_group_id="", policy={"required_approvals": 3})
    keyed.signers[1].decide(request)
    html = progress_html(ann, request)
    assert step_states(html) == ["done", "current", "later"]
    assert "1 more needed" in as_text(html)
    assert list(tasks_by_holder(html)) == ["Holder A", "Holder C"]
    assert "1 of 2 approvals" in html


def test_an_earlier_refusal_is_no_longer_shown_after_approval(coordinator, ann):
    Node.objects.update(last_seen_at=timezone.now())
    request = coordinator.request()
    refuse(coordinator.signers[1], request, "unpinned_node", "these nodes are not pinned")
    assert "not paired yet" in progress_html(ann, request)
    coordinator.approve(request)
    assert tasks_by_holder(progress_html(ann, request)) == {}


def test_a_partial_approval_shows_whether_the_passkey_or_the_node_has_approved(coordinator, ann):
    a, b, _ = coordinator.signers
    for signer in (a, b):
        signer.new_card("both", Authenticator())
    request = coordinator.request()
    a.touch(request)
    b.decide(request)
    tasks = tasks_by_holder(progress_html(ann, request))
    assert "The passkey has approved." in tasks["Holder A"]
    assert "The node has approved." in tasks["Holder B"]


def test_an_ended_request_shows_the_step_at_which_it_stopped(coordinator, ann):
    request = coordinator.request()
    cancel_request(actor=coordinator.actor, request=request)
    html = progress_html(ann, request)
    assert (step_states(html), tasks_by_holder(html)) == (["done", "stopped", "later", "later"], {})
    request = coordinator.approved()
    cancel_request(actor=coordinator.actor, request=request)
    assert step_states(progress_html(ann, request)) == ["done", "done", "stopped", "later"]


def test_a_new_key_is_followed_by_backups_and_a_recovery_group(keyed, ann):
    create_member(keyed, "olga")
    request, share_set = TssRequest.objects.get(), ShareSet.objects.get()
    assert "Back up my share" in progress_html(ann, request)
    ShareBackup.objects.create(
        share_set=share_set, node=keyed.signers[0].row, made_at=timezone.now(), drilled_at=timezone.now()
    )
    html = progress_html(browser_of("olga"), request)
    assert step_states(html) == ["done"] * 4
    assert "Not backed up yet: Holder B, Holder C." in html
    new_group = f"{reverse('desk:new_group', args=[keyed.vault.id])}?type=RecoveryGroup"
    assert new_group in html
    html = progress_html(ann, request)
    assert (new_group in html, "Back up my share" in html) == (False, False)


def test_a_refresh_is_followed_by_the_erasure_of_the_old_shares(keyed, ann):
    key_gen, refresh = TssRequest.objects.get(), keyed.succeeded(type="Refresh")
    assert "0 of 3 nodes have erased their old shares. These shares can be used" in progress_html(
        ann, refresh
    )
    for signer in keyed.signers[:2]:
        signer.state(key_gen.ceremonies.get(), "erased")
    assert "2 of 3 nodes have erased their old shares. Too few are left" in progress_html(ann, refresh)
    # Nobody should back up shares that have been superseded.
    assert "Back up" not in progress_html(ann, key_gen)


def test_a_sign_request_has_no_progress_view(keyed, ann):
    assert 'data-live="progress"' not in read_page(ann, "request", keyed.request(**sign_params()).id)


def test_the_number_of_queries_does_not_grow_with_the_holders(coordinator, ann):
    def count_queries(signers):
        request = coordinator.request(coordinator.new_group(signers=signers))
        for signer in signers:
            refuse(signer, request, "unpinned_node", "not pinned")
        progress_html(ann, request)
        with CaptureQueriesContext(connection) as queries:
            assert len(tasks_by_holder(progress_html(ann, request))) == len(signers)
        return len(queries)

    many = [*coordinator.signers, *coordinator.join("Dora", "Erin", "Frida")]
    assert count_queries(many) == count_queries(many[:2])


def test_one_erased_share_of_a_3_of_3_group_is_described_in_the_singular(keyed, ann):
    holders = [HolderChoice(signer.node_id) for signer in keyed.signers]
    keyed.succeeded(type="Reshare", holders=holders, threshold=3)
    refresh = keyed.succeeded(type="Refresh")
    assert "These shares can be used until 1 is erased." in progress_html(ann, refresh)
    assert explanation_of(refresh)["waiting_for"][0]["message"].endswith("once 1 has been erased")
