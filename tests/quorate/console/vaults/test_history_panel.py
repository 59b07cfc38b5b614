"""The history panel of a vault's overview, and its two forms."""

import pytest
from django.urls import reverse
from django.utils import timezone

from tests.quorate.console.browsing import page, post_form, words
from tests.quorate.console.health_tiles import health_tiles
from tests.signers.world import now_ms
from tests.tss.history.sides import BATCH, fork_policy, lost_changes, report_version, upload
from tests.tss.request_helpers import intent
from tests.tss.simulation import SYSTEM, reload_request
from tss import metrics
from tss.models import TssRequest
from tss.services import freeze_vault
from vaults.models import Node
from wire.votes.freeze import SignedFreeze


def overview(client, coordinator):
    return words(page(client, "vault", coordinator.vault.id))


def submit_and_approve(client, coordinator, name):
    """Preview and submit a form, check that the panel links to the request, and let it succeed."""
    form = reverse(f"desk:{name}", args=[coordinator.vault.id])
    assert form in page(client, "vault", coordinator.vault.id).text
    assert client.get(form).status_code == 200
    assert "This cannot be undone" in client.post(form).text
    assert post_form(client, form, {"act": "send"}).status_code == 302
    request = TssRequest.objects.get(type="PolicyChange", state="AwaitingApproval")
    assert post_form(client, form, {"act": "send"}).url == reverse("admin:request", args=[request.id])
    assert "Open the request" in overview(client, coordinator)
    assert "request that lifts the freeze" not in overview(client, coordinator)
    approved = coordinator.approve(request)
    assert reload_request(request).state == "Approved"
    assert "✓ Holders approve (complete)" in words(page(client, "request", request.id))
    coordinator.start_job(approved)
    assert post_form(client, form, {"act": "send"}).url == reverse("admin:vault", args=[coordinator.vault.id])
    page(client, "vault", coordinator.vault.id)  # This shows the message of the redirect.
    advice = "Make new backups of the nodes and the database" in words(page(client, "request", request.id))
    assert advice == (name == "prove_history")
    return intent(request).history


def test_a_vault_without_a_key_has_no_history(coordinator, ann):
    assert "Vault history" not in overview(ann, coordinator)


def test_the_panel_offers_the_switch_although_a_node_is_outdated(keyed, unproved, ann, olga):
    assert "ask an operator or an administrator" in overview(ann, keyed)
    report_version("0.4.0", keyed.signers[1])
    assert "This vault can sign and be frozen." in overview(olga, keyed)
    assert "Switch to a proved history" in overview(olga, keyed)


def test_an_operator_proves_the_history(keyed, unproved, olga):
    assert "Vault history Not proved" in overview(olga, keyed)
    html = page(olga, "vault", keyed.vault.id).text
    assert html.index("proved-title") < html.index('data-live="balances"')
    payment = keyed.request(type="Sign", batch=BATCH)
    assert submit_and_approve(olga, keyed, "prove_history").sets
    assert reload_request(payment).state == "Unsatisfiable"
    assert "Vault history Proved" in overview(olga, keyed)


def test_an_operator_settles_a_conflict(keyed, olga):
    form = reverse("desk:settle_conflict", args=[keyed.vault.id])
    assert "has no conflict" in olga.post(form, {"act": "send"}, follow=True).text
    fork_policy(keyed)
    assert page(olga, "vault", keyed.vault.id).context["health"].label == "Conflict"
    assert submit_and_approve(olga, keyed, "settle_conflict").settles
    assert "conflict" not in overview(olga, keyed)


@pytest.mark.core
def test_the_panel_lists_the_sides_and_replaces_the_banner(keyed, ann):
    lost, kept = fork_policy(keyed)
    response = page(ann, "vault", keyed.vault.id)
    sides = response.context["vault_history"].sides
    assert {each.hash: each.is_followed for each in sides} == {lost.digest: False, kept.digest: True}
    for side in sides:
        assert len(side.approvers) >= 2
        assert f"{', '.join(side.approvers)} {side.hash[:16]}" in words(response)
        assert side.approvers[0].startswith("Holder ")
    assert f"quorate manage vault_history {keyed.vault.id} --follow HASH" in words(response)
    assert 'data-live="vault_health" hidden' in response.text


def test_the_panel_lists_rival_share_sets(keyed, ann):
    with lost_changes() as lost:
        keyed.succeeded(type="Refresh")
    keyed.succeeded(type="Refresh")
    upload(keyed, lost)
    sides = page(ann, "vault", keyed.vault.id).context["vault_history"].sides
    assert [each.type for each in sides] == ["Refresh", "Refresh"]
    assert [each.hash for each in sides if not each.is_followed] == [lost[0].certificate.hash().hex()]


def test_a_vault_with_a_conflict_is_not_ready_to_sign_and_is_counted(keyed, ann):
    def read():
        Node.objects.update(last_seen_at=timezone.now())
        [gauge] = (each for each in metrics.collect() if each.name == "quorate_vaults_in_conflict")
        return health_tiles(ann)["Ready to sign"][1][:6], gauge.samples[0].value

    assert read() == ("1 of 1", 0)
    fork_policy(keyed)
    assert read() == ("0 of 1", 1)


def test_a_freeze_is_lifted_only_after_the_settlement(keyed, olga):
    fork_policy(keyed)
    signer = keyed.signers[0]
    word = SignedFreeze(str(keyed.vault.id), signer.card, now_ms(), "").signed_by(signer.sign)
    freeze_vault(actor=SYSTEM, node=signer.row, word=word)
    form = reverse("desk:unfreeze", args=[keyed.vault.id])
    assert "Settle the conflict first" in overview(olga, keyed)
    assert "Then lift the freeze" in post_form(olga, form, {"act": "send"}).text
    submit_and_approve(olga, keyed, "settle_conflict")
    assert "This vault is frozen" in overview(olga, keyed)
    assert post_form(olga, form, {"act": "send"}).status_code == 302
    assert "request that lifts the freeze" in overview(olga, keyed)


def test_an_operator_lets_a_recovery_group_decide_the_switch(keyed, recovery_group, unproved, olga):
    form = reverse("desk:prove_history", args=[keyed.vault.id])
    assert "The Recovery group of Erin, Frida, Holder C" in words(olga.get(form))
    post_form(olga, form, {"group": str(recovery_group.pk), "act": "send"})
    request = TssRequest.objects.get(type="PolicyChange")
    assert (request.source_group, intent(request).rule_type) == (recovery_group, "Recovery")
    assert "A Recovery group decides this" in words(page(olga, "request", request.pk))
