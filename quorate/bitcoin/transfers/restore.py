"""Bitcoin's part of the state Restored (`quorate.restore`)."""

from collections.abc import Sequence
from uuid import UUID, uuid5

from django.db.models import Q, QuerySet

from chains.bitcoin.spend import BitcoinSpend
from chains.bitcoin.transfers import RECEIVING
from quorate.bitcoin import accounts, addresses, coins
from quorate.bitcoin.models import (
    BitcoinAccount,
    BitcoinAddress,
    BitcoinAttempt,
    BitcoinTransfer,
    NetworkCursor,
)
from quorate.bitcoin.provider import BitcoinProvider, configured_networks
from quorate.bitcoin.scanning import rescans
from quorate.bitcoin.transfers import output_ids, signing
from quorate.payments import external_ids, lifecycle
from quorate.payments.allocation import stop_after_restore
from quorate.payments.attempts import usable_group_id
from quorate.payments.errors import ProviderUnavailable
from quorate.payments.models import AttemptState, RestoreCause, RestoreFinding, VaultRestore
from quorate.restore import held, rebuild, state
from tss.models import State, TssRequest
from tss.notes import is_bitcoin_transfer
from vaults.actors import Actor
from vaults.models import Curve, Vault
from wire.signing.signed_request import SignedHttpRequest


def stop_allocation(vaults: QuerySet[Vault], cause: RestoreCause) -> None:
    rows = BitcoinAccount.objects.filter(vault__in=vaults)
    stop_after_restore(rows, cause)
    for account in rows.filter(unwatched__isnull=False):
        rescans.rescan_lost_addresses(account)


def explain_unknown_spends(restore: VaultRestore) -> str:
    """Name what the vault has spent since the backup without a known transfer, once the scan can tell."""
    requests = filter(is_bitcoin_transfer, rebuild.select_reported(restore.vault))
    reported = {signing.get_spend(each).psbt.transaction.txid[::-1].hex() for each in requests}
    sentences = []
    has_key = restore.vault.root_keys.filter(curve=Curve.SECP256K1).exists()
    for network in configured_networks() if has_key else ():
        account = accounts.open_account(restore.vault_id, network)
        # A rescan of blocks from before the backup may take days, and is not waited for.
        last_known = rescans.find_last_scanned(account.network, restore.complete_until)
        current = NetworkCursor.objects.filter(pk=account.network, caught_up_at__gte=restore.entered_at)
        is_rescanning = account.rescan_next is not None and account.rescan_next >= last_known
        cursor = None if account.first_block is None or is_rescanning else current.first()
        try:
            spends = _list_spends(account, cursor, last_known) if cursor else None
        except ProviderUnavailable as outage:
            sentences.append(f"The mempool cannot be read with gettxspendingprevout. {outage.message}")
            continue
        if spends is None:
            sentences.append(f"The scan of {account.network} has not caught up.")
            continue
        signed = BitcoinAttempt.objects.filter(request__state=State.SUCCEEDED).only("transaction_hash")
        known = {each.transaction_hash for each in coins.look_up(signed, "transaction_hash", spends)}
        if unknown := spends - reported - known:
            more = f" and {len(unknown) - 1} more" if len(unknown) > 1 else ""
            sentences.append(
                f"On {account.network}, no node has reported a transfer for transaction {min(unknown)}{more}."
            )
    return " ".join(sentences)


def _list_spends(account: BitcoinAccount, cursor: NetworkCursor, after: int) -> set[str] | None:
    """Return the spends after a block and in the mempool, or None if the scan has yet to read a block."""
    provider = BitcoinProvider(account.network, "restores")
    unspent = account.coins.filter(spent_by=None).values_list("outpoint", flat=True)
    unmined = provider.find_mempool_spenders(list(unspent))
    # In this order, a transaction that is mined meanwhile cannot be missing from both sources.
    if provider.head_number() > cursor.tip_number:
        return None
    mined = account.transactions.filter(spent__gt=0, block_number__gt=after)
    return unmined | set(mined.values_list("transaction_hash", flat=True))


def is_given_up(transfer: BitcoinTransfer, attempts: list[BitcoinAttempt]) -> bool:
    """Return whether a later transfer has coins of this unsigned one, which therefore had been cancelled."""
    own = {outpoint for each in transfer.attempts.all() for outpoint in each.inputs}
    later = coins.select_open_attempts(transfer.account).filter(transfer__created_at__gt=transfer.created_at)
    return not attempts and any(own.intersection(each) for each in later.values_list("inputs", flat=True))


