"""A vault with many customers. Each has three deposits, and every second customer's address was swept."""

from django.db import connection

from quorate.deposits.models import AddressBalance, DayTotals, VaultScan
from quorate.evm import balance_cache
from quorate.evm.scanning.upkeep import sum_days
from quorate.search.index import index_next_requests
from tests.foundation.db.query_plans import analyse, copy_row
from tests.quorate.deposits.recorded import allocate, deposit

# Customer n has this id in every table with a counter, and is n times 20 minutes older than 2020.
_ID, _TIME = "1000000 + n", "timestamptz '2020-01-01 00:00Z' - n * interval '20 minutes'"
# The digits are decimal, so that an address is the same with its checksum.
_ADDRESS = "'0x1' || lpad(n::text, 39, '0')"
_REQUEST, _TRANSFER = "lpad(n::text, 32, '0')", "md5('sweep' || n)::uuid"


class LargeVault:
    """The copies of one real deposit and one real sweep. The first ten copies of the sweep are in flight."""

    def __init__(self, pipeline):
        vault = pipeline.coordinator.vault
        address = allocate(vault, "original")
        self._deposit, self._sweep = deposit(address), pipeline.create(**{"from": address})
        self._balance, self._customers = AddressBalance.objects.get(), 0
        balance_cache.schedule_refresh(str(vault.pk))
        balance_cache.JOB.run_next(1)
        index_next_requests()

    def grow_to(self, customers):
        numbers, self._customers = range(self._customers + 1, customers + 1), customers
        connection.cursor().execute("SET LOCAL statement_timeout = 0")
        self._add_deposits(numbers)
        self._add_sweeps(numbers[::2])
        analyse()
        # The worker keeps these sums up to date, which copied rows have bypassed.
        DayTotals.objects.all().delete()
        for scan in VaultScan.objects.all():
            while sum_days(scan, 10**9):
                pass
        while index_next_requests():
            pass

    def _add_deposits(self, numbers):
        names = {"external_id": "'customer-' || n", "label": "'Customer ' || n", "address": _ADDRESS}
        copy_row(
            "payments_watchedaddress",
            self._deposit.address_id,
            numbers,
            id=_ID,
            index=_ID,
            created_at=_TIME,
            **names,
        )
        copy_row(
            "deposits_addressbalance",
            self._balance.pk,
            numbers,
            address_id=_ID,
            balance="mod(n + 1, 2) * n",
            unexplained="(n = 50)::int",
        )
        # A third of the deposits have 25 USDC, and a third have one of ten amounts. The others all differ.
        for position, amount in enumerate(("25000000", "(1 + mod(n, 10)) * 100000000", "n * 10000 + 1")):
            copy_row(
                "deposits_deposit",
                self._deposit.pk,
                numbers,
                id=f"md5('{position}-' || n)::uuid",
                address_id=_ID,
                amount=amount,
                transaction_hash=f"'0x{position}' || lpad(n::text, 63, '0')",
                **dict.fromkeys(("mined_at", "created_at", "updated_at"), _TIME),
            )

    def _add_sweeps(self, numbers):
        attempt = self._sweep.attempts.get()
        copy_row(
            "payments_account",
            self._sweep.account_id,
            numbers,
            id=_ID,
            address=_ADDRESS,
            path=f"jsonb_build_array(44, 60, 0, 0, {_ID})",
        )
        copy_row(
            "tss_tssrequest",
            attempt.request_id,
            numbers,
            id=_REQUEST,
            digest="lpad(n::text, 64, '0')",
            state="'Succeeded'",
            external_id="''",
            created_at=_TIME,
        )
        copy_row(
            "payments_transfer",
            self._sweep.pk,
            numbers,
            id=_TRANSFER,
            account_id=_ID,
            external_id="'sweep-' || n",
            created_at=_TIME,
            state="CASE WHEN n < 20 THEN 'Broadcast' ELSE 'Confirmed' END",
            outcome="CASE WHEN n < 20 THEN '' ELSE 'Confirmed' END",
        )
        copy_row("payments_attempt", attempt.pk, numbers, transfer_id=_TRANSFER, request_id=_REQUEST)
