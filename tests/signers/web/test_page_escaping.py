"""Tests of HTML escaping on the node's page: untrusted text stays text everywhere in every template."""

import json
import re
import subprocess
from contextlib import closing, suppress
from html.parser import HTMLParser
from pathlib import Path
from urllib.parse import quote

import pytest
from jinja2 import UndefinedError

from quickstart.processes import ROOT, python_command
from signers.checks.share_sets import retired_shares
from signers.coordinator.transport import TransportError
from signers.desktop.wizard import describe_step
from signers.store.identity import NodeIdentity
from signers.web.rendering import TEMPLATES, PageRenderer
from signers.workflow.notifications import event_notices
from tests.quorate.accounts.authenticator import Authenticator
from tests.quorate.webhooks.receiver import Receiver
from tests.signers.desktop.pages import visit_desktop_pages
from tests.signers.holder_actions import approve_and_withhold, change_policy, write_policies
from tests.signers.http_server import peers, server
from tests.signers.many_vaults import open_key_gen, vault_id
from tests.signers.pairing_relay import entry_of, origin_of, stranger
from tests.signers.sign_requests import request_payment
from tests.signers.web.page_client import LIMIT, Browser, hidden_fields
from tests.signers.world import ASK_POLICY, VAULT
from tests.wire.builders import many_recipients
from wire.holders.pairing import ListedVault, PairingProposal
from wire.policy.address_book import AddressBook
from wire.votes.freeze import SignedFreeze

# It ends an attribute in either kind of quotes, ends the title, and is a template expression itself.
HOSTILE = "\"'></title><script>{{7*7}}</script>&lt;"
RIGHT_TO_LEFT = "\u202e"


class ParsedHtml(HTMLParser):
    """The tags of a page with the names of their attributes, and its texts and attribute values."""

    def __init__(self, html):
        super().__init__()
        self.tags, self.texts = [], []
        self.feed(html)

    def handle_starttag(self, tag, attrs):
        self.tags.append((tag, [name for name, _ in attrs]))
        self.texts += [value for _, value in attrs if value]

    def handle_endtag(self, tag):
        self.tags.append((f"/{tag}", []))

    def handle_data(self, data):
        self.texts.append(data)


def with_suffix(value, suffix):
    """Return a template context in which every string, even an empty string, ends with the suffix."""
    if isinstance(value, dict):
        return {name: with_suffix(item, suffix) for name, item in value.items()}
    if isinstance(value, list | tuple):
        return [with_suffix(item, suffix) for item in value]
    return value + suffix if isinstance(value, str) else value


def visit_every_page(world, browser, name):
    """Return the HTML of the pages, with `name` as the name of a peer, of a pin and of a passkey."""
    store = world.store("a")
    change = change_policy(world, required_approvals=3, book=AddressBook(many_recipients(1)))
    approve_and_withhold(world, change, "a")
    request = request_payment(world, 1)
    world.sync("a")
    pages = [browser.get("/")[1]]
    token = browser.open()
    paths = ["/", f"/request/{request.digest}", "/none", "/vaults", f"/addresses/{VAULT}", "/addresses/none"]
    paths += [f"/request/{change.digest}/address-book", f"/policy/{VAULT}"]
    retired_shares.set_paused(store, VAULT, True)
    paths += [f"/erasures/{VAULT}", "/history", "/log", "/repairs", "/rules", "/rules/form", "/rules?link=1"]
    paths.append("/rules/upgrade")
    with suppress(TransportError):
        event_notices.notify_vault_frozen(store, SignedFreeze(VAULT, world.card("b"), 1, name[:-1]))
        world.nodes["a"].freeze(VAULT, name)
    write_policies(world, ASK_POLICY.replace("version = 7", "version = 4"))
    pages += [browser.post("/rules/review", token=token, **LIMIT | more)[1] for more in ({}, {"to": name})]
    pages += [browser.get(path)[1] for path in (*paths, "/messages", "/backup", f"/freeze/{VAULT}")]
    with server(peers((name, NodeIdentity.generate()), (name, NodeIdentity.generate()))) as (url, _):
        store.set_setting("coordinator", url)
        browser.post("/holders", **browser.hidden("/holders", "holders"), how=name)
        pages.append(browser.get("/holders")[1])
    credential = json.dumps(Authenticator().credential(name.replace(RIGHT_TO_LEFT, "")).to_json())
    pages.append(browser.get(f"/passkeys/add?credential={quote(credential)}")[1])
    pages.append(browser.post("/passkeys/add", token=token, credential=credential)[1])
    with closing(Receiver()) as phone:
        pages.append(browser.post("/messages", token=token, address=phone.url)[1])
    browser.post("/messages/arrived", **hidden_fields(pages[-1]))
    pages.append(browser.get("/messages")[1])
    return pages + visit_pairing_pages(world, browser, name)


def visit_join_page(world, browser, other_world):
    world.mailbox.pairing.origin = origin_of(other_world.keygen())
    return browser.get(f"/vault/{VAULT}")[1]