def release_transfers(
    transfers: Sequence[BitcoinTransfer],
    actor: Actor,
    description: str,
    signed_call: SignedHttpRequest | None = None,
) -> None:
    """Request the same transactions again for held transfers. Raises ServiceError like `create_request`."""
    for transfer in transfers:
        with signing.locked_transfer(transfer):
            if held.can_be_released(transfer):
                state.require_not_restored(transfer.vault_id)
                # The repeated creation names the fee of the first transaction, with which nodes compare it.
                request = transfer.attempts.filter(cancels=False).earliest("created_at").request
                signing.request_attempt(
                    transfer,
                    signing.get_spend(request).psbt.encode(),
                    actor=actor,
                    description=description,
                    target_group_id=usable_group_id(transfer.vault, request.target_group),
                    signed_call=signed_call,
                )


def rebuild_request(request: TssRequest) -> None:
    """Give a lost request its attempt, and its transfer if that is lost too. The vault must be locked."""
    details, spend = signing.TransferDetails.of(request), signing.get_spend(request)
    payments = spend.psbt.transaction.outputs[: details.payment_count]
    reported = BitcoinTransfer(
        id=UUID(details.id),
        organisation_id=request.organisation_id,
        vault_id=request.vault_id,
        account=accounts.open_account(request.vault_id, details.network),
        external_id=request.external_id,
        description=request.description,
        anchor=coins.list_outpoints(spend)[0],
        outputs=signing.encode_outputs(payments),
        amount=sum(each.amount for each in payments),
        max_fee=details.max_fee,
        source=details.source,
        pool=details.pool,
        output_ids=list(details.output_ids),
        kind=details.kind,
        coins_left=details.coins_left,
        created_at=request.created_at,
        # Receivers of `transfer_changed` may refuse version 0, but this transfer exists whatever they say.
        version=1,
    )
    _watch_inputs(reported.account, spend, request)
    transfer = _find_transfer(reported) or _store_transfer(reported)
    output_ids.store(transfer, details.output_ids)
    attempt = signing.add_attempt(transfer, request, state=AttemptState.LOST, finding=RestoreFinding.SIGNED)
    if transfer is reported:
        lifecycle.announce({transfer: [attempt]}, "created", state.ACTOR)


def _watch_inputs(account: BitcoinAccount, spend: BitcoinSpend, request: TssRequest) -> None:
    """Watch the lost addresses whose coins the request spends, so that the anchor's spender can be found."""
    indexes = {key.path[-1] for key in spend.keys if key and key.path[-2] == RECEIVING}
    if lost := indexes - {
        each.index for each in addresses.select_receiving(account).filter(index__in=indexes)
    }:
        with accounts.locked(account):
            BitcoinAddress.objects.bulk_create(
                addresses.derive_addresses(account, lost), ignore_conflicts=True
            )
            restores = account.vault.restores.filter(entered_at__gte=request.created_at)
            rescans.rescan_since(account, min((each.complete_until for each in restores), default=None))


def _find_transfer(reported: BitcoinTransfer) -> BitcoinTransfer | None:
    """Return the stored transfer to which a reported transaction belongs. A cancellation has no terms."""
    is_same = Q(pk__in=[reported.pk, *(_derive_spare_id(reported, pays=each) for each in (True, False))])
    if reported.external_id:
        is_same |= Q(external_id=reported.external_id)
    terms = reported.kind, reported.ordered_payments
    rows = [
        each
        for each in reported.account.transfers.filter(is_same)
        if (not reported.has_terms or (each.kind, each.ordered_payments) == terms)
        and (each.is_open or each.outcome)
    ]
    for transfer in sorted(rows, key=lambda each: each.anchor != reported.anchor):
        if transfer.anchor == reported.anchor:
            return transfer
        if reported.has_terms and rebuild.undo_repetition(transfer, reported.anchor):
            return transfer
    return None


def _store_transfer(reported: BitcoinTransfer) -> BitcoinTransfer:
    other = (
        rebuild.stop_rival(reported.vault, reported.pk, reported.external_id) if reported.has_terms else None
    )
    # If only its cancellation was signed, the transfer was not paid, and its id stays free.
    if other or not reported.has_terms:
        reported.pk, reported.external_id = _derive_spare_id(reported, pays=other is not None), ""
    sharers = external_ids.list_owners(reported.vault, reported.output_ids)
    for sharer in sharers:
        rebuild.stop_unsigned(sharer)
    if other := other or next(iter(sharers), None):
        reported.is_duplicate, reported.description = True, rebuild.describe_duplicate(other)
    reported.save(force_insert=True)
    return reported


def _derive_spare_id(reported: BitcoinTransfer, *, pays: bool) -> UUID:
    """Return the id for a rebuilt transfer that cannot have its own."""
    return uuid5(reported.pk, f"{reported.anchor} {pays}")
