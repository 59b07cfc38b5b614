"""The console names the nodes that prevent a proved key or hold a change back, and retires unused nodes."""

import pytest
from django.urls import reverse

from tests.quorate.console.browsing import page, words
from tests.tss.history.sides import stall
from tss.models import TssRequest
from vaults.models import Node
from vaults.services import HolderChoice


def test_the_form_the_preview_and_the_request_name_an_old_node(coordinator, ada):
    [old] = coordinator.join("Dora")
    Node.objects.filter(pk=old.node_id).update(name="<i>Dora", software="0.4.0")
    form, named = reverse("desk:new_vault", args=[coordinator.organisation.pk]), "&lt;i&gt;Dora (0.4.0)"
    assert named in ada.get(form).text
    values = {"name": "New", "threshold": 2, "key_share_holders": [x.node_id for x in coordinator.signers]}
    assert "This key is unproved" not in ada.post(form, values | {"history": "proved"}).text
    assert named in ada.post(form, values | {"history": "unproved"}).text
    ada.post(form, values | {"history": "unproved", "act": "send"})
    assert named in page(ada, "request", TssRequest.objects.get().pk).text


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


def test_the_page_on_which_holders_approve_says_what_an_unproved_key_risks(coordinator, ada):
    form = reverse("desk:new_vault", args=[coordinator.organisation.pk])
    values = {"threshold": 2, "key_share_holders": [each.node_id for each in coordinator.signers]}
    for kind in ("proved", "unproved"):
        ada.post(form, values | {"name": kind, "history": kind, "act": "send"})
        shown = page(ada, "request", TssRequest.objects.get(vault__name=kind).pk)
        assert ("UNPROVED KEY" in shown.text) == (kind == "unproved")
