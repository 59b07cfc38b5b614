"""Tests of what the node's page tells its holder: pairing, vault names, and steps instead of refusals."""

from contextlib import closing

import pytest

from signers.backups.automatic import AutomaticBackups
from signers.backups.tables import read_rows
from signers.coordinator.transport import TransportError
from signers.store.identity import NodeIdentity
from signers.web.rendering import PageRenderer
from signers.web.request_pages import RequestPages
from tests.signers.fake_coordinator import MailboxTransport
from tests.signers.holder_actions import change_policy
from tests.signers.http_server import peers, server
from tests.signers.pairing_relay import entry_of, stranger
from tests.signers.vault_history import RULES
from tests.signers.web.page_client import Browser, hidden_fields, holder
from tests.signers.world import VAULT
from wire.holders.pairing import PairingProposal

__all__ = ["holder"]


@pytest.fixture
def browser(world):
    with closing(Browser(world)) as made:
        made.open()
        yield made


def propose(world, *others):
    entries = entry_of("a", world.card("a")), *others
    world.mailbox.pairing.shown[world.node_id("a")] = PairingProposal(
        VAULT, "Treasury", b"", "main", 2, entries
    )


def start(browser, people=2):
    """Start a run, and return its form with every entry ticked."""
    browser.post("/pairing", **browser.hidden("/pairing"))
    ticks = {f"entry-{number}": "on" for number in range(2, people + 1)}
    return browser.hidden("/pairing") | ticks | {"vault_name": "Ours"}


def test_a_request_with_an_unknown_holder_leads_through_pairing_to_its_approval(world, browser):
    dora = NodeIdentity.generate().card("api")
    request = world.open_request(manifest=world.manifest(holders=(world.card("a"), dora)))
    world.sync("a")
    paths = "/", f"/request/{request.digest}"
    for path in paths:
        page = browser.get(path)[1]
        assert "Next step: pair with the other holders." in page
        assert "unpinned_node" not in page
    assert "this node, an unknown node (NOT PINNED)" in page
    propose(world, entry_of("Dora", dora))
    assert browser.post("/pairing/confirm", **start(browser))[0].status == 303
    for _, page in map(browser.get, paths):
        assert "checking this request again" in page
        assert "<main data-live>" in page
    world.sync("a")
    response, page = browser.get(paths[1])
    assert "Refresh" not in response.headers
    assert "for vault &#34;Ours&#34;" in page
    assert f'href="http://127.0.0.1:1/admin/request/{request.intent.request_id}/"' in page
    assert browser.post(f"{paths[1]}/approve", **hidden_fields(page, "approve"))[0].status == 303


def test_the_page_shows_an_unconfirmed_backup_password_as_the_next_step(world, browser):
    AutomaticBackups(world.nodes["a"]).set_confirmed(False)
    world.open_request()
    world.sync("a")
    assert "Next step: start Quorate Signer, and write down" in browser.get("/")[1]


def test_the_page_asks_to_keep_the_computer_on_from_the_approval_to_the_end(world, browser):
    request = world.open_request()

    def asks():
        pages = (browser.get(path)[1] for path in ("/", f"/request/{request.digest}"))
        return {"Keep this computer on until the request is finished" in page for page in pages}

    world.sync()
    assert asks() == {False}
    world.approve(request)
    assert asks() == {True}
    world.finish(request)
    assert asks() == {False}


def test_r37_only_the_holder_starts_a_run_and_only_for_the_list_that_was_shown(world, browser):
    propose(world, stranger("Dora"))
    form = browser.hidden("/pairing")
    propose(world, stranger("Dora"))
    assert browser.post("/pairing", **form)[0].status == 409
    browser.get("/pairing")
    assert world.mailbox.pairing.sent == {}


@pytest.mark.parametrize("ending", ["mismatch", "cancel", "missing tick", "another run"])
def test_r37_the_form_of_an_ended_pairing_run_pins_no_node(world, browser, ending):
    propose(world, stranger("Dora"))
    form, before = start(browser), world.store("a").pins.all()
    if ending == "missing tick":
        assert browser.post("/pairing/confirm", **form | {"entry-2": ""})[0].status == 409
    else:
        browser.post("/pairing/mismatch" if ending == "mismatch" else "/pairing/cancel", **form)
    if ending == "another run":
        start(browser)
    assert browser.post("/pairing/confirm", **form)[0].status == 409
    assert world.store("a").pins.all() == before


