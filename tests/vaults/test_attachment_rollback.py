"""Rolling back the migration that stores large address books, and upgrading again afterwards."""

from importlib import import_module

import pytest

from tests.chains.evm_builders import PAYEE, PAYEE_TEXT
from tests.wire.builders import many_recipients, policy
from wire.policy.address_book import AddressBook
from wire.policy.vault_policy import VaultPolicy
from wire.signing.transfer_request import EvmCall

LARGE = AddressBook(many_recipients(101))


@pytest.mark.released
def test_the_next_upgrade_converts_a_payment_whose_address_book_the_rollback_deleted():
    migration = import_module("quorate.rpc.migrations.0005_payments_become_transfers")
    stored = VaultPolicy.parse(policy(book=LARGE).encode())
    fields = migration._describe(EvmCall(PAYEE, 5, b""), stored, 1)
    assert (fields["recipient"], fields["amount"], fields["asset"]) == (PAYEE_TEXT, 5, "ETH")
