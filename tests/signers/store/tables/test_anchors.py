"""Tests of what a final certificate changes in the stored records of its vault."""

from signers.workflow.shares.share_lifecycle import record_certified_set
from tests.signers.vault_history import MAIN, VAULT


def test_r26_a_recovery_retires_the_old_main_group_only_if_it_installs_the_new_group(both_kinds, vault):
    proposal = vault.recover_into("xy", 2)
    certificate = vault.run(proposal, "fg").certificate
    # In a proved vault, the entry installs the group, and the certificate alone does not.
    member, retired = vault.members["a"], [] if proposal.intent.history else [*proposal.intent.retires]
    assert record_certified_set(member.store, member.data_key, proposal.intent, certificate) == retired
    assert member.store.anchors.is_retired(VAULT, MAIN, 1) == bool(retired)
