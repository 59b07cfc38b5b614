"""The history panel of a vault's overview, and its two forms."""

from django.urls import reverse

from tests.quorate.dashboard.browsing import page, words
from tests.tss.history.sides import fork_policy, report_version
from tests.tss.request_helpers import intent
from tests.tss.simulation import SYSTEM
from tss.models import TssRequest
from vaults import upgrades


def overview(client, coordinator):
    return words(page(client, "vault", coordinator.vault.id))


def submit_and_approve(client, coordinator, name):
    """Preview and submit a form, check that the panel links to the request, and let it succeed."""
    form = reverse(f"desk:{name}", args=[coordinator.vault.id])
    assert form in page(client, "vault", coordinator.vault.id).text
    assert (client.get(form).status_code, client.post(form).status_code) == (200, 200)
    assert client.post(form, {"act": "send"}).status_code == 302
    request = TssRequest.objects.get(state="AwaitingApproval")
    assert "Open the request that" in overview(client, coordinator)
    coordinator.start_job(coordinator.approve(request))
    return intent(request).history


def test_a_vault_without_a_key_has_no_history(coordinator, ann):
    assert "Vault history" not in overview(ann, coordinator)


def test_the_panel_says_what_is_missing_for_the_switch(keyed, unproved, ann, olga):
    assert "ask an operator or an administrator" in overview(ann, keyed)
    upgrades.reopen(SYSTEM, "0.4.0")
    assert "quorate manage upgrade finish" in overview(olga, keyed)
    assert "Prove the history" not in overview(olga, keyed)
    upgrades.finish(SYSTEM)
    report_version("0.4.0", keyed.signers[1])
    assert "upgrade their nodes to 0.5.0 or newer: Holder B (0.4.0)." in overview(olga, keyed)
    assert "Prove the history" not in overview(olga, keyed)


def test_an_operator_proves_the_history(keyed, unproved, olga):
    assert "Vault history Not proved" in overview(olga, keyed)
    assert submit_and_approve(olga, keyed, "prove_history").sets
    assert "Vault history Proved" in overview(olga, keyed)


def test_an_operator_settles_a_conflict(keyed, olga):
    form = reverse("desk:settle_conflict", args=[keyed.vault.id])
    assert "has no conflict" in olga.post(form, {"act": "send"}).text
    fork_policy(keyed)
    assert page(olga, "vault", keyed.vault.id).context["health"].label == "Conflict"
    assert submit_and_approve(olga, keyed, "settle_conflict").settles
    assert "conflict" not in overview(olga, keyed)
