"""A rescan of an EVM chain extends a statement's coverage only by what it has read."""

from dataclasses import replace
from datetime import timedelta
from unittest.mock import Mock

import pytest
from django.conf import settings
from django.utils import timezone

from foundation.runtime.leases import Lease
from quorate.deposits.models import ChainCursor, VaultScan
from quorate.evm.provider import RpcProvider
from quorate.evm.scanning import rescans, scanner
from quorate.evm.scanning.leased_chain import LeasedChain
from quorate.evm.scanning.reading.blocks import BlockContents
from quorate.evm.statement import EvmSource
from quorate.payments.models import RestoreCause, VaultRestore
from tests.quorate.deposits.rows import CHAIN, block_hash, header
from tests.tss.simulation import SYSTEM
from vaults.errors import ServiceError
from vaults.models import Vault

pytestmark = pytest.mark.embedded
START = timezone.now() - timedelta(days=30)


def day(number):
    return START + timedelta(days=number)


def daily_header(number):
    return replace(header(number), time=day(number))


class Scan:
    """A vault's scan of a chain that has a block each day, to which an address was added after block 20."""

    def __init__(self, vault, chain):
        self.vault, self.chain = vault, chain

    def start(self, first, last=None):
        rescans.start_rescan(actor=SYSTEM, vault=self.vault, chain_id=CHAIN, from_block=first, to_block=last)

    def step(self):
        return scanner.Scanner(self.chain, daily_header(30)).rescan()

    def finish(self):
        while self.step():
            pass
        return self.coverage.complete_from

    def cancel(self):
        rescans.cancel_rescan(actor=SYSTEM, vault=self.vault, chain_id=CHAIN)

    @property
    def coverage(self):
        return EvmSource(VaultScan.objects.get()).load_coverage(day(99))


@pytest.fixture
def scan(rows, monkeypatch):
    monkeypatch.setitem(settings.QUORATE, "ETHEREUM_NODES", {CHAIN: "https://ten.example"})
    monkeypatch.setattr(scanner, "read_transactions", lambda _, number: BlockContents(header(number), 0, []))
    monkeypatch.setattr(scanner, "STEP_BLOCKS", 4)
    monkeypatch.setattr(rescans, "require_address_key", Mock())
    chain = LeasedChain(Lease.claim(ChainCursor.objects.filter(chain_id=CHAIN), seconds=3600))
    chain.provider = Mock(RpcProvider, chain_id=CHAIN, block=daily_header)
    monkeypatch.setattr(RpcProvider, "block", lambda _, number: daily_header(number))
    chain.is_selective, chain.batch_size, chain.map = True, 0, map
    chain.update_cursor(final_hash=block_hash(20), head_number=20, starts_at=day(2))
    Vault.objects.update(created_at=day(2))
    VaultScan.objects.create(vault=rows.vault, chain_id=CHAIN, tokens=[""], extended_at=day(20.5))
    return Scan(rows.vault, chain)


@pytest.mark.security
def test_a_cancelled_or_moved_rescan_claims_no_block_that_it_has_not_read(scan):
    scan.start(1)
    scan.step()
    scan.cancel()
    assert (scan.step(), scan.finish()) == (False, day(20.5))
    with pytest.raises(ServiceError, match="no unfinished rescan"):
        scan.cancel()
    scan.start(1)
    scan.start(15)
    assert scan.finish() == day(14)
    for first, last, expected in ((18, None, 14), (1, 10, 14), (8, 14, 7), (1, 7, 2), (19, None, 2)):
        scan.start(first, last)
        assert scan.finish() == day(expected)


def test_a_rescan_starts_again_for_an_address_that_is_added_meanwhile(scan):
    scan.start(1)
    scan.step()
    ChainCursor.objects.update(head_number=25)
    rescans.note_extension(scan.vault.pk)
    assert VaultScan.objects.values_list("rescan_next", "rescan_last").get() == (1, 25)
    assert scan.finish() == day(2)


def test_cancelling_takes_back_what_an_older_release_has_granted_at_the_start(scan):
    VaultScan.objects.update(extended_at=None, rescan_at=day(0), rescan_next=3, rescan_last=20)
    scan.cancel()
    assert scan.coverage.complete_from >= day(30)


def lose_addresses(scan):
    VaultRestore.objects.create(
        vault=scan.vault,
        cause=RestoreCause.LOST_COMMITS,
        complete_until=day(10),
        entered_at=day(20),
        look_at=day(20),
    )
    rescans.note_extension(scan.vault.pk, is_skipped=True)


@pytest.mark.security
def test_after_a_restore_a_moved_rescan_skips_no_unread_block_since_the_backup(scan):
    lose_addresses(scan)
    scan.start(1, 5)
    scan.start(2, 3)
    scan.start(1)
    for first, last, field in ((12, None, "from_block"), (20, 20, "from_block"), (1, 19, "to_block")):
        with pytest.raises(ServiceError, match="a restore needs") as caught:
            scan.start(first, last)
        assert caught.value.field == field
    scan.start(11)
    scan.start(10)
    scan.finish()
    assert VaultScan.objects.get().lost_since is None
    scan.start(1)
    scan.start(20)


@pytest.mark.security
def test_a_rescan_that_grows_while_the_provider_is_asked_keeps_the_blocks_that_a_restore_needs(
    scan, monkeypatch
):
    def read_block(_, number):
        VaultScan.objects.update(rescan_last=20)
        return daily_header(number)

    lose_addresses(scan)
    scan.start(1, 5)
    monkeypatch.setattr(RpcProvider, "block", read_block)
    with pytest.raises(ServiceError, match="a restore needs"):
        scan.start(15)


@pytest.mark.security
def test_after_a_restore_no_rescan_is_cancelled_until_the_blocks_since_the_backup_are_read(scan):
    def is_warned():
        return any("After a restore" in each for each in scan.coverage.warnings)

    lose_addresses(scan)
    with pytest.MonkeyPatch.context() as patch:
        patch.setattr("quorate.evm.statement.addresses.read_state", lambda _: Mock(problem=""))
        scan.start(15)
        with pytest.raises(ServiceError, match="a restore needs"):
            scan.cancel()
        assert (scan.finish(), is_warned()) == (day(14), True)
        scan.start(10)
        assert (scan.finish(), is_warned()) == (day(2), False)
