"""What a node tells its holder about requests that have ended, or in which its approval no longer counts.

A hostile coordinator can claim either, so no claim may remove a warning or a way to say no (R17).
"""

from contextlib import closing

import pytest

from signers.store.tables.undelivered import CODE_FEEDBACK
from signers.workflow.notifications.event_notices import current_text, notify_objection
from tests.signers.holder_actions import change_policy
from tests.signers.notifications import NotificationInbox
from tests.signers.web.page_client import Browser
from tests.signers.world import World


def reshare_without_a(world: World):
    request = world.ask.reshare(["b", "c"], eligible=(world.node_id("b"), world.node_id("c")))
    world.sync("a")
    return request


@pytest.mark.security
@pytest.mark.parametrize("claim", ["Succeeded", "Cancelled", "Failed"])
def test_r17_a_claim_that_a_request_has_ended_does_not_silence_its_notice(keyed, monkeypatch, claim):
    request = reshare_without_a(keyed)
    keyed.mailbox.tamper = lambda _, answer: answer.update(
        requests=[], closed=[{"digest": request.digest, "state": claim}]
    )
    keyed.sync("a")
    (notice,) = NotificationInbox(keyed, monkeypatch).news()
    with closing(Browser(keyed)) as browser:
        browser.open()
        history = browser.get("/history")[1]
    for text in (notice, history):
        assert "Loses its share: your node" in text
        assert f"Change holders: request {request.intent.request_id}." in text
        assert "contact the other holders immediately" in text
        # A failed request can be retried.
        assert ("press Object" in text) == (claim == "Failed")
        assert (f"as {claim}, which your node has not verified" in text) == (claim != "Failed")


def test_a_notice_of_an_unverified_change_is_corrected_when_its_proof_arrives(keyed, monkeypatch):
    keyed.approve(change := change_policy(keyed, erase_grace=1), "a")
    change.state = "Rejected"
    keyed.sync("a")
    monkeypatch.setattr(keyed.store("a").history, "has", lambda digest: digest == change.digest)
    (notice,) = NotificationInbox(keyed, monkeypatch).news()
    assert notice.endswith(". Your node has verified that this request has succeeded.")
    assert "Lift the restriction" not in notice


def test_an_approval_that_is_said_not_to_count_can_still_be_withdrawn(world):
    request = world.open_request()
    world.approve(request, "a")
    with closing(Browser(world)) as browser:
        browser.open()
        for uncounted in ([request.digest, "unknown"], []):
            fields = {"uncounted": uncounted} if uncounted else {}
            world.mailbox.tamper = lambda _, answer, fields=fields: answer.update(fields)
            world.sync("a")
            assert "unknown" not in world.store("a").setting("uncounted_requests")
            home, page = (browser.get(path)[1] for path in ("/", f"/request/{request.digest}"))
            for text in (home, page):
                assert ("no longer counts" in text) == bool(uncounted)
                assert ("Keep this computer on" in text) != bool(uncounted)
            assert "Withdraw my approval" in page


@pytest.mark.security
def test_a_claim_that_an_approval_does_not_count_does_not_hide_a_verified_result(world):
    request, store = world.open_request(), world.store("a")
    world.approve(request, "a")
    world.mailbox.tamper = lambda _, answer: answer.update(uncounted=[request.digest], closed=[])
    world.sync("a")
    store.requests.set_result(request.digest, "Succeeded")
    with closing(Browser(world)) as browser:
        browser.open()
        page = browser.get(f"/request/{request.digest}")[1]
    assert ("Result: Succeeded." in page, "no longer counts" in page) == (True, False)


@pytest.mark.security
def test_r17_a_claim_that_a_request_has_ended_leaves_its_id_in_the_notice_of_an_objection(keyed):
    request, store = reshare_without_a(keyed), keyed.store("a")
    notify_objection(store, store.requests.get(request.digest), "node", "Bob objects.")
    store.request_ids.close(request.digest, "Cancelled")
    (notice,) = (each for each in store.notices.recent(store.now()) if each.kind == "objected")
    assert current_text(store, notice).startswith(
        f"Bob objects.\n\nRequest {request.intent.request_id}. The coordinator reports"
    )


def test_r33_a_node_reports_that_it_sends_no_code_but_not_after_its_holders_decision(world, monkeypatch):
    request, store = world.open_plain_request(), world.store("a")
    (text,) = NotificationInbox(world, monkeypatch).news()
    world.sync("a")
    assert "You must decide on your node" in text
    assert request.refusals[world.node_id("a")] == (
        "wrong_code",
        "you must decide on your node, because your node's card has no passkey",
    )
    store.notifications.set_code_feedback(request.digest, "late")
    assert len(store.unsent.of_kind(CODE_FEEDBACK)) == 1
    world.nodes["a"].approve(store.requests.get(request.digest))
    assert store.unsent.of_kind(CODE_FEEDBACK) == []
