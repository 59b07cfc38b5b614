"""Cobo's view of Bitcoin's networks. A wallet's addresses and coins have its id as their `pool`."""

from collections.abc import Iterator, Sequence
from typing import Any
from uuid import UUID

from django.db import transaction
from django.db.models import Exists, OuterRef, Q, QuerySet

from chains.address_validation import bitcoin_script
from chains.bitcoin import transfers
from mpc.xpub import path_text
from quorate.bitcoin import accounts
from quorate.bitcoin.accounts import get_account
from quorate.bitcoin.addresses import allocate_address, select_receiving
from quorate.bitcoin.blocks import CONSENSUS
from quorate.bitcoin.coins import load_balance
from quorate.bitcoin.models import (
    BitcoinAddress,
    BitcoinAttempt,
    BitcoinDeposit,
    BitcoinTransfer,
    Coin,
    NetworkCursor,
)
from quorate.bitcoin.naming import NETWORK_NAMES, format_script, get_coin, list_scripts
from quorate.bitcoin.provider import configured_networks
from quorate.bitcoin.representation import format_btc, format_rate, serialize_transfer
from quorate.cobo import wallets
from quorate.cobo.models import Entry, Wallet
from quorate.cobo.networks.adapter import CoboAdapter
from quorate.cobo.representation import WALLET_KIND, describe_outputs, describe_receipt, start_entry
from quorate.cobo.responses import CoboAddress, CoboChain, CoboTokenBalance
from quorate.networks.reader import Rows
from vaults.actors import Actor
from vaults.errors import invalid, wrong_state
from vaults.models import Vault
from wire.policy.address_book import NamedToken
from wire.signing.cobo_ids import BITCOIN_NAMES

BITCOIN_NETWORKS = {name: network for network, name in BITCOIN_NAMES.items()}


