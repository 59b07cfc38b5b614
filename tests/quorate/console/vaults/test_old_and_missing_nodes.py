"""The console names the nodes that hold a change back, and retires unused nodes."""

import pytest
from django.urls import reverse

from tests.quorate.console.browsing import page, words
from tests.tss.history.sides import stall
from vaults.models import Node
from vaults.services import HolderChoice


@pytest.mark.core
def test_only_an_administrator_retires_a_node_and_only_an_unused_one(coordinator, ada, olga):
    [spare] = coordinator.join("Dora")
    unused, used = (reverse("desk:retire_node", args=[x.node_id]) for x in (spare, coordinator.signers[0]))
    assert unused in ada.get(reverse("admin:nodes")).text
    assert "cannot be undone" in ada.get(unused).text
    assert [each.status_code for each in (olga.post(unused), ada.post(used), ada.post(unused))] == [
        403,
        400,
        302,
    ]
    assert spare.node_id not in ada.get(reverse("admin:nodes")).text


def test_a_waiting_change_names_the_missing_holder_and_the_ways_out(keyed, ada):
    holders = [HolderChoice(each.node_id) for each in (*keyed.signers, *keyed.join("Dave"))]
    ceremony = keyed.started(type="Reshare", holders=holders, threshold=2)
    stall(keyed, ceremony, keyed.signers[2])
    shown = page(ada, "request", keyed.approved(type="PolicyChange", policy={"erase_grace": 1000}).pk)
    assert "is waiting for Holder C" in words(shown)
    assert "name its replacement" in words(shown)
    assert reverse("admin:request", args=[ceremony.request_id]) in shown.text


def test_the_console_says_why_the_holder_of_an_outdated_node_is_offline(keyed, ada):
    urls = reverse("admin:nodes"), reverse("admin:vault_holders", args=[keyed.vault.pk])
    assert not any("offline until" in ada.get(url).text for url in urls)
    Node.objects.filter(pk=keyed.signers[0].node_id).update(software="0.6.0")
    assert [ada.get(url).text.count("offline until") for url in urls] == [1, 1]
