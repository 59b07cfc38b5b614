"""The driver through which the shared parts of the pipeline reach EVM transfers."""

from mpc.message_hash import hash_message
from quorate.evm.transfers import replacement, representation, wakeups
from quorate.evm.transfers.restore import nonces, rebuild, release
from quorate.evm.transfers.tracking.inclusion import NOT_INCLUDED
from quorate.payments.allocation import stop_after_restore
from quorate.payments.drivers import Driver
from quorate.payments.models import AddressCounter, Attempt, Transfer

DRIVER = Driver[Transfer, Attempt](
    networks={},
    reader="quorate.evm.reader.EvmReader",
    api_adapter="quorate.evm.api.adapter.EvmAdapter",
    cobo_adapter="quorate.cobo.networks.evm.EvmCoboAdapter",
    transfers=Transfer.objects,
    attempts=Attempt.objects,
    event_family="transfer",
    serialize=representation.serialize_transfer,
    hash_transaction=lambda signed: f"0x{hash_message('keccak256', signed).hex()}",
    may_sign=wakeups.may_sign_transfers,
    lock=replacement.locked_transfer,
    wake=lambda transfer: wakeups.wake_account(transfer.account),
    prepare_replacement=replacement.prepare_replacement,
    replace=replacement.replace_transfer,
    not_included=NOT_INCLUDED,
    stop_allocation=lambda vaults, cause: stop_after_restore(
        AddressCounter.objects.filter(vault__in=vaults), cause
    ),
    explain_unknown=nonces.explain_unknown_nonces,
    rebuild=rebuild.rebuild_request,
    is_given_up=rebuild.is_given_up,
    release=release.release_transfers,
)
