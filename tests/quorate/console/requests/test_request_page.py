"""The page of a request: votes, digest, risk warnings, requester, failures and live updates."""

import re
import uuid
from datetime import timedelta
from urllib.parse import urlencode

import pytest
from django.test import Client as Browser
from django.urls import reverse
from django.utils import timezone

from foundation.audit import tasks
from foundation.events.models import WebhookEndpoint
from product import VERSION
from quorate.console.requests import ceremony_progress
from tests.quorate.accounts.authenticator import Authenticator
from tests.quorate.console.browsing import read_page
from tests.quorate.console.conftest import browser_of
from tests.quorate.console.health_tiles import health_tiles
from tests.quorate.console.requests.live_progress import get_live_fragment
from tests.tss.request_helpers import assign_nodes, create_member
from tests.tss.sign_requests import sign_params
from tests.tss.simulation import SYSTEM, SimulatedCoordinator, drive_ceremony, reload_request
from tss.models import Ceremony, CeremonyState, State, TssRequest
from tss.reports.labels import label_for
from tss.requests.lifecycle import TRANSITIONS
from tss.services import cancel_request
from vaults import services as vaults
from vaults.actors import Actor
from vaults.models import Node
from vaults.services import set_first_policy
from wire.holders.fingerprint import grouped_code


@pytest.mark.core
def test_r10_the_digest_is_shown_to_be_compared_elsewhere(
    coordinator: SimulatedCoordinator, ann: Browser
) -> None:
    request = coordinator.request()
    page = read_page(ann, "request", request.id)
    for start in range(0, 64, 4):
        assert f"<span>{request.digest[start : start + 4]}</span>" in page
    assert 'class="qr"' in page
    assert "style=" not in page
    assert f"bin/signer --state FOLDER show {request.id}" in page
    assert f"quorate_verify.py --open {request.id}.request.json" in page
    assert "proves who you are, but not what you saw" in page


def test_votes_show_who_decided_and_who_still_may(coordinator: SimulatedCoordinator, ann: Browser) -> None:
    request = coordinator.request()
    assert "Holders who receive a share: 0 of 3 approvals" in read_page(ann, "request", request.id)
    coordinator.signers[1].decide(request)
    parts = get_live_fragment(ann, request)["parts"]
    assert "1 of 3 approvals" in parts["meters"]
    assert "approved by node, " in parts["meters"]
    assert parts["meters"].count("has not voted yet") == 2
    assert "Then it expires." in parts["meters"]
    coordinator.signers[2].decide(request, "reject", reason="not \u202eme")
    answer = get_live_fragment(ann, request)
    assert answer["state"] == State.REJECTED
    assert answer["open"] is False
    assert "not <mark>[U+202E]</mark>me" in answer["parts"]["meters"]


def test_the_approve_command_is_shown_only_to_a_user_who_can_still_vote(
    coordinator: SimulatedCoordinator, ann: Browser, root: Browser
) -> None:
    request = coordinator.request()
    assert f"approve {request.id}" in read_page(ann, "request", request.id)
    assert f"approve {request.id}" not in read_page(root, "request", request.id)
    coordinator.signers[0].decide(request)
    assert f"approve {request.id}" not in read_page(ann, "request", request.id)


def test_the_receipt_link_of_a_passkey_vote_is_shown_only_to_the_voter(
    coordinator: SimulatedCoordinator, ann: Browser, root: Browser
) -> None:
    alice = coordinator.signers[0]
    alice.new_card("both", Authenticator())
    request = coordinator.request()
    receipt = f"/account/requests/{request.id}/receipt"
    assert receipt not in read_page(ann, "request", request.id)
    alice.touch(request)
    page = read_page(ann, "request", request.id)
    assert receipt in page
    assert "approved by passkey, " in page
    assert receipt not in read_page(root, "request", request.id)


