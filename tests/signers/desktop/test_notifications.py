"""Notifications on the desktop, and the warnings in those for a phone."""

import subprocess
from unittest.mock import Mock
from xml.etree import ElementTree

import pytest

from signers.desktop import announcer
from signers.platforms.notifications import show_notification
from signers.workflow.notifications import event_notices
from tests.chains.evm_builders import PAYEE_TEXT
from tests.signers.desktop.pages import LinkedPage, Visitor
from tests.signers.holder_actions import write_policies
from tests.signers.notifications import NotificationInbox
from tests.signers.sign_requests import request_payment, text_to_sign
from tests.signers.world import ASK_POLICY, VAULT
from wire.votes.freeze import SignedFreeze

HOSTILE = "-e <a href='x'>\\074b>$(calc)\" & `id`"


@pytest.fixture
def shown(monkeypatch):
    calls = []
    monkeypatch.setattr(announcer, "start_thread", lambda function: function())
    monkeypatch.setattr(announcer, "show_notification", lambda *call: calls.append(call))
    return calls


def test_a_delayed_request_is_announced_once_and_again_when_it_can_be_approved(keyed, shown):
    keyed.store("a").vault_names.set(VAULT, "Treasury")
    request = request_payment(keyed, 1)
    for rules in (ASK_POLICY + "delay = 3600", ASK_POLICY, ASK_POLICY):
        write_policies(keyed, rules, "a")
        keyed.sync("a")
        announcer.Announcer(keyed.restart("a").store, "").announce_news()
    assert shown == [
        (f'{start} in vault "Treasury": Pay 1 ETH to {PAYEE_TEXT}', f"/request/{request.digest}")
        for start in ("You can object", "Your approval is needed")
    ]


def test_a_flood_of_requests_is_limited_and_does_not_hide_a_freeze(keyed, shown, monkeypatch):
    monkeypatch.setattr(announcer, "MAX_PER_HOUR", 1)
    desktop = announcer.Announcer(keyed.store("a"), "")
    for text in "123":
        text_to_sign(keyed, text)
        keyed.sync("a")
        desktop.announce_news()
    event_notices.notify_vault_frozen(keyed.store("a"), SignedFreeze(VAULT, keyed.card("b"), 1, ""))
    desktop.announce_news()
    assert [text[:13] for text, _ in shown] == ["Your approval", "b froze vault"]
    later = announcer.clock() + 3_600_001
    monkeypatch.setattr(announcer, "clock", lambda: later)
    desktop.announce_news()
    assert (shown[-1][0].endswith("(and 1 more)"), shown[-1][1]) == (True, "/overview")


@pytest.mark.core
def test_the_text_is_never_an_option_a_script_or_markup(monkeypatch):
    monkeypatch.setattr(subprocess, "check_output", run := Mock(side_effect=[b"default\n", b"Later\n", b""]))
    monkeypatch.setenv("SYSTEMROOT", "C:\\Windows")
    clicks = [
        show_notification(HOSTILE, "http://127.0.0.1:1/", each) for each in ("linux", "darwin", "win32")
    ]
    assert clicks == [True, False, False]
    linux, mac, windows = (call.args[0] for call in run.call_args_list)
    assert linux[-3:] == ("--", "Quorate Signer", "-e &lt;a href='x'&gt;\\\\074b&gt;$(calc)\" &amp; `id`")
    assert mac[-2:] == ("Quorate Signer", HOSTILE)
    assert "calc" not in "".join((*mac[:-1], *windows))
    toast = ElementTree.fromstring(run.call_args.kwargs["env"]["QUORATE_TOAST"])  # noqa: S314
    assert list(toast.itertext()) == ["Quorate Signer", HOSTILE]


@pytest.mark.security
def test_a_notification_with_a_code_has_the_warnings_of_the_page(keyed, monkeypatch):
    inbox = NotificationInbox(keyed, monkeypatch)
    request_payment(keyed, 1)
    assert f"Warning: Recipient {PAYEE_TEXT}: Not in the address book" in inbox.news()[0]
    text_to_sign(keyed, "p\u0430yment")
    assert "LOOK-ALIKE" in inbox.news()[0]


def test_r17_a_recovery_that_only_this_node_refuses_is_announced(make_world, shown):
    world = make_world(*"abfgx")
    world.keygen("ab")
    world.run(world.ask.share_to("fg", role="recovery"))
    write_policies(world, "version = 7", "b")
    path = f"/request/{world.ask.recovery({'a': 'x'}, world.group_id('fg', 'recovery')).digest}"
    world.sync("b")
    announcer.Announcer(world.store("b"), "").announce_news()
    assert [(text[:14], link) for text, link in shown] == [("You can object", path)]
    visitor = Visitor(LinkedPage(world.nodes["b"]))
    assert "reject it now" in visitor.get(path).text
    visitor.post(f"{path}/reject")
    assert "reject it now" not in visitor.get(path).text


@pytest.mark.core
def test_a_request_that_the_coordinator_closes_and_presents_again_is_announced_once(keyed, shown):
    request, desktop = text_to_sign(keyed), announcer.Announcer(keyed.store("a"), "")
    for _ in range(2):
        keyed.sync("a")
        desktop.announce_news()
        keyed.store("a").requests.close(request.digest, "AwaitingApproval")
        desktop.announce_news()
    assert len(shown) == 1
