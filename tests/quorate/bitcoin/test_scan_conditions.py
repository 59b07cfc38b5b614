"""Single conditions under which an account is opened, watched and rescanned."""

from unittest.mock import Mock
from uuid import uuid4

import pytest

from quorate.bitcoin import accounts
from quorate.bitcoin.models import BitcoinAccount, BitcoinAddress, BitcoinDeposit, Coin, NetworkCursor
from quorate.bitcoin.scanning import scanner
from tests.quorate.bitcoin.conftest import BTC, NETWORK
from vaults.models import Vault

pytestmark = pytest.mark.paired


def test_two_vaults_in_one_transaction_get_only_their_own_outputs(bitcoin):
    ann, bob = (bitcoin.allocate(name).json["address"] for name in ("ann", "bob"))
    vault = Vault.objects.create(
        id=uuid4(), organisation=bitcoin.vault.organisation, name="Other", policy=bitcoin.vault.policy
    )
    other = accounts.open_account(vault.pk, NETWORK)
    BitcoinAccount.objects.filter(pk=other.pk).update(first_block=0)
    BitcoinAddress.objects.filter(external_id="bob").update(account=other)
    bitcoin.node.pay({ann: BTC, bob: 2 * BTC})
    bitcoin.mine()
    expected = [(BTC, bitcoin.vault.pk), (2 * BTC, vault.pk)]
    assert sorted(Coin.objects.values_list("amount", "account__vault")) == expected
    assert sorted(BitcoinDeposit.objects.values_list("amount", "vault")) == expected
    assert bitcoin.events("deposit").count(("confirmed", "Confirmed")) == 2


def test_a_vault_that_is_watched_on_another_network_is_watched_on_this_one_too(bitcoin):
    BitcoinAccount.objects.update(first_block=None)
    other = accounts.open_account(bitcoin.vault.pk, "btc-signet")
    BitcoinAccount.objects.filter(pk=other.pk).update(first_block=0)
    bitcoin.follow()
    assert bitcoin.account.first_block == NetworkCursor.objects.get().tip_number + 1


def test_a_rescan_that_a_reorg_has_left_above_the_newest_block_waits(bitcoin):
    number = NetworkCursor.objects.get().tip_number + 1
    BitcoinAccount.objects.update(rescan_next=number)
    bitcoin.follow()
    assert (bitcoin.account.rescan_next, bitcoin.account.rescan_error) == (number, "")


def test_a_new_account_with_addresses_that_are_not_watched_yet_gets_a_rescan(bitcoin):
    BitcoinAccount.objects.update(first_block=None, rescan_next=None, unwatched=[[1000, 1001]])
    cursor = NetworkCursor.objects.get()
    scanner._watch_new_vaults(Mock(row=cursor))
    assert bitcoin.account.rescan_next == cursor.tip_number
