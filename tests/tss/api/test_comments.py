"""Comments and the reasons of cancellations: who writes them, and where they appear."""

import csv
import io

import pytest
from django.urls import reverse

from foundation.events.models import OutboxEvent
from tests.quorate.console.browsing import post_form
from tests.quorate.console.conftest import recently_logged_in
from tests.tss.node_api_client import sync
from tests.tss.request_helpers import create_member
from tests.vaults.api.callers import make_client
from tss.models import MAX_COMMENT, Comment, TssRequest
from tss.services import comments
from vaults.api.read_tokens import filter_response
from vaults.scopes import ALL_SCOPES

pytestmark = pytest.mark.django_db(transaction=True)

TEXT = "=1+1 <b>zebra</b>\ncancelled by system:x"


@pytest.fixture
def client(coordinator):
    return make_client(coordinator, ALL_SCOPES)


def list_texts(client, request):
    entries = client.get(f"/requests/{request.pk}/timeline").json["entries"]
    return [
        (each["kind"], each["name"], each["detail"]["text"]) for each in entries if "text" in each["detail"]
    ]


@pytest.mark.core
def test_a_comment_leaves_the_request_alone_and_is_no_event_of_the_request(coordinator, client):
    request = coordinator.request()
    before, events = TssRequest.objects.values().get(), OutboxEvent.objects.count()
    assert client.post(f"/requests/{request.pk}/comments", {"text": " Cafe\u0301 "}).json["text"] == "Café"
    assert TssRequest.objects.values().get() == before
    assert list_texts(client, request) == [("commented", "key", "Café")]
    (event,) = OutboxEvent.objects.order_by("sequence")[events:]
    assert (event.type, event.vault_id, event.data["text"]) == (
        "quorate.comment.created",
        request.vault_id,
        "Café",
    )
    assert "Café" not in str(filter_response(client.get(f"/requests/{request.pk}/timeline").json))


@pytest.mark.parametrize("prefix", ["/requests", "/wallets/mpc/vaults/{}/tss_requests"])
def test_a_reason_is_in_the_timeline_and_reaches_no_node(coordinator, client, prefix):
    request = coordinator.request()
    client.post(f"/requests/{request.pk}/comments", {"text": "zebra"})
    seen, path = [sync(coordinator.signers[0])], f"{prefix.format(request.vault_id)}/{request.pk}/cancel"
    assert client.post(path, {"reason": "\x07"}).error == (400, 2006, "reason")
    assert client.post(path, {"reason": TEXT}).json["state_reason"] == "cancelled by the API key “key”"
    assert list_texts(client, request)[1:] == [("reason_given", "key", TEXT)]
    seen.append(sync(coordinator.signers[0]))
    assert request.pk in str(seen)
    assert "zebra" not in str(seen)


def test_bad_and_excess_comments_are_refused(coordinator, client, monkeypatch):
    request = coordinator.request()
    path = f"/requests/{request.pk}/comments"
    for text in ("", " \n", "a\x1b", "\ud800", "a" * (MAX_COMMENT + 1), "\u0958" * MAX_COMMENT, 7):
        assert client.post(path, {"text": text}).status == 400, text
    monkeypatch.setattr(comments, "MAX_COMMENTS", 1)
    assert [client.post(path, {"text": "a"}).status for _ in range(2)] == [201, 400]
    assert client.post(f"/requests/{request.pk}/cancel", {"reason": "b"}).json["state"] == "Cancelled"
    assert Comment.objects.count() == 2


def test_the_console_shows_comments_as_text(coordinator):
    request = coordinator.request()
    create_member(coordinator, "ada", "admin")
    create_member(coordinator, "ann", "approver")
    ann, ada, page = recently_logged_in("ann"), recently_logged_in("ada"), f"/admin/request/{request.pk}/"
    assert "Add a comment" in ann.get(page).text
    assert post_form(ann, reverse("desk:comment", args=[request.pk]), {"text": TEXT}).status_code == 302
    reason = "a" * 900 + " the end"
    assert post_form(ada, reverse("desk:cancel", args=[request.pk]), {"reason": reason}).status_code == 302
    assert reason in ann.get(page).text
    for url in (page, reverse("desk:log", args=[request.organisation_id])):
        assert "=1+1 &lt;b&gt;zebra&lt;/b&gt;" in ada.get(url).text
    export = ada.get(reverse("desk:log_export", args=[request.organisation_id]), {"format": "csv"})
    cells = [x for row in csv.reader(io.StringIO(export.getvalue().decode())) for x in row if "zebra" in x]
    assert cells
    assert not any(each.startswith("=") for each in cells)
