"""Importing a descriptor, and the pages of a described call, in a real browser."""

import json

import pytest
from django.conf import settings
from django.db import connection
from django.urls import reverse
from playwright.sync_api import expect

from signers.web.rendering import PageRenderer
from signers.web.request_pages import RequestPages
from tests.chains.erc7730.builders import CONTRACT, document
from tests.chains.evm_builders import BOOK
from tests.quorate.console.conftest import browser_of
from tests.quorate.console.live_server import serve
from tests.services.browser import chromium, tab
from tests.signers.world import ASK_POLICY
from tests.tss.real_nodes import CoordinatorWithRealNodes
from tests.tss.real_vaults import current_main_group, record_on
from tests.tss.request_helpers import create_member
from tests.wire.batch_builders import evm_batch
from tests.wire.contract_builders import AMOUNT, SIGNATURE, THIEF, call, swap_data
from tss.models import TssRequest
from wire.summaries.facts import NO_PROOF

pytestmark = [pytest.mark.story, pytest.mark.timeout(600)]

DEADLINE = {"path": "deadline", "label": "Valid until", "format": "date"}
FILE = json.dumps(document(SIGNATURE, [AMOUNT, DEADLINE], intent="Swap")).encode()


def test_a_descriptor_is_imported_and_describes_a_call(transactional_db, template, tmp_path, monkeypatch):
    coordinator = CoordinatorWithRealNodes.keyed(template, tmp_path / "nodes")
    coordinator.succeed("PolicyChange", policy={"book": BOOK.to_json()})
    create_member(coordinator, "olga", "operator")
    session = browser_of("olga").cookies[settings.SESSION_COOKIE_NAME]
    # Django mistakes Playwright's event loop in this thread for a coroutine.
    monkeypatch.setenv("DJANGO_ALLOW_ASYNC_UNSAFE", "1")
    connection.close()
    with serve() as origin, chromium() as browser, tab(browser, origin) as at:
        page = at.page

        def click(role, name):
            page.get_by_role(role, name=name).first.click()
            page.wait_for_load_state()

        def open_on_node(request):
            """Open the page that Alice's node renders, with its own style sheet."""
            path = f"/request/{record_on(coordinator, 'Alice', request).digest}"
            html = RequestPages(coordinator.nodes["Alice"], PageRenderer()).respond("GET", path, {}).text
            page.route(f"{origin}{path}", lambda route: route.fulfill(body=html, content_type="text/html"))
            at.open(path)

        for name in ("style.css", "session.js"):
            file = settings.BASE_DIR / "signers" / "web" / "static" / name
            page.route(f"{origin}/{name}", lambda route, _, file=file: route.fulfill(path=file))
        at.context.add_cookies([{"name": session.key, "value": session.value, "url": origin}])
        at.open(reverse("desk:book", args=[coordinator.vault.id]) + "?table=contracts")
        click("link", "Add contract")
        page.get_by_label("Name").fill("Router")
        page.locator("select[name=chain]").select_option(label="Ethereum")
        page.get_by_label("Address").fill(CONTRACT)
        page.get_by_label("Descriptor files").set_input_files(
            {"name": "router.json", "mimeType": "application/json", "buffer": FILE}
        )
        click("button", "Save to draft")
        page.get_by_label("Call data").fill(swap_data(THIEF).hex())
        click("button", "Show description")
        at.keep_all("contract-preview")
        click("link", "Back to the contracts")
        click("link", "Review draft")
        click("button", "Preview request")
        click("button", "Submit request")
        page.get_by_text("What approvers will read").first.click()
        at.keep_all("contract-change")
        change = TssRequest.objects.filter(type="PolicyChange").latest("id")
        open_on_node(change)
        page.get_by_text("What approvers will read").click()
        at.keep_all("contract-change-node")
        assert coordinator.run(change).state == "Succeeded"

        (coordinator.folder / "Alice" / "policy.toml").write_text(ASK_POLICY)
        request = coordinator.ask(
            "Sign", current_main_group(coordinator), batch=evm_batch(call(swap_data(THIEF)))
        )
        for name in ("contract-call", "contract-call-node"):
            if name.endswith("node"):
                open_on_node(request)
            else:
                at.open(reverse("admin:request", args=[request.id]))
            for text in (NO_PROOF, "1.5 USDC", THIEF):
                expect(page.get_by_text(text).first).to_be_visible()
            page.get_by_text("All arguments", exact=True).click()
            at.keep_all(name)
    coordinator.close()