def test_passkey_voting_is_offered_only_to_the_owner_of_a_holder_with_a_passkey(
    coordinator: SimulatedCoordinator, ann: Browser, root: Browser
) -> None:
    # A first policy without this option has an alarm, for which the voter must type the vault's name.
    set_first_policy(actor=SYSTEM, vault=coordinator.vault, changes={"erase_after_backup": True})
    # A card that lists none gives nothing to vote with.
    assert "data-vote" not in read_page(ann, "request", coordinator.request(coordinator.new_group()).id)
    coordinator.signers[0].new_card("both", Authenticator())
    request = coordinator.request()
    page = read_page(ann, "request", request.id)
    assert f'data-options-url="/account/requests/{request.id}/vote/options"' in page
    assert f'data-vote-url="/account/requests/{request.id}/vote"' in page
    assert '<button type="button" data-decision="reject">Reject</button>' in page
    assert "data-expected" not in page
    assert page.index("Open my node's page") < page.index("data-vote")
    assert "q-passkey-first" not in page
    coordinator.signers[0].decide(request)
    after = read_page(ann, "request", request.id)
    assert ("q-passkey-first" in after, "Open my node's page" in after) == (True, False)
    assert '<script type="module" src="/static/accounts/vote.js"></script>' in page
    assert "data-vote" not in read_page(root, "request", request.id)
    assert '<a href="/account/">Account</a>' in page
    address = reverse("admin:request", args=[request.id])
    answer = Browser().get(reverse("admin:login") + f"?next={address}")
    assert (answer.status_code, answer.headers["Location"]) == (302, f"/account/login?next={address}")


@pytest.mark.core
def test_r14_the_requesters_own_vote_is_said_not_to_count(keyed: SimulatedCoordinator, ann: Browser) -> None:
    asker = create_member(keyed, "olga")
    assign_nodes(asker, keyed.signers[1])
    group = keyed.new_group(type="RecoveryGroup", signers=[*keyed.join("Erin", "Frida"), keyed.signers[2]])
    request = keyed.request(
        group, actor=Actor.of_member(asker), type="KeyGenFromKeyGroup", source_group_id=str(keyed.group.id)
    )
    page = read_page(ann, "request", request.id)
    assert page.count("belongs to the requester") == 1
    assert "belongs to the requester, so this approval does not count" in page
    assert "<bdi>olga</bdi>" in page
    assert request.id not in read_page(browser_of("olga"), "inbox")
    assert request.id in read_page(ann, "inbox")


def test_only_a_new_node_that_joins_an_existing_key_is_flagged(keyed, ann):
    dora, erin = keyed.join("Dora", "Erin")
    Node.objects.filter(pk=erin.node_id).update(enrolled_at=timezone.now() - timedelta(days=2))
    group = keyed.new_group(type="SigningGroup", signers=[keyed.signers[0], dora, erin])
    request = keyed.request(group, type="KeyGenFromKeyGroup", source_group_id=str(keyed.group.id))
    assert "enrolled less than 24 hours ago: Dora." in read_page(ann, "request", request.id)


def test_the_request_page_warns_of_offline_nodes_and_mixed_software_versions(
    coordinator: SimulatedCoordinator, ann: Browser
) -> None:
    request = coordinator.request()
    Node.objects.filter(pk=coordinator.signers[0].node_id).update(
        enrolled_at=timezone.now() - timedelta(days=2), software="99.0.0"
    )
    page = read_page(ann, "request", request.id)
    assert "newly enrolled" not in page
    assert page.count('q-tag-warn">offline<') == 3
    assert f"The nodes run different software versions: {VERSION}, 99.0.0." in page
    Node.objects.update(
        last_seen_at=timezone.now(), enrolled_at=timezone.now() - timedelta(days=2), software="1"
    )
    page = read_page(ann, "request", request.id)
    for words_of in (">offline<", "different software"):
        assert words_of not in page


def test_only_a_change_of_state_has_a_state_in_the_timeline(coordinator, ann):
    request = coordinator.request()
    coordinator.signers[1].decide(request)
    timeline = get_live_fragment(ann, request)["parts"]["timeline"]
    assert ("<strong>Approved</strong>" in timeline, "Awaiting approval" in timeline) == (True, False)
    cancel_request(actor=coordinator.actor, request=request)
    assert "Cancelled</span>" in get_live_fragment(ann, request)["parts"]["timeline"]