def visit_pages_for_many_vaults(world, browser):
    requests = [open_key_gen(world, number, threshold=2 + number // 2) for number in range(3)]
    world.sync("a")
    world.mailbox.vault_names = {vault_id(0): "Payroll"}
    for path in ("/names", "/freeze-all"):
        browser.get(path)
    form = browser.hidden("/bulk", "/bulk/approve")
    world.nodes["a"].decisions.reject(requests[0].digest, "no")
    browser.post("/bulk/approve", **form)
    entries, more = (
        (entry_of("a", world.card("a")), stranger("Dora")),
        (ListedVault(vault_id(1), "Two", b""),),
    )
    world.mailbox.pairing.shown = {
        world.node_id("a"): PairingProposal("v", "One", b"", "main", 2, entries, more)
    }
    browser.post("/pairing", **browser.hidden("/pairing"))
    browser.get("/pairing")


def visit_pairing_pages(world, browser, name):
    relay, other = world.mailbox.pairing, stranger(name)
    entries = entry_of("a", world.card("a")), other, stranger(f"{name}2", "service")
    key = world.nodes["a"].anchor(VAULT).vault_fingerprint_hash()
    proposal = PairingProposal(VAULT, name, key, "main", 2, entries)
    relay.shown = dict.fromkeys((world.node_id("a"), other.node_id), proposal)
    pages = [browser.get("/pairing")[1]]
    form = hidden_fields(pages[0])
    browser.post("/pairing", **form)
    pages.append(browser.get("/pairing")[1])
    del relay.shown[other.node_id]
    pages += [browser.get(path)[1] for path in ("/pairing", "/mismatch")]
    return [*pages, browser.post("/pairing/confirm", **form)[1]]


@pytest.mark.core
def test_no_value_of_any_template_becomes_markup(keyed, make_world, monkeypatch):
    rendered, render = [], PageRenderer.render

    def record(renderer, template, status=200, **context):
        rendered.append((template, context))
        return render(renderer, template, status, **context)

    monkeypatch.setattr(PageRenderer, "render", record)
    with closing(Browser(keyed)) as browser:
        visit_every_page(keyed, browser, "Dora")
        visit_join_page(keyed, browser, make_world("p", "q"))
    with closing(Browser(world := make_world())) as browser:
        browser.open()
        visit_pages_for_many_vaults(world, browser)
    visit_desktop_pages(make_world("a", "b"))
    templates = {template for template, _ in rendered}
    # These are parts of pages. tests/tss/nodes/test_contracts_in_policy.py renders a hostile descriptor.
    templates |= {"desktop/top.html", "desktop/bottom.html", "kit_forms.html", "summary.html"}
    assert templates == set(TEMPLATES.list_templates()) - {"base.html", "macros.html", "descriptions.html"}
    desktop = describe_step("key") | {"notices": [""]}
    for template, context in rendered:
        harmless, hostile = (
            ParsedHtml(
                render(
                    PageRenderer(suffix, suffix, with_suffix(desktop, suffix), [(suffix,) * 3]),
                    template,
                    **with_suffix(context, suffix),
                ).text
            )
            for suffix in ("x", HOSTILE)
        )
        assert hostile.tags == harmless.tags, template
    title = ParsedHtml(PageRenderer().message(404, HOSTILE, "").text)
    assert title.texts.count(HOSTILE) == 2


@pytest.mark.core
def test_hostile_names_are_displayed_as_they_are_without_invisible_characters(keyed):
    with closing(Browser(keyed)) as browser:
        pages = visit_every_page(keyed, browser, HOSTILE + RIGHT_TO_LEFT)
    assert not [html for html in pages if "<script>" in html or RIGHT_TO_LEFT in html]
    texts = [text for html in pages for text in ParsedHtml(html).texts]
    name = f"{HOSTILE}?"
    assert {name, f"{name} read out this fingerprint", f"{name}, {name}"} <= set(texts)
    assert {HOSTILE, f"{HOSTILE} can now approve for you."} <= set(texts)


def test_nothing_turns_escaping_off():
    """This also covers the branches of a template that the tests above do not render."""
    package = Path(TEMPLATES.loader.searchpath[0]).parent
    for path in [*package.glob("*.py"), *package.glob("../desktop/*.py"), *package.glob("templates/**/*.*")]:
        assert not re.search(r"\|\s*safe|filter safe|Markup|\{%[-+ ]*autoescape", path.read_text("utf-8")), (
            path.name
        )


def test_a_missing_value_is_an_error_instead_of_an_empty_text():
    with pytest.raises(UndefinedError, match="text"):
        PageRenderer().render("message.html", title="Title")


def test_commands_that_do_not_serve_the_page_do_not_import_jinja2():
    command = python_command("-X", "importtime", "-m", "signers", "--help")
    imported = subprocess.run(command, cwd=ROOT, capture_output=True, text=True, check=True).stderr
    assert "click" in imported
    assert "jinja2" not in imported
