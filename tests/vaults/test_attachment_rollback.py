"""Rolling back the migration that stores large address books, and upgrading again afterwards."""

from importlib import import_module

import pytest
from django.apps import apps
from django.core.management import CommandError

from tests.chains.evm_builders import BOOK, PAYEE, PAYEE_TEXT
from tests.tss.simulation import SYSTEM
from tests.wire.builders import many_recipients, policy
from vaults import services as vaults
from wire.policy.address_book import AddressBook
from wire.policy.vault_policy import VaultPolicy
from wire.signing.transfer_request import EvmCall

LARGE = AddressBook(many_recipients(101))


@pytest.mark.released
@pytest.mark.parametrize("name", ["0003_policy_attachment", "0004_response_body_once"])
def test_a_rollback_refuses_to_delete_an_address_book_that_is_in_force(db, name):
    # A rollback reverses the last operation first.
    check = import_module(f"vaults.migrations.{name}").Migration.operations[-1].reverse_code
    organisation = vaults.create_organisation(actor=SYSTEM, name="Acme")
    vault = vaults.create_vault(
        actor=SYSTEM, organisation=organisation, name="Payroll", type="Org-Controlled"
    )
    vaults.set_first_policy(actor=SYSTEM, vault=vault, changes={"book": LARGE.to_json()})
    with pytest.raises(CommandError, match=rf"in force in: Payroll \({vault.pk}\)"):
        check(apps, None)
    vaults.set_first_policy(actor=SYSTEM, vault=vault, changes={"book": BOOK.to_json()})
    check(apps, None)


@pytest.mark.released
def test_the_next_upgrade_converts_a_payment_whose_address_book_the_rollback_deleted():
    migration = import_module("quorate.rpc.migrations.0005_payments_become_transfers")
    stored = VaultPolicy.parse(policy(book=LARGE).encode())
    fields = migration._describe(EvmCall(PAYEE, 5, b""), stored, 1)
    assert (fields["recipient"], fields["amount"], fields["asset"]) == (PAYEE_TEXT, 5, "ETH")
