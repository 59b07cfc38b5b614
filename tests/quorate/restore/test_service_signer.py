"""A service signer may have gone back with the database, so only the nodes of people end the state."""

import json
from io import StringIO

import pytest
from django.core.management import call_command
from django.urls import reverse

from quorate.payments.models import NodeAnswer, RestoreCause
from quorate.restore import state
from tests.quorate.console.conftest import recently_logged_in
from tests.tss.request_helpers import create_member
from tests.tss.restore.helpers import add_nodes, copy_node_folder, deal_group, reshare, sync
from tests.tss.simulation import SYSTEM
from vaults.models import Node, NodeKind, Vault

pytestmark = pytest.mark.paired


@pytest.mark.security
def test_a_service_signer_that_went_back_with_the_database_does_not_end_the_state(site):
    add_nodes(site.holders, "Service", kind="service")
    reshare(site.holders, "Alice", "Bob", "Service")
    sync(site.holders)
    site.signers = "Alice", "Service"
    site.back_up()
    copy_node_folder(site.holders, "Service", "Service", "snapshot")
    site.send("lost")
    # The chain does not show the transfer either, but anybody who has seen it can still broadcast it.
    site.chain.mempool.clear()
    site.restore()
    copy_node_folder(site.holders, "Service", "snapshot", "Service")
    # A restored database may not know a node's kind.
    Node.objects.update(kind=NodeKind.API)

    site.answer("Bob", "Service")
    assert site.pipeline.post(external_id="lost").status == 503
    call_command("restored", "status", stdout=(output := StringIO()))
    [shown] = json.loads(output.getvalue())["vaults"]
    assert {each["name"]: each["problem"] for each in shown["silent_nodes"]} == {
        "Alice": "It has not answered.",
        "Service": "It is a service signer, whose answer never counts. Do not wait for it.",
    }
    create_member(site.holders, "ada", "admin")
    page = " ".join(recently_logged_in("ada").get(reverse("desk:restore", args=[site.vault.pk])).text.split())
    assert "Main group: 1 more answer needed" in page
    assert "<dd>It is a service signer" in page

    site.answer("Alice")
    assert (site.is_restored, site.states()) == (False, {"lost": "held"})


def test_a_2_of_2_group_needs_its_person_or_an_administrator_and_uses_the_service_signers_reports(site):
    add_nodes(site.holders, "Service", kind="service")
    deal_group(site.holders, "Alice", "Service")
    sync(site.holders)
    site.signers = "Alice", "Service"
    site.back_up()
    site.send("lost")
    site.restore(command=False, keeps_mark=False)
    # With evidence about one vault, only the worker asks the nodes.
    state.enter(SYSTEM, RestoreCause.LOST_COMMITS, Vault.objects.all(), site.vault.created_at)

    site.answer("Bob", "Carol", "Service")
    assert site.is_restored
    service = NodeAnswer.objects.get(node__name="Service").node
    assert not service.restore_question, "a complete answer must not be requested again and again"
    site.end_by_hand()
    assert site.states() == {"lost": "held"}
    assert site.vault.restores.get().waits_for == "Too few nodes have said what they signed."

    call_command("restored", "enter")
    site.answer("Alice", "Bob")
    assert not site.is_restored