def test_the_largest_group_pairs_after_an_outage_and_a_mistyped_name(world, browser):
    def fail(*message):
        raise TransportError("unreachable", "no network")

    propose(world, *(stranger(f"Holder {number}") for number in range(99)))
    browser.post("/pairing", **browser.hidden("/pairing"))
    world.mailbox.pairing.tamper = fail
    assert "Your node is trying again: no network" in browser.get("/pairing")[1]
    world.mailbox.pairing.tamper = None
    form = browser.hidden("/pairing") | {f"entry-{number}": "on" for number in range(2, 101)}
    assert "Nothing is saved yet" in browser.post("/pairing/confirm", **form, vault_name=" ")[1]
    assert browser.post("/pairing/confirm", **form, vault_name="Ours")[0].status == 303
    assert len(world.store("a").pins.all()) == 2 + 99


@pytest.mark.core
def test_a_vault_from_before_pairing_can_be_named_and_keeps_its_name_in_a_backup(keyed, holder):
    assert "no trust anchor" in holder.post("/name/other", token=holder.token, name="Savings")[1]
    holder.post(f"/name/{VAULT}", token=holder.token, name="Savings")
    request = change_policy(keyed)
    keyed.sync("a")
    for path in ("/", "/vaults", f"/addresses/{VAULT}", f"/freeze/{VAULT}", f"/request/{request.digest}"):
        assert "Savings" in holder.get(path)[1], path
    assert ("vault_names", [VAULT, "Savings"]) in read_rows(keyed.store("a").database)


def test_a_vault_id_cannot_pass_for_a_confirmed_name(world, browser):
    request = world.open_request(manifest=world.manifest(vault_id='"Treasury"'))
    world.sync("a")
    assert "an unnamed vault with the id &#34;Treasury" in browser.get(f"/request/{request.digest}")[1]


def test_a_policy_change_that_changes_no_setting_is_titled_lift_the_freeze(keyed, holder):
    titles = {"Lift the freeze": {}, "Change vault policy": {"required_approvals": 3}}
    for title, changes in titles.items():
        request = change_policy(keyed, **changes)
        keyed.sync("a")
        assert f"<h1>{title}</h1>" in holder.get(f"/request/{request.digest}")[1]


def test_a_replaced_node_is_not_offered_for_pinning_even_if_the_coordinator_lists_it(world, browser):
    lost, dora = NodeIdentity.generate(), NodeIdentity.generate()
    world.store("a").anchors.revoke(VAULT, lost.node_id)
    with server(peers(("Lost", lost), ("Dora", dora))) as (url, _):
        world.store("a").set_setting("coordinator", url)
        page = browser.get("/holders")[1]
        asked = world.command("a", "pin", input="y\ny\nin person\n").output
    assert "Dora read out" in page
    assert "Does not match" in page
    assert "Lost" not in page + asked
    assert "words" not in asked
    assert world.store("a").pins.get(dora.node_id, world.nodes["a"].data_key).checked_how == "in person"


def test_a_node_replaced_in_another_vault_is_labelled_as_replaced(world, browser):
    world.store("a").anchors.revoke("other", world.node_id("c"))
    request = world.open_request()
    world.sync("a")
    assert "this node, b, the REPLACED node of c" in browser.get(f"/request/{request.digest}")[1]


def test_a_request_with_a_node_that_the_holder_unpinned_is_shown_as_refused(world, browser):
    world.store("a").pins.remove(world.node_id("c"))
    request = world.open_request()
    world.sync("a")
    assert "Refused: these nodes are not pinned" in browser.get(f"/request/{request.digest}")[1]


def test_repeating_a_pairing_confirmation_succeeds_unless_its_values_differ(world, browser):
    propose(world, stranger("Dora"))
    form = start(browser)
    assert [browser.post("/pairing/confirm", **form)[0].status for _ in range(2)] == [303, 303]
    assert browser.post("/pairing/confirm", **form | {"vault_name": "Other"})[0].status == 409


def test_the_wait_for_the_list_outlasts_an_outage(browser, monkeypatch):
    def fail(transport):
        raise TransportError("unreachable", "no network")

    monkeypatch.setattr(MailboxTransport, "pairing_proposals", fail)
    response, page = browser.get("/pairing")
    assert "Your node is trying again: no network" in page
    assert response.headers["Refresh"]


@pytest.mark.core
def test_the_page_of_an_export_to_an_unpinned_node_shows_the_refusal(vault, monkeypatch):
    node, documents = vault.node("a"), vault.documents(vault.export("x"))
    monkeypatch.setattr(node, "policy", lambda: RULES)
    node.store.database.execute("DELETE FROM pins WHERE node_id = ?", (vault.id("x"),))
    node.decisions.handle_presented(documents, RULES)
    page = RequestPages(node, PageRenderer()).respond("GET", f"/request/{documents.digest}", {})
    assert "the private keys would go to a node that is not pinned" in page.text
