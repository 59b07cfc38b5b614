"""Tests of what a final certificate changes in the stored records of its vault."""

from tests.signers.vault_history import MAIN, VAULT
from tests.signers.world import now_ms


def test_r26_a_recovery_retires_the_old_main_group_only_if_it_installs_the_new_group(vault):
    proposal = vault.recover_into("new-main", "xy", 2)
    certificate = vault.run(proposal, "fg").certificate
    # In a proved vault, the entry installs the group, and the certificate alone does not.
    for name, is_proved, retired in (("a", False, proposal.intent.retires), ("b", True, ())):
        anchors, key = vault.members[name].store.anchors, vault.members[name].data_key
        result = anchors.apply_final_certificate(
            proposal.intent, certificate, key, now_ms(), is_proved=is_proved
        )
        assert result == retired
        assert anchors.is_retired(VAULT, MAIN, 1) == bool(retired)
