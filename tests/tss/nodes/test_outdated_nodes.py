"""A node that is older than the previous release is told to upgrade, but its holder can still say no."""

import asyncio

import pytest
from django.utils import timezone

from product import PREVIOUS_VERSION
from tests.tss.node_api_client import ENROL, SYNC, post_as_node, sync, sync_body
from tests.tss.sign_requests import sign_params
from tests.tss.simulation import SYSTEM, SimulatedSigner, reload_request
from tss import freezes
from tss.representation import milliseconds
from vaults import services as vaults
from vaults.representation import is_online
from wire.codec.canonical_json import canonical_bytes
from wire.votes.freeze import SignedFreeze

pytestmark = [pytest.mark.django_db(transaction=True), pytest.mark.released]
OLD = "0.6.0"


def assert_told_to_upgrade(signer, path, content):
    status, answer = asyncio.run(post_as_node(signer, path, content))
    assert (status, answer.get("error_code")) == (400, 2029)
    assert f"version {PREVIOUS_VERSION} or newer. Upgrade this node" in answer["error_message"]


def sync_as_old(signer, **items):
    assert_told_to_upgrade(signer, SYNC, sync_body(software=OLD, **items))


@pytest.mark.core
def test_an_outdated_node_is_offline_until_it_is_upgraded(keyed):
    old, request = keyed.signers[0], keyed.request(**sign_params())
    sync_as_old(old)
    assert (old.row.software, is_online(old.row)) == (OLD, False)
    assert_told_to_upgrade(old, "/node/v1/stream", b"{}")
    [shown] = sync(old, software=PREVIOUS_VERSION)["requests"]
    assert (shown["documents"]["intent"], is_online(old.row)) == (request.intent, True)


@pytest.mark.security
def test_the_rejection_and_the_withdrawal_of_an_outdated_node_count(keyed):
    first, second, _ = keyed.signers
    request = keyed.request(**sign_params())
    first.decide(request)
    for _ in range(2):  # The node gets no receipt, so it repeats its items.
        sync_as_old(first, decisions=[first.decision(request, "withdraw")])
        sync_as_old(second, decisions=[second.decision(request, "reject")])
    assert sorted(request.approvals.values_list("decision", flat=True)) == ["reject", "withdraw"]
    assert reload_request(request).state == "Rejected"


@pytest.mark.security
def test_the_freeze_of_an_outdated_node_counts(keyed):
    old, other, _ = keyed.signers
    sync_as_old(old)
    freeze = SignedFreeze(str(keyed.vault.id), old.card, milliseconds(timezone.now()), "").signed_by(old.sign)
    assert (
        asyncio.run(post_as_node(old, "/node/v1/freeze", canonical_bytes({"freeze": freeze.to_json()})))[0]
        == 200
    )
    assert len(freezes.list_active_freezes(keyed.vault.pk)) == len(sync(other)["freezes"]) == 1


def test_an_outdated_node_cannot_enrol_and_keeps_its_code(coordinator):
    dora = SimulatedSigner("Dora")
    code = vaults.create_enrolment_code(actor=SYSTEM, organisation=coordinator.organisation, name="Dora")
    body = {"code": code, "holder_card": dora.card.to_json()}
    assert_told_to_upgrade(dora, ENROL, canonical_bytes(body | {"software": OLD}))
    assert (
        asyncio.run(post_as_node(dora, ENROL, canonical_bytes(body | {"software": PREVIOUS_VERSION})))[0]
        == 200
    )
