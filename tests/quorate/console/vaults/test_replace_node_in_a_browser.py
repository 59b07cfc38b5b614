"""The replacement of a lost holder in a real browser, from its first page to the live progress view."""

import pytest
from django.db import connection
from django.urls import reverse
from django.utils import timezone
from playwright.sync_api import expect

from quorate.accounts.services import recovery
from tests.quorate.console.live_server import PopulatedServer, commit, empty_afterwards, serve
from tests.quorate.console.requests.live_progress import refuse
from tests.services.browser import chromium, tab
from tests.tss.request_helpers import assign_nodes, create_member
from tests.tss.simulation import SYSTEM, SimulatedCoordinator
from tss.models import TssRequest
from tss.services import cancel_request
from vaults.models import Node

pytestmark = [pytest.mark.story, pytest.mark.django_db]


@pytest.fixture(scope="module")
def server(django_db_setup, django_db_blocker):
    """A vault with a key. Adele administers it, and Ann owns the node of Holder A."""
    with pytest.MonkeyPatch.context() as patch, django_db_blocker.unblock(), empty_afterwards():
        # Playwright's event loop is in the thread of the tests, which Django takes for a coroutine.
        patch.setenv("DJANGO_ALLOW_ASYNC_UNSAFE", "1")
        coordinator = SimulatedCoordinator.with_key()
        ann, adele = (
            create_member(coordinator, "ann", "approver"),
            create_member(coordinator, "adele", "admin"),
        )
        assign_nodes(ann, coordinator.signers[0])
        codes = {
            each.name: recovery.create_recovery_code(actor=SYSTEM, user=each.user) for each in (ann, adele)
        }
        with serve() as origin:
            yield PopulatedServer(coordinator, origin, {}, {}, {}, codes)


@pytest.fixture(scope="module")
def browser(server):
    with chromium() as opened:
        yield opened
        connection.close()


def test_a_lost_holder_is_replaced_and_the_progress_is_live(server, browser):
    coordinator, (a, _, c) = server.coordinator, server.coordinator.signers

    def online(*signers):
        ids = [each.node_id for each in signers]
        commit(lambda: Node.objects.filter(pk__in=ids).update(last_seen_at=timezone.now()))

    with tab(browser, server.origin) as at, tab(browser, server.origin) as ann:
        page = at.page
        server.enter(at, "adele")
        server.enter(ann, "ann")
        at.open(reverse("desk:recover", args=[coordinator.vault.id]))
        at.keep_all("flow-1-who-is-lost")
        page.get_by_role("link", name="Replace Holder B").click()
        at.keep_all("flow-2-no-spare-node")
        page.get_by_role("link", name="Enrol a new node").click()
        page.get_by_label("Name").fill("Dora")
        page.get_by_role("button", name="Create enrolment code").click()
        (dora,) = commit(lambda: coordinator.join("Dora"))
        online(a, c, dora)
        page.get_by_role("link", name="Continue").click()
        page.get_by_label("Dora").check()
        at.keep_all("flow-3-choose")
        page.get_by_role("button", name="Set replacement").click()
        at.keep_all("flow-4-routes")
        page.get_by_role("link", name="Change holders").click()
        at.keep_all("flow-5-holders")
        page.get_by_role("button", name="Review").click()
        at.keep_all("flow-6-review")
        page.get_by_role("button", name="Submit request").click()
        progress = page.get_by_role("region", name="Progress")
        expect(progress).to_contain_text("3 more needed")

        request = commit(lambda: TssRequest.objects.get(type="Reshare"))
        commit(lambda: refuse(dora, request, "no_anchor", "this node has no trust anchor"))
        commit(lambda: refuse(a, request, "unpinned_node", f"these nodes are not pinned: {dora.node_id}"))
        commit(lambda: c.decide(request))
        online(a, c, dora)
        expect(at.page.locator(".q-ballots .q-yes").first).to_contain_text("Holder C", timeout=30_000)
        expect(progress).to_contain_text("not paired yet")
        ann.open(reverse("admin:request", args=[request.id]))
        # Ann's task is in the progress view, and the decision says why she cannot approve yet.
        for region in ("Progress", "Your decision"):
            links = ann.page.get_by_role("region", name=region).get_by_role("link")
            expect(links.get_by_text("Pair with the other holders", exact=True)).to_be_visible()
        ann.keep_all("flow-7-progress")

        for signer in (a, dora):
            commit(lambda: signer.decide(request))  # noqa: B023
        commit(lambda: coordinator.finish(coordinator.start(request)))
        expect(progress).to_contain_text("Not backed up yet", timeout=30_000)
        at.keep_all("flow-8-done")
        at.open(reverse("desk:new_vault", args=[coordinator.organisation.id]))
        at.keep_all("flow-new-vault")
        at.open(reverse("desk:new_group", args=[coordinator.vault.id]))
        for name in ("Holder A", "Dora"):
            page.get_by_label(name).first.check()
        at.keep("flow-new-group")
        page.get_by_role("button", name="Review").click()
        page.get_by_role("button", name="Submit request").click()
        expect(page.get_by_text("Main group stops signing").first).to_be_visible()
        at.keep("flow-new-group-request")
        commit(lambda: cancel_request(actor=SYSTEM, request=TssRequest.objects.latest("created_at")))
        at.open(reverse("admin:vault_holders", args=[coordinator.vault.id]))
        page.get_by_role("link", name="Group details").last.click()
        page.get_by_role("link", name="Delete this group").click()
        at.keep("flow-delete-group")
        at.check()
        ann.check()
