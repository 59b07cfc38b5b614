"""The key that deposits, outflows, balances and their readings have in common."""

from typing import NamedTuple

from django.db.models import Q

from quorate.deposits.models import AssetAtAddress, BalanceReading


class Holding(NamedTuple):
    """One asset at one address on one chain."""

    address_id: int
    chain_id: int
    token: str

    @classmethod
    def of(cls, row: AssetAtAddress | BalanceReading) -> Holding:
        return cls(row.address_id, row.chain_id, row.token)

    def select(self) -> Q:
        return Q(**self._asdict())