def test_the_request_page_shows_the_requester_and_whether_its_api_key_was_revoked(
    coordinator: SimulatedCoordinator, ann: Browser
) -> None:
    request = coordinator.request()
    assert coordinator.actor.api_key is not None
    page = read_page(ann, "request", request.id)
    assert "Service account <span" in page
    assert coordinator.actor.api_key.public_key[:16] in page
    assert "has since been revoked" not in page
    vaults.revoke_api_key(actor=SYSTEM, api_key=coordinator.actor.api_key)
    assert "has since been revoked" in read_page(ann, "request", request.id)


def test_an_ended_request_answers_first_whether_the_key_is_safe(
    coordinator: SimulatedCoordinator, ann: Browser
) -> None:
    request = coordinator.request()
    assert "Is my key safe?" not in read_page(ann, "request", request.id)
    cancel_request(actor=coordinator.actor, request=request)
    page = read_page(ann, "request", request.id)
    assert "Is my key safe?" in page
    assert page.index("Is my key safe?") < page.index("What changes")
    assert "What do I do now?" in page
    assert "No key share was created, moved or erased" in page
    assert "data-live-url" not in page


@pytest.mark.core
def test_a_failed_refresh_names_the_silent_holder_and_says_that_the_old_shares_work(
    keyed: SimulatedCoordinator, ann: Browser
) -> None:
    opened = keyed.started(type="Refresh")
    *others, silent = keyed.participants(opened)
    for signer in others:
        signer.begin(opened)
    Ceremony.objects.filter(pk=opened.pk).update(
        progress_at=opened.started_at - timedelta(hours=1), deadline=opened.started_at
    )
    drive_ceremony(opened)
    request = reload_request(opened.request)
    assert request.state == State.FAILED
    page = read_page(ann, "request", request.id)
    assert "Is my key safe?" in page
    assert "The existing shares still work" in page
    assert "The vault has no key yet" not in page
    answer = get_live_fragment(ann, request, "ceremony_live")
    lanes = answer["parts"]["lanes"]
    assert lanes.count("q-cell-missing") == 1
    blamed = lanes.split("<tbody>")[1].split("blamed")[0]
    assert blamed.rindex("<th") < blamed.rindex(silent.name)


def test_the_ceremony_page_shows_the_progress_of_each_round(
    coordinator: SimulatedCoordinator, ann: Browser
) -> None:
    request = coordinator.request()
    before = get_live_fragment(ann, request, "ceremony_live")
    assert before["open"] is True
    assert "No ceremony has started" in before["parts"]["lanes"]
    opened = coordinator.start(coordinator.approve(request))
    begun = get_live_fragment(ann, request, "ceremony_live")
    assert begun["say"].startswith("Attempt 1: round 1 of 4 (hello), waiting for")
    assert begun["parts"]["lanes"].count("q-cell-missing") == 3  # their nodes have never called
    Node.objects.update(last_seen_at=timezone.now())
    assert get_live_fragment(ann, request, "ceremony_live")["parts"]["lanes"].count("q-cell-awaited") == 3
    coordinator.run(opened)
    heard = ceremony_progress.load_progress(Ceremony.objects.get(pk=opened.pk))
    assert [len(lane.cells) for lane in heard.lanes] == [4, 4, 4]
    for lane in heard.lanes:
        times = [cell.after for cell in lane.cells]
        assert None not in times
        assert times == sorted(times, key=lambda time: time or 0)
    assert "the certificate is being verified" in heard.summary
    drive_ceremony(opened)
    done = get_live_fragment(ann, request, "ceremony_live")
    assert (done["state"], done["open"]) == (State.SUCCEEDED, False)
    assert done["parts"]["lanes"].count("q-cell-heard") == 12
    assert ">Round 2 (deal)</th>" in done["parts"]["lanes"]
    assert done["parts"]["lanes"].count('class="q-bar q-bar-work"') == 12
    # After the retention time the mailbox is empty, and the page says so.
    opened.messages.all().delete()
    gone = ceremony_progress.load_progress(Ceremony.objects.get(pk=opened.pk))
    assert gone.ceremony.state == CeremonyState.SUCCEEDED
    assert gone.messages_deleted
    assert "The protocol messages of this attempt were deleted" in read_page(ann, "ceremony", request.id)


