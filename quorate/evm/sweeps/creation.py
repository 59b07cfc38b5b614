"""The start of a sweep: its order is checked and stored, and a worker does the rest."""

from collections.abc import Callable, Sequence
from dataclasses import dataclass

from django.db import transaction

from chains.addresses import evm_checksum_address
from chains.decoders.ethereum import DYNAMIC_FEE, EvmTransaction
from foundation.runtime import db_clock
from quorate.evm import accounts, addresses
from quorate.evm.accounts import Sender
from quorate.evm.provider import has_provider
from quorate.evm.transfers import fees, services
from quorate.payments.errors import NoProvider
from quorate.payments.models import RestoreFinding, Sweep, SweepSender, WatchedAddress
from quorate.restore.state import require_not_restored
from vaults.actors import Actor
from vaults.errors import ErrorCode, ServiceError, invalid
from vaults.models import Vault
from wire.signing.signed_request import SignedHttpRequest
from wire.signing.sweep_request import MAX_SENDERS, SweepRequest
from wire.signing.transfer_request import build_transfer_call

# The recorded balances belong to `quorate.deposits`, which this package may not import.
SenderFinder = Callable[[Vault, SweepRequest], Sequence[Sender]]


@dataclass(frozen=True)
class SweepPlan:
    """A checked order with its senders and its group. Both are empty if the sweep exists already."""

    vault: Vault
    order: SweepRequest
    senders: Sequence[Sender] = ()
    has_more: bool = False
    group_id: str = ""

    @property
    def exists(self) -> bool:
        return not self.group_id


def plan_sweep(vault: Vault, order: SweepRequest, actor: Actor, find_senders: SenderFinder) -> SweepPlan:
    """Check an order, outside any transaction. Raises ServiceError like `create_request`, and 2040."""
    if _find_existing(vault, order):
        return SweepPlan(vault, order)
    require_not_restored(vault.pk)
    # The exclusion lets SQLite use the partial index.
    lost = vault.tss_requests.filter(external_id=order.external_id).exclude(external_id="")
    if lost.filter(
        transfer_attempts__finding=RestoreFinding.SIGNED, transfer_attempts__transfer__sweep_id__isnull=False
    ).exists():
        message = "external_id belongs to a sweep that a restore of the database has lost. Use a new id."
        raise ServiceError(ErrorCode.DUPLICATE, message, "external_id")
    if not has_provider(order.chain_id):
        raise NoProvider(order.chain_id)
    first = {
        bytes.fromhex(each.address[2:]): each for each in accounts.list_senders(vault, addresses.FIRST_INDEX)
    }
    for field, address in (("to", order.to), ("gas_from", order.gas_from)):
        if address and address not in first:
            raise invalid(field, f"must be one of the vault's first {addresses.FIRST_INDEX} EVM addresses")
    if order.gas_from and first[order.gas_from].path[-1] == 0:
        raise invalid(
            "gas_from", "must not be the vault's first address, whose payments would wait for the gas"
        )
    senders = _find_named(vault, order, first) if order.senders else find_senders(vault, order)
    group_id = _try_request(vault, order, actor, first[order.to])
    return SweepPlan(vault, order, senders[:MAX_SENDERS], len(senders) > MAX_SENDERS, group_id)


@transaction.atomic
def create_sweep(plan: SweepPlan, actor: Actor, signed_call: SignedHttpRequest | None = None) -> Sweep:
    """Return the sweep with the order's external id, and create it if it is new. Raises ServiceError 2040."""
    vault, order = plan.vault, plan.order
    # The lock keeps two sweeps from taking the same address, which both would fund.
    addresses.lock_counter(vault)
    if existing := _find_existing(vault, order):
        return existing
    running = Sweep.objects.filter(vault=vault, chain_id=order.chain_id, look_at__isnull=False)
    busy = SweepSender.objects.filter(SweepSender.IS_PENDING, sweep__in=running).values_list("index", "sweep")
    reasons = {index: f"Sweep {other} has not emptied this address yet." for index, other in busy}
    sweep = Sweep.objects.create(
        vault=vault,
        external_id=order.external_id,
        terms_hash=order.hash_terms(str(vault.pk)),
        description=order.description,
        target_group_id=plan.group_id,
        api_key=actor.api_key,
        member=actor.member,
        signed_call=signed_call.to_json() if signed_call else None,
        chain_id=order.chain_id,
        token=order.asset.contract,
        asset=order.asset.symbol,
        decimals=order.asset.decimals,
        to=evm_checksum_address(order.to),
        min_amount=order.min_amount,
        gas_from=evm_checksum_address(order.gas_from) if order.gas_from else "",
        max_gas=order.max_gas,
        has_more=plan.has_more,
        look_at=db_clock.now(),
    )
    SweepSender.objects.bulk_create(
        SweepSender(
            sweep=sweep, index=each.path[-1], address=each.address, skip_reason=reasons.get(each.path[-1], "")
        )
        for each in plan.senders
    )
    detail = {
        "sweep_id": str(sweep.pk),
        "asset": sweep.asset,
        "to": sweep.to,
        "senders": len(plan.senders),
    }
    actor.record_change("vault.sweep_started", vault, detail)
    return sweep


def _find_existing(vault: Vault, order: SweepRequest) -> Sweep | None:
    existing = Sweep.objects.filter(vault=vault, external_id=order.external_id).first()
    if existing and existing.terms_hash != order.hash_terms(str(vault.pk)):
        message = f"external_id already belongs to sweep {existing.pk}, which has other terms."
        raise ServiceError(ErrorCode.DUPLICATE, message, "external_id")
    return existing


def _find_named(vault: Vault, order: SweepRequest, first: dict[bytes, Sender]) -> list[Sender]:
    rows = WatchedAddress.objects.filter(
        vault=vault, address__in=[f"0x{each.hex()}" for each in order.senders]
    )
    known = first | {bytes.fromhex(row.address[2:]): accounts.as_sender(row) for row in rows}
    for position, address in enumerate(order.senders):
        if address not in known:
            raise invalid(f"senders[{position}]", "is not a watched address of this vault")
    return [known[address] for address in order.senders]


def _try_request(vault: Vault, order: SweepRequest, actor: Actor, sender: Sender) -> str:
    """Create a Sign request and roll it back, so that the caller gets its errors. Return its group's id."""
    call = build_transfer_call(order.asset, order.to, 1)
    trial = EvmTransaction(DYNAMIC_FEE, 0, 1, fees.PLAIN_GAS, *call, order.chain_id)
    with transaction.atomic():
        request = services.create_sign_request(
            vault,
            [(sender, trial)],
            actor=actor,
            description=order.description,
            target_group_id=order.target_group_id,
        )
        transaction.set_rollback(True)
    return str(request.target_group_id)
