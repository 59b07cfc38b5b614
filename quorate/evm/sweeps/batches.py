"""The two steps for each batch of a sweep's senders: fund them with one request, and empty them with another.

A step reads the chain, and then writes its transfers and its senders in one transaction under the sweep's
lease. A crash therefore repeats only the reading.
"""

import time
from collections.abc import Callable, Iterable, Iterator, Sequence
from contextlib import contextmanager, suppress
from dataclasses import dataclass, replace
from itertools import accumulate

from django.db import transaction
from django.utils import timezone

from foundation.runtime.leases import Lease
from quorate.evm import accounts
from quorate.evm.provider import RpcProvider
from quorate.evm.sweeps import planning
from quorate.evm.transfers import fees, services
from quorate.evm.transfers.preparation import PreparedTransfers
from quorate.payments.errors import ProviderUnavailable, RowError
from quorate.payments.models import Attempt, Sweep, SweepSender, Transfer, TransferState
from tss.requests.writes import batched_request_writes
from vaults.actors import Actor
from vaults.errors import ServiceError, wrong_state
from vaults.scopes import role_allows
from vaults.services import lock_vault_shared
from wire.intents.intent import MAX_GAS_INDEX
from wire.signing.signed_request import SignedHttpRequest

# A batch needs hundreds of requests to the provider, so one failure or a rate limit must not restart it.
RETRY_PAUSES_S = (1, 4)


@dataclass(frozen=True)
class Batch:
    """Up to 64 pending senders of a leased sweep. Both steps raise `ProviderUnavailable` and `LeaseLost`."""

    lease: Lease[Sweep]
    rows: Sequence[SweepSender]

    def fund(self) -> None:
        """Request the gas that the senders lack, as far as `max_gas` allows."""
        missing = {}
        for row in self.rows:
            row.is_gas_decided = True
            with _skip_on_error([row]):
                if wei := planning.find_missing_gas(self._prepare(row)):
                    if row.index > MAX_GAS_INDEX:
                        raise wrong_state(f"A sweep sends no gas to an index above {MAX_GAS_INDEX:,}.")
                    missing[row] = wei
        prepared = None
        with _skip_on_error(missing):
            prepared = self._prepare_top_ups(missing)
        with self._writing(), _skip_on_error(missing), transaction.atomic():
            if prepared:
                account = accounts.lock_account(prepared.vault, prepared.chain_id, prepared.sender)
                top_ups = self._request([services.reserve_nonces(account, prepared)])
                for row, top_up in zip(missing, top_ups, strict=True):
                    row.top_up = top_up

    def empty(self) -> None:
        """Request the senders' transfers. Each top-up must be mined, or have ended."""
        provider, prepared = RpcProvider(self.lease.row.chain_id), {}
        head = provider.latest_block()
        if any(row.top_up and (row.top_up.block_number or 0) > head.number for row in self.rows):
            raise ProviderUnavailable(provider.chain_id, "it does not have the block with the gas yet")
        market = fees.read_market_fees(provider, head)
        for row in self.rows:
            with _skip_on_error([row]):
                if row.top_up and row.top_up.outcome != TransferState.CONFIRMED:
                    raise wrong_state(f"The gas did not arrive. {row.top_up.state_reason}")
                prepared[row] = planning.fit_to_gas(self._prepare(row), market)
        with self._writing():
            # Accounts are locked in the order of their indexes, and before any request, to avoid a deadlock.
            locked = {
                row: accounts.lock_account(each.vault, each.chain_id, each.sender)
                for row, each in sorted(prepared.items(), key=lambda item: item[0].index)
            }
            reserved = {}
            for row, account in locked.items():
                with _skip_on_error([row]), transaction.atomic():
                    reserved[row] = services.reserve_nonces(account, prepared[row])
            with _skip_on_error(reserved), transaction.atomic():
                transfers = self._request([*reserved.values()]) if reserved else []
                for row, transfer in zip(reserved, transfers, strict=True):
                    row.transfer = transfer

    def _prepare(self, row: SweepSender) -> PreparedTransfers:
        return self._retry(lambda: planning.prepare_emptying(self.lease.row, row))

    def _retry(self, prepare: Callable[[], PreparedTransfers]) -> PreparedTransfers:
        for pause in RETRY_PAUSES_S:
            with suppress(ProviderUnavailable):
                return prepare()
            time.sleep(pause)
        return prepare()

    def _prepare_top_ups(self, missing: dict[SweepSender, int]) -> PreparedTransfers | None:
        """Return the top-ups that are possible, and remove the other senders from `missing`."""
        sweep, prepared = self.lease.row, None
        while missing and prepared is None:
            try:
                prepared = self._retry(lambda: planning.prepare_top_ups(sweep, missing))
            except RowError as error:
                row = [*missing][error.position]
                row.skip_reason = error.message
                del missing[row]
        if prepared is None:
            return None
        # The newest attempt of a top-up comes last, and has outbid the others.
        earlier = Attempt.objects.filter(transfer__in=sweep.senders.values("top_up"), cancels=False)
        left = sweep.max_gas - sum(dict(earlier.values_list("transfer", "max_cost")).values())
        costs = (fees.max_cost(each.transaction) + prepared.l1_reserve for each in prepared.rows)
        count = sum(total <= left for total in accumulate(costs))
        for row in [*missing][count:]:
            row.skip_reason = "The address lacks gas, and the sweep's maximum of gas is used up."
            del missing[row]
        return replace(prepared, rows=prepared.rows[:count]) if count else None

    @contextmanager
    def _writing(self) -> Iterator[None]:
        with transaction.atomic():
            self.lease.renew()
            lock_vault_shared(self.lease.row.vault)
            yield
            SweepSender.objects.bulk_update(
                self.rows, ["is_gas_decided", "top_up", "transfer", "skip_reason"]
            )

    def _request(self, reserved: Sequence[services.Reservation]) -> list[Transfer]:
        sweep = self.lease.row
        with batched_request_writes():
            return services.request_transfers(
                reserved,
                actor=_find_actor(sweep),
                description=sweep.description,
                target_group_id=sweep.target_group_id,
                external_id=sweep.external_id,
                signed_call=SignedHttpRequest.from_json(sweep.signed_call) if sweep.signed_call else None,
            )


def _find_actor(sweep: Sweep) -> Actor:
    """Return the sweep's requester. Raises ServiceError 2029 if the requester has lost access since."""
    key, member = sweep.api_key, sweep.member
    if member is None or (member.user.is_active and role_allows(member.role, "mpc_key_group.create")):
        if key and not key.revoked_at and (key.expires_at is None or key.expires_at > timezone.now()):
            return Actor.of_api_key(key)
        if member and not key:
            return Actor.of_member(member)
    raise wrong_state("The API key or the member that started the sweep may no longer create transfers.")


@contextmanager
def _skip_on_error(rows: Iterable[SweepSender]) -> Iterator[None]:
    """Make a refusal the reason why these senders are left out, so that it stops no other sender."""
    try:
        yield
    except ProviderUnavailable:
        raise
    except ServiceError as error:
        for row in rows:
            row.skip_reason = error.message
