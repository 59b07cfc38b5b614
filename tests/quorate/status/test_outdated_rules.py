"""The vault's health and a payment's explanation name the holders whose outdated rules are paused."""

import pytest
from django.utils import timezone

from quorate.status import vault_health
from quorate.status.readiness import Survey
from tests.signers.world import DEMO_POLICY
from tests.tss.push_network import text_batch
from tests.tss.real_vaults import coordinator, current_main_group
from tests.tss.request_helpers import explanation_of
from tss.models import ShareBackup, ShareSet
from vaults.models import Node, Vault

__all__ = ["coordinator"]


OLD = 'version = 2\n[[rule]]\ntypes = ["Sign", "Refresh"]\nvaults = ["*"]\naction = "auto"\n'


def health():
    Node.objects.update(last_seen_at=timezone.now())
    (found,) = vault_health.assess(Survey(list(Vault.objects.prefetch_related("root_keys")))).values()
    return found


def use_rules(coordinator, text, *names):
    for node in (coordinator.nodes[name] for name in names):
        node.policy_path.write_text(text)
        node.setup_reporter.send_if_changed(node.transport)


@pytest.mark.core
def test_the_health_names_paused_holders_until_they_update_their_rules(coordinator):
    times = dict.fromkeys(("made_at", "drilled_at"), timezone.now())
    for node in Node.objects.all():
        ShareBackup.objects.update_or_create(share_set=ShareSet.objects.get(), node=node, defaults=times)
    assert health() == vault_health.READY
    use_rules(coordinator, OLD, "Alice", "Bob")
    assert (health().level, health().label) == ("warn", "Automatic payments paused")
    assert health().sentence.endswith("by themselves: Alice, Bob.")
    use_rules(coordinator, DEMO_POLICY, "Alice", "Bob")
    assert health() == vault_health.READY


def test_only_a_sign_request_is_said_to_wait_for_outdated_rules(coordinator):
    use_rules(coordinator, OLD, "Alice")
    payment = explanation_of(coordinator.ask("Sign", batch=text_batch("first")))
    (reason,) = (each for each in payment["waiting_for"] if each["code"] == "outdated_rules")
    assert reason["node_ids"] == [coordinator.nodes["Alice"].identity.node_id]
    assert "policy --upgrade" in payment["next"]
    assert "outdated_rules" not in str(
        explanation_of(coordinator.ask("Refresh", current_main_group(coordinator)))
    )