class BitcoinCoboAdapter(CoboAdapter):
    chains, may_reopen = BITCOIN_NETWORKS, True
    transfer_column, deposit_column = "bitcoin_transfer", "bitcoin_deposit"
    prefetched = (deposit_column,)

    def check_chain(self, chain: str, field: str) -> None:
        get_network(chain, field)

    def list_chains(self) -> Iterator[CoboChain]:
        for each in configured_networks():
            name, caip2 = BITCOIN_NAMES[each], f"bip122:{CONSENSUS[each].genesis[:32]}"
            yield CoboChain(
                chain_id=name, symbol=NETWORK_NAMES[each], caip2_chain_id=caip2, require_memo=False
            )

    def list_tokens(self, vaults: QuerySet[Vault]) -> list[tuple[str, str, NamedToken]]:
        return [(BITCOIN_NAMES[each], BITCOIN_NAMES[each], get_coin(each)) for each in configured_networks()]

    def claims_address(self, address: str) -> bool:
        return bool(list_scripts(address))

    def is_valid_address(self, chain: str, address: str) -> bool:
        return bool(bitcoin_script(address, transfers.NETWORKS[BITCOIN_NETWORKS[chain]]))

    def select_addresses(self, wallet: Wallet, chains: list[str] | None, addresses: list[str] | None) -> Rows:
        rows = wallet.bitcoin_addresses
        if chains is not None:
            rows = rows.filter(account__network__in=[BITCOIN_NETWORKS[each] for each in chains])
        if addresses is not None:
            rows = rows.filter(script__in=set[str]().union(*map(list_scripts, addresses)))
        return rows

    def serialize_address(self, row: BitcoinAddress) -> CoboAddress:
        name, path = BITCOIN_NAMES[row.account.network], path_text(row.path)
        return {"address": row.address, "chain_id": name, "path": path, "encoding": wallets.P2WPKH}

    def create_address(self, actor: Actor, wallet: Wallet, chain: str, encoding: str) -> CoboAddress:
        names = {"external_id": wallets.new_address_id(), "label": wallet.name, "pool": str(wallet.pk)}
        row = allocate_address(actor=actor, vault=wallet.vault, network=get_network(chain), **names)
        return self.serialize_address(row)

    @transaction.atomic
    def adopt_addresses(self, actor: Actor, wallet: Wallet, chain: str, first: int, last: int) -> None:
        """Add existing addresses to the wallet, with their coins and change. Raises ServiceError 2029."""
        network = get_network(chain)
        # The network's worker takes this lock for each block.
        NetworkCursor.objects.select_for_update().filter(pk=network).first()
        with accounts.locked(account := accounts.get_account(wallet.vault, network)):
            rows, pool = select_receiving(account).filter(index__range=(first, last)), str(wallet.pk)
            wallets.require_all(rows, first, last)
            if taken := rows.exclude(pool__in=("", pool)).first():
                raise wrong_state(f"The address {taken} already belongs to wallet {taken.pool}.")
            rows.update(pool=pool)
            coins = account.coins.filter(address__in=rows)
            is_mixed = Exists(account.coins.filter(spent_by=OuterRef("parent")).exclude(pool=pool))
            while spenders := set(coins.values_list("spent_by", flat=True)):
                coins.update(pool=pool)
                coins = account.coins.filter(~is_mixed, parent__in=spenders, is_change=True, pool="")
            wallets.record_wallet_event(actor, wallet, "vault.cobo_addresses_adopted", first=first, last=last)

    def load_balances(
        self, wallet: Wallet, address: str, named: list[str]
    ) -> dict[str, CoboTokenBalance] | None:
        rows, script, balances = wallet.bitcoin_addresses, "".join(list_scripts(address)), {}
        if address and not (rows := rows.filter(script=script)):
            return None
        for network in configured_networks():
            name, is_used = BITCOIN_NAMES[network], rows.filter(account__network=network).exists()
            if (name in named and (is_used or not address)) if named else is_used:
                balances[name] = _load_balance(wallet, network, script)
        return balances

    def link_transfers(self, transfers: Sequence[BitcoinTransfer]) -> Iterator[Entry]:
        return filter(None, map(self._link_transfer, transfers))

    def _link_transfer(self, transfer: BitcoinTransfer) -> Entry | None:
        """Return the entry. A native transfer is listed in the wallet of its coins, if there is one."""
        if (entry := Entry.objects.filter(pk=transfer.pk).first()) is None:
            anchor = transfer.account.coins.filter(outpoint=transfer.anchor)
            pool = transfer.pool or anchor.values_list("pool", flat=True).first()
            # A restore may have lost the wallet, or the payments of a cancelled transfer.
            if not (pool and transfer.outputs and Wallet.objects.filter(pk=pool).exists()):
                return None
            network = transfer.account.network
            entry = start_entry(transfer, UUID(pool), format_script(network, bytes.fromhex(transfer.source)))
            entry.chain_id = entry.token_id = BITCOIN_NAMES[network]
        # The amount of a transfer of everything changes if a speed-up is mined.
        if transfer.kind or "destination" not in entry.details:
            entry.details["destination"] = describe_outputs(serialize_transfer(transfer)["outputs"])
        entry.bitcoin_transfer = BitcoinTransfer.objects.prefetch_related("attempts").get(pk=transfer.pk)
        return entry

    def describe_fee(
        self, transfer: BitcoinTransfer, attempt: BitcoinAttempt, *, is_mined: bool
    ) -> tuple[dict[str, str], dict[str, Any]]:
        rate, offered = format_rate(attempt.fee_rate), format_btc(attempt.fee)
        fee = {"fee_type": "UTXO", "fee_rate": rate, "estimated_fee_used": offered}
        if is_mined and transfer.fee_paid is not None:
            fee["fee_used"] = format_btc(transfer.fee_paid)
        return fee, {}

    def describe_deposits(self, ids: Sequence[UUID]) -> Iterator[tuple[BitcoinDeposit, dict[str, Any]]]:
        deposits = BitcoinDeposit.objects.filter(pk__in=ids).exclude(address__pool="")
        for deposit in deposits.select_related("address__account").order_by("block_number", "position"):
            wallet_id, name = UUID(deposit.address.pool), BITCOIN_NAMES[deposit.network]
            details = _describe_deposit(deposit, wallet_id)
            yield deposit, {"wallet_id": wallet_id, "chain_id": name, "token_id": name, "details": details}

    def explain_not_creditable(self, deposits: Sequence[BitcoinDeposit]) -> list[str]:
        return [each.not_creditable_reason for each in deposits]

    def select_deposits(self, wallet: Wallet, chain: str) -> Rows:
        return BitcoinDeposit.objects.filter(address__pool=str(wallet.pk), network=BITCOIN_NETWORKS[chain])

    def lock_scan(self, deposit: BitcoinDeposit) -> Q:
        NetworkCursor.objects.select_for_update().filter(pk=deposit.network).first()
        return Q(network=deposit.network)


def get_network(name: str, field: str = "chain_id") -> str:
    """Return the network with this id. Raises ServiceError 2006 if it is not connected."""
    if (network := BITCOIN_NETWORKS[name]) not in configured_networks():
        raise invalid(field, f"{name} is not enabled, because BITCOIN_NODES has no provider for {network}")
    return network


def _load_balance(wallet: Wallet, network: str, script: str) -> CoboTokenBalance:
    """Return the balance of the wallet, or of one of its addresses. Raises `ProviderUnavailable`."""
    held = load_balance(get_account(wallet.vault, network), str(wallet.pk), script)
    locked = held.reserved - held.frozen
    amounts = {"total": held.total, "pending": locked, "locked": locked, "frozen": held.frozen}
    shown = {part: format_btc(amount) for part, amount in amounts.items()}
    return {"token_id": BITCOIN_NAMES[network], "balance": shown | {"available": format_btc(held.available)}}


def _describe_deposit(deposit: BitcoinDeposit, wallet_id: UUID) -> dict[str, Any]:
    details = describe_receipt(wallet_id, deposit.address.address, format_btc(deposit.amount))
    details["destination"]["tx_info"] = {"vout_n": deposit.position}
    if deposit.internal:
        pools = set(Coin.objects.filter(spent_by__coins=deposit.pk).values_list("pool", flat=True))
        sender = pools.pop() if len(pools) == 1 else ""
        details["source"] |= WALLET_KIND | ({"wallet_id": sender} if sender else {})
    return details