def test_the_pages_of_a_signature_number_its_rounds_and_name_no_dealers(keyed, ann):
    ceremony = keyed.started(**sign_params())
    assert "round 1 of 2, waiting for" in ceremony_progress.load_progress(ceremony).summary
    request = keyed.sign(ceremony)
    page = read_page(ann, "ceremony", request.id)
    assert '<th scope="col">Round 1</th><th scope="col">Round 2</th>' in page
    assert "dealer" not in page
    assert "<strong>Attempt started</strong>:" in read_page(ann, "request", request.id)


def test_the_state_diagram_matches_the_transition_table(
    coordinator: SimulatedCoordinator, ann: Browser
) -> None:
    page = read_page(ann, "states")
    arrows = {(state, to) for state, targets in TRANSITIONS.items() for to in targets}
    for state, to in arrows:
        assert f"<title>{label_for(state)} to {label_for(to)}</title>" in page
    assert page.count('class="q-edge"') == len(arrows)
    current = read_page(ann, "request", coordinator.request().id)
    assert 'aria-label="Request states. Current state: Awaiting approval"' in current


def test_the_overview_shows_webhook_health_and_the_last_checkpoint_once_they_exist(
    coordinator: SimulatedCoordinator, ann: Browser, root: Browser
) -> None:
    page = read_page(ann, "index")
    assert "Webhooks" not in health_tiles(ann)
    assert "signed" not in page
    made = WebhookEndpoint.objects.create(
        organisation_id=coordinator.organisation.id, url="https://a.example/"
    )
    WebhookEndpoint.objects.create(organisation_id=uuid.uuid4(), url="https://b.example/")
    tasks.sign_checkpoint()
    assert health_tiles(ann)["Webhooks"] == ("good", "1 of 1 endpoint is working")
    assert "last signed" in health_tiles(ann)["Audit log"][1]
    assert health_tiles(root)["Webhooks"] == ("good", "2 of 2 endpoints are working")
    WebhookEndpoint.objects.filter(pk=made.pk).update(failing_since=timezone.now())
    assert health_tiles(ann)["Webhooks"] == ("bad", "0 of 1 endpoint is working")


def test_a_request_is_found_by_its_digest_as_pages_show_it(keyed: SimulatedCoordinator, ann: Browser) -> None:
    other = TssRequest.objects.get(type="KeyGen")
    request = keyed.request(type="Refresh", description="Agreed in Dec 2026")
    code = grouped_code(bytes.fromhex(request.digest))
    # The last text looks like the start of a digest once its space is removed, but it is part of the note.
    for text in (request.digest, code, code.upper(), code[:9], code.replace(" ", "\u00a0"), "Dec 2026"):
        page = read_page(ann, "requests", query=f"?{urlencode({'text': text})}")
        assert (request.id in page, other.id in page) == (True, False), text


def test_the_nodes_page_has_pages_with_the_online_nodes_first(keyed, ann, monkeypatch):
    monkeypatch.setattr("quorate.console.views.NODES_PER_PAGE", 2)
    Node.objects.update(last_seen_at=timezone.now())
    Node.objects.filter(name="Holder A").update(last_seen_at=None)
    pages = [read_page(ann, "nodes", query=query) for query in ("", "?page=2")]
    assert [re.findall(r"</span><bdi>Holder (.)", each) for each in pages] == [["B", "C"], ["A"]]
    assert '<a href="?page=2" rel="next">' in pages[0]


def test_the_nodes_page_shows_missing_backups_and_nodes_that_are_ahead_or_outdated(
    keyed: SimulatedCoordinator, ann: Browser
) -> None:
    page = read_page(ann, "nodes")
    assert page.count(">up to date<") == 3
    assert page.count("1 share not backed up") == 3
    for signer, epoch in zip(keyed.signers, (9, 0), strict=False):
        keyed.group.reported_sets.create(node_id=signer.node_id, epoch=epoch)
    page = read_page(ann, "nodes")
    assert (
        page.count("ahead in 1 group:")
        == page.count("outdated in 1 group:")
        == page.count(">up to date<")
        == 1
    )
    assert reverse("admin:nodes") in page
