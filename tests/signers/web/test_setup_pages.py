"""Tests of a node's setup pages: pins of other holders, passkeys and notifications (R5, R7, R33)."""

import json
import re
from contextlib import closing
from urllib.parse import quote

from signers.store.identity import NodeIdentity
from signers.web import sessions
from tests.quorate.accounts.authenticator import Authenticator
from tests.quorate.webhooks.receiver import Receiver, ReceiverReply
from tests.signers.http_server import peers, reply, server
from tests.signers.web.page_client import Browser, browser, hidden_fields
from tests.signers.world import World
from wire.holders.fingerprint import grouped_code

__all__ = ["browser"]


def test_r5_only_a_node_whose_fingerprint_was_shown_is_pinned(world: World, browser: Browser) -> None:
    token, store = browser.open(), world.store("a")
    before = len(store.pins.all())
    dora, mallory = NodeIdentity.generate(), NodeIdentity.generate()
    with server(peers(("Dora", dora))) as (url, _):
        store.set_setting("coordinator", url)
        _, shown = browser.get("/holders")
        assert "Dora read out this fingerprint" in shown
        right = hidden_fields(shown, "holders")["shown"]
        for guess in (mallory.node_id, dora.node_id, ""):
            assert browser.post("/holders", token=token, shown=guess, how="x")[0].status == 409
        assert browser.post("/holders", token="guess", shown=right, how="x")[0].status == 403
        assert len(store.pins.all()) == before
        assert browser.post("/holders", token=token, shown=right, how="by telephone")[0].status == 303
        assert "Dora read out" not in browser.get("/holders")[1]
    (pin,) = (each for each in store.pins.all() if each.label == "Dora")
    assert (pin.node_id, pin.checked_how) == (dora.node_id, "by telephone")


def test_r7_a_passkey_from_a_link_is_added_only_after_the_form_is_submitted(
    world: World, browser: Browser
) -> None:
    token, store = browser.open(), world.store("a")
    credential = Authenticator().credential("<b>blue</b> key")
    text = json.dumps(credential.to_json())
    link = f"/passkeys/add?credential={text}".replace(" ", "%20").replace('"', "%22")
    _, shown = browser.get(link, **{"Sec-Fetch-Site": "cross-site", "Sec-Fetch-Mode": "navigate"})
    assert grouped_code(credential.fingerprint()) in shown
    assert "<b>blue" not in shown
    assert not store.card().credentials
    assert "can now approve for you" in browser.post("/passkeys/add", token=token, credential=text)[1]
    assert store.card().credentials == (credential,)
    assert "can already approve for you" in browser.get(link)[1]
    assert "bad_passkey" in browser.get("/passkeys/add?credential=%7B%7D")[1]
    browser.post("/passkeys/remove", token=token, fingerprint=credential.fingerprint().hex())
    assert not store.card().credentials


def test_r7_only_a_passkey_of_the_holders_account_needs_no_comparison(world: World, browser: Browser) -> None:
    browser.open()
    own, foreign = (Authenticator().credential("My phone") for _ in range(2))
    world.mailbox.account_passkeys.append(own.fingerprint())

    def asks_to_compare(credential):
        return (
            "On another device"
            in browser.get(f"/passkeys/add?credential={quote(json.dumps(credential.to_json()))}")[1]
        )

    assert (asks_to_compare(own), asks_to_compare(foreign)) == (False, True)
    with server(reply({})) as (url, _):
        world.store("a").set_setting("coordinator", url)
        world.nodes["a"]._transport = None
        assert asks_to_compare(own)


def test_r33_a_notification_address_is_saved_only_after_its_test_message_is_confirmed(
    world: World, browser: Browser
) -> None:
    token, telling = browser.open(), world.nodes["a"].notifier
    assert not re.search(r'name="address"[^>]*value=|ntfy\.sh', browser.get("/messages")[1])
    with closing(Receiver()) as phone:
        assert browser.post("/messages/arrived", token=token)[0].status == 409
        phone.answer = lambda request: ReceiverReply(500)
        assert "No notification was sent" in browser.post("/messages", token=token, address=phone.url)[1]
        assert browser.post("/messages/arrived", token=token)[0].status == 409
        phone.answer = lambda request: ReceiverReply()
        _, other_tab = browser.post("/messages", token=token, address=f"{phone.url}/other")
        _, asked = browser.post("/messages", token=token, address=phone.url)
        assert browser.post("/messages/arrived", **hidden_fields(other_tab))[0].status == 409
        assert (
            "not a valid URL" in browser.post("/messages", token=token, address="https://a:[b@127.0.0.1/")[1]
        )
        assert telling.address == ""
        assert browser.post("/messages/arrived", **hidden_fields(asked))[0].status == 303
        assert telling.address == phone.url
        assert phone.url not in browser.get("/messages")[1]
    browser.post("/messages/off", token=token)
    assert telling.address == ""


def test_entering_the_access_code_redirects_to_the_requested_page_only_if_it_is_local(
    browser: Browser,
) -> None:
    _, closed = browser.get("/request/abc?x=1")
    assert 'name="next" value="/request/abc?x=1"' in closed
    for wanted, led in (("/passkeys", "/passkeys"), ("//evil.example", "/"), ("https://evil.example", "/")):
        browser.app._code_used = False
        response, _ = browser.post("/open", code=browser.app.access_code, next=wanted)
        assert sessions.split_session_path(response.headers["Location"])[1] == led


def test_r5_a_pin_that_the_coordinator_held_up_cannot_undo_an_unpin(world: World, browser: Browser) -> None:
    token, node, dora = browser.open(), world.nodes["a"], NodeIdentity.generate()
    with server(peers(("Dora", dora))) as (url, _):
        node.store.set_setting("coordinator", url)
        # The second time, the held form is itself meant to undo an earlier Unpin.
        for _ in range(2):
            held = browser.hidden("/holders", "holders")
            browser.post("/holders", **browser.hidden("/holders", "holders"), how="call")
            assert not node.store.pins.removed()
            browser.post("/holders/unpin", token=token, node=dora.node_id)
            browser.post("/holders", **held, how="call")
            assert node.store.pins.removed() == {dora.node_id}
