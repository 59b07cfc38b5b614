"""The rows of one watched address, for tests that call a decision directly and need no key and no chain."""

import uuid
from dataclasses import replace

from django.utils import timezone

from foundation.events.models import OutboxEvent
from quorate.deposits.models import AddressBalance, Adjustment, BalanceReading, ChainCursor, Deposit, Outflow
from quorate.evm.provider import Block
from quorate.evm.scanning.holding import Holding
from quorate.evm.transfers.queue import COIN
from quorate.payments.models import RestoreCause, WatchedAddress
from quorate.restore import state
from vaults.models import Organisation, Vault
from vaults.policies import initial_policy

CHAIN, OTHER_CHAIN = 10, 1
ORPHANED = f"0x{'ff' * 32}"


def block_hash(number):
    return f"0x{number:064x}"


def header(number):
    return Block(number, block_hash(number), timezone.now(), None, None, block_hash(number - 1))


def stored(row, *names):
    """Return one column of a row, or a tuple of several, as the database has them now."""
    return type(row).objects.values_list(*names, flat=len(names) == 1).get(pk=row.pk)


def outcomes(*deposits):
    """Return why each deposit is held, or else its state."""
    return [reason or state for reason, state in (stored(each, "hold_reason", "state") for each in deposits)]


def events():
    types = OutboxEvent.objects.order_by("sequence").values_list("type", flat=True)
    return [each.rpartition(".")[2] for each in types]


class Rows:
    """A factory of rows in the asset `token`. The blocks up to 20 are final. `new_` methods do not save."""

    def __init__(self):
        self.token, self.organisation = COIN, Organisation.objects.create(name="Exchange")
        vault_id, now = uuid.uuid4(), timezone.now()
        # Without the option, tests can roll this vault back to 0.5.0.
        policy = replace(initial_policy(str(vault_id)), erase_after_backup=False).encode().decode()
        self.vault = Vault.objects.create(id=vault_id, organisation=self.organisation, policy=policy)
        self.address = WatchedAddress.objects.create(vault=self.vault, index=100, address=f"0x{'11' * 20}")
        ChainCursor.objects.bulk_create(
            ChainCursor(chain_id=chain_id, final_number=final, look_at=now, starts_at=now)
            for chain_id, final in ((OTHER_CHAIN, 1000), (CHAIN, 20))
        )

    @property
    def holding(self):
        return Holding(self.address.pk, CHAIN, self.token)

    def new_deposit(self, number, amount=100, **columns):
        usual = self._in_block(number) | {"id": uuid.uuid4(), "decimals": 18, "mined_at": timezone.now()}
        owner = {"organisation": self.organisation, "vault": self.vault, "internal": False}
        return Deposit(amount=amount, position=0, **owner | usual | columns)

    def deposit(self, number, amount=100, **columns):
        usual = {"state": "Mined", "is_final": True, "sightings": 1}
        return _save(self.new_deposit(number, amount, **usual | columns))

    def new_reading(self, number, balance, **columns):
        return BalanceReading(balance=balance, **self._in_block(number) | columns)

    def reading(self, number, balance, **columns):
        return _save(self.new_reading(number, balance, **{"is_final": True} | columns))

    def new_outflow(self, number, amount, **columns):
        usual = self._in_block(number) | {"signed_amount": amount, "traced_amount": 0}
        return Outflow(amount=amount, decimals=18, **usual | columns)

    def outflow(self, number, amount, **columns):
        return _save(self.new_outflow(number, amount, **columns))

    def adjustment(self, number, amount):
        return Adjustment.objects.create(
            **self.holding._asdict(), vault=self.vault, decimals=18, amount=amount, block_number=number
        )

    def balance(self, **columns):
        return _save(AddressBalance(**self.holding._asdict(), vault=self.vault, decimals=18, **columns))

    def enter_restored_state(self):
        state.enter_all(state.ACTOR, RestoreCause.LOST_COMMITS)

    def _in_block(self, number):
        asset = {"address": self.address, "chain_id": CHAIN, "token": self.token}
        return asset | {"block_number": number, "block_hash": block_hash(number)}


def _save(row):
    row.save(force_insert=True)
    return row
