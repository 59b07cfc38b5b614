"""The driver through which the shared parts of the pipeline reach Bitcoin transfers."""

from chains.bitcoin.transaction import BitcoinTransaction
from quorate.bitcoin import accounts, addresses
from quorate.bitcoin.models import BitcoinAttempt, BitcoinTransfer
from quorate.bitcoin.naming import NETWORK_NAMES
from quorate.bitcoin.representation import serialize_transfer
from quorate.bitcoin.transfers import output_ids, replacement, restore, signing
from quorate.payments.drivers import Driver
from tss.notes import is_bitcoin_transfer

DRIVER = Driver[BitcoinTransfer, BitcoinAttempt](
    networks=NETWORK_NAMES,
    reader="quorate.bitcoin.reader.BitcoinReader",
    api_adapter="quorate.bitcoin.api.adapter.BitcoinAdapter",
    cobo_adapter="quorate.cobo.networks.bitcoin.BitcoinCoboAdapter",
    transfers=BitcoinTransfer.objects,
    attempts=BitcoinAttempt.objects,
    event_family="bitcoin_transfer",
    serialize=serialize_transfer,
    hash_transaction=lambda signed: BitcoinTransaction.parse(signed).txid[::-1].hex(),
    may_sign=is_bitcoin_transfer,
    lock=signing.locked_transfer,
    wake=lambda transfer: accounts.wake_network(transfer.account.network),
    prepare_replacement=replacement.prepare_replacement,
    replace=replacement.replace_transfer,
    not_included=dict.fromkeys(("outcome", "included_hash", "block_hash"), "")
    | dict.fromkeys(("block_number", "mined_at", "fee_paid")),
    stop_allocation=restore.stop_allocation,
    resume_allocation=addresses.resume_allocation,
    explain_unknown=restore.explain_unknown_spends,
    rebuild=restore.rebuild_request,
    is_given_up=restore.is_given_up,
    release=restore.release_transfers,
    match_ids=output_ids.match_ids,
)
