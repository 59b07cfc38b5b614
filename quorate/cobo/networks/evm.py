"""Cobo's view of EVM chains. A wallet's address is a `WalletAddress`, and works on every chain."""

from collections import Counter
from collections.abc import Iterator, Sequence
from typing import Any
from uuid import UUID

from django.db import transaction
from django.db.models import Q, QuerySet, prefetch_related_objects
from django.db.models.functions import Lower

from chains.decoders.ethereum import DYNAMIC_FEE, EvmTransaction
from chains.evm_networks import NETWORKS, evm_chain
from mpc.xpub import path_text
from quorate.cobo import wallets
from quorate.cobo.models import Entry, Wallet, WalletAddress
from quorate.cobo.networks.adapter import CoboAdapter
from quorate.cobo.representation import WALLET_KIND, describe_output, describe_receipt, start_entry
from quorate.cobo.responses import CoboAddress, CoboChain, CoboTokenBalance
from quorate.deposits.models import AddressBalance, ChainCursor, Deposit, DepositState
from quorate.deposits.representation import find_transfer, serialize_deposits
from quorate.evm import addresses
from quorate.evm.accounts import Sender, as_sender
from quorate.evm.scanning.selectors import IS_HELD, followed_chains
from quorate.evm.transfers import queue
from quorate.evm.transfers.representation import find_delay
from quorate.networks.reader import Rows
from quorate.payments.models import Attempt, Transfer, WatchedAddress
from vaults import policies
from vaults.actors import Actor
from vaults.errors import as_api_errors, invalid, missing, wrong_state
from vaults.models import Vault
from wire.codec.fields import WireError
from wire.policy.address_book import NamedToken
from wire.signing.cobo_ids import chain_name, find_chain, token_name
from wire.signing.cobo_request import EIP_1559, LEGACY_FEE
from wire.signing.transfer_request import COIN_DECIMALS, format_amount, list_assets, parse_address


class EvmCoboAdapter(CoboAdapter):
    transfer_column, deposit_column = joined = "transfer", "deposit"
    prefetched = ("deposit__address", "transfer__account")

    def check_chain(self, chain: str, field: str) -> None:
        with as_api_errors():
            find_chain(chain, field)

    def list_chains(self) -> Iterator[CoboChain]:
        for chain_id in followed_chains():
            name, network = chain_name(chain_id), NETWORKS.get(evm_chain(chain_id))
            symbol = network.name if network else name
            yield CoboChain(
                chain_id=name, symbol=symbol, caip2_chain_id=f"eip155:{chain_id}", require_memo=False
            )

    def list_tokens(self, vaults: QuerySet[Vault]) -> Iterator[tuple[str, str, NamedToken]]:
        for vault in vaults.filter(type=wallets.SUBTYPE):
            yield from ((name, chain_name(chain_id), asset) for name, chain_id, asset in _list_assets(vault))

    def is_valid_address(self, chain: str, address: str) -> bool:
        self.check_chain(chain, "chain_id")
        try:
            return any(parse_address(address, "address"))
        except WireError:
            return False

    def select_addresses(self, wallet: Wallet, chains: list[str] | None, addresses: list[str] | None) -> Rows:
        rows = wallet.addresses.select_related("watched")
        if chains is not None:
            rows = rows.filter(chain_id__in=[find_chain(each) for each in chains])
        if addresses is not None:
            with as_api_errors():
                wanted = [f"0x{parse_address(each, 'addresses').hex()}" for each in addresses]
            rows = rows.filter(watched__address__in=wanted)
        return rows

    def serialize_address(self, row: WalletAddress) -> CoboAddress:
        sender = as_sender(row.watched)
        return {
            "address": sender.address,
            "chain_id": chain_name(row.chain_id),
            "path": path_text(sender.path),
        }

    @transaction.atomic
    def create_address(self, actor: Actor, wallet: Wallet, chain: str, encoding: str) -> CoboAddress:
        chain_id = get_chain(chain)
        if encoding == wallets.P2WPKH:
            raise invalid("encoding", f"{encoding} is not supported on {chain}; use ENCODING_DEFAULT")
        watched = addresses.allocate_address(
            actor=actor, vault=wallet.vault, external_id=wallets.new_address_id(), label=wallet.name
        )
        return self.serialize_address(
            WalletAddress.objects.create(wallet=wallet, watched=watched, chain_id=chain_id)
        )

    @transaction.atomic
    def adopt_addresses(self, actor: Actor, wallet: Wallet, chain: str, first: int, last: int) -> None:
        chain_id = get_chain(chain)
        addresses.lock_counter(wallet.vault)
        watched = WatchedAddress.objects.filter(vault=wallet.vault, index__range=(first, last)).order_by(
            "index"
        )
        wallets.require_all(watched, first, last)
        if taken := WalletAddress.objects.filter(watched__in=watched).exclude(wallet=wallet).first():
            raise wrong_state(f"The address {taken} already belongs to wallet {taken.wallet_id}.")
        rows = (WalletAddress(wallet=wallet, watched=each, chain_id=chain_id) for each in watched)
        WalletAddress.objects.bulk_create(rows, batch_size=500, ignore_conflicts=True)
        wallets.record_wallet_event(actor, wallet, "vault.cobo_addresses_adopted", first=first, last=last)

    def load_balances(
        self, wallet: Wallet, address: str, named: list[str]
    ) -> dict[str, CoboTokenBalance] | None:
        rows = _select_address(address).filter(wallet=wallet) if address else wallet.addresses.all()
        return None if address and not rows else _load_balances(wallet.vault, rows)

    def link_transfers(self, transfers: Sequence[Transfer]) -> Iterator[Entry]:
        senders = {each.pk: each.account.address.lower() for each in transfers}
        rows = WalletAddress.objects.filter(
            watched__address__in=set(senders.values()), watched__vault=transfers[0].vault_id
        )
        owners = dict(rows.values_list("watched__address", "wallet"))
        ids = [key for key, address in senders.items() if address in owners]
        fresh = Transfer.objects.select_related("account").prefetch_related("attempts").in_bulk(ids)
        entries = Entry.objects.in_bulk(ids)
        new = [fresh[key] for key in ids if key not in entries]
        prefetch_related_objects(new, "attempts__request")
        for key in ids:
            entry = entries.get(key) or _describe_native(fresh[key], owners[senders[key]])
            entry.transfer = fresh[key]
            yield entry

    def describe_fee(
        self, transfer: Transfer, attempt: Attempt, *, is_mined: bool
    ) -> tuple[dict[str, str], dict[str, Any]]:
        fee = {"fee_type": fee_type(attempt.transaction), **describe_prices(attempt.transaction)}
        if is_mined and transfer.fee_paid is not None:
            fee["fee_used"] = format_amount(transfer.fee_paid, COIN_DECIMALS)
        if is_mined and transfer.gas_used:
            fee["gas_used"] = str(transfer.gas_used)
        return fee, {"raw_tx_info": {"used_nonce": transfer.nonce}}

    def explain_wait(self, transfer: Transfer) -> tuple[list[str], object]:
        delay = find_delay(transfer)
        reasons = [f"The transaction waits for nonce {delay['nonce']}. {delay['reason']}"] if delay else []
        return [*reasons, transfer.account.provider_error], delay

    def describe_deposits(self, ids: Sequence[UUID]) -> Iterator[tuple[Deposit, dict[str, Any]]]:
        deposits = self.reader.select_deposits().filter(pk__in=ids)
        rows = WalletAddress.objects.filter(watched__in=deposits.values("address"))
        owners = dict(rows.values_list("watched", "wallet"))
        for deposit in deposits.filter(address__in=owners).order_by("block_number"):
            yield deposit, _describe_deposit(deposit, owners[deposit.address_id])

    def explain_not_creditable(self, deposits: Sequence[Deposit]) -> list[str | None]:
        return [each["not_creditable_reason"] for each in serialize_deposits(deposits)]

    def select_deposits(self, wallet: Wallet, chain: str) -> Rows:
        return Deposit.objects.filter(address__in=wallet.addresses.values("watched"))

    def lock_scan(self, deposit: Deposit) -> Q:
        ChainCursor.objects.select_for_update().filter(pk=deposit.chain_id).first()
        return Q(chain_id=deposit.chain_id)


def get_sender(wallet: Wallet, address: bytes) -> Sender:
    if not address:
        raise missing("source.address")
    if row := _select_address(f"0x{address.hex()}").filter(wallet=wallet).first():
        return as_sender(row.watched)
    raise invalid("source.address", f"is not an address of wallet {wallet.pk}")


def get_chain(name: str, field: str = "chain_id") -> int:
    """Return the number of a chain that the coordinator scans. Raises ServiceError 2006."""
    with as_api_errors():
        chain_id = find_chain(name, field)
    if chain_id not in followed_chains():
        raise invalid(field, f"{name} is not enabled, because the coordinator does not scan chain {chain_id}")
    return chain_id


def fee_type(unsigned: EvmTransaction) -> str:
    return EIP_1559 if unsigned.type >= DYNAMIC_FEE else LEGACY_FEE


def describe_prices(unsigned: EvmTransaction) -> dict[str, str]:
    gas, price = {"gas_limit": str(unsigned.gas)}, str(unsigned.gas_price)
    if unsigned.type < DYNAMIC_FEE:
        return gas | {"gas_price": price}
    return gas | {"max_fee_per_gas": price, "max_priority_fee_per_gas": str(unsigned.tip)}


def _select_address(address: str) -> QuerySet[WalletAddress]:
    return WalletAddress.objects.filter(watched__address=address.lower()).select_related("watched")


def _list_assets(vault: Vault) -> Iterator[tuple[str, int, NamedToken]]:
    """Yield the token id, the chain and the asset of everything that the vault's wallets can hold."""
    book = policies.current_policy(vault).book
    for chain_id in followed_chains():
        for asset in list_assets(book, chain_id):
            yield token_name(chain_id, asset.contract, asset.symbol), chain_id, asset


def _load_balances(vault: Vault, addresses: QuerySet[WalletAddress]) -> dict[str, CoboTokenBalance]:
    watched = addresses.values("watched")
    totals = _add_up(AddressBalance.objects.filter(address__in=watched).exclude(balance=0), "balance")
    deposits = Deposit.objects.filter(address__in=watched, state=DepositState.MINED)
    unconfirmed, held = _add_up(deposits, "amount"), _add_up(deposits.filter(IS_HELD), "amount")
    accounts = vault.evm_accounts.alias(key=Lower("address"))
    queued = queue.load_unmined_funds(accounts.filter(key__in=addresses.values("watched__address")))
    balances: dict[str, CoboTokenBalance] = {}
    for name, chain_id, asset in _list_assets(vault):
        key, locked = (chain_id, asset.contract), queued[chain_id][asset.contract]
        amounts = {"total": totals[key], "pending": locked, "locked": locked, "frozen": held[key]}
        amounts["available"] = max(0, totals[key] - locked - unconfirmed[key])
        shown = {part: format_amount(amount, asset.decimals) for part, amount in amounts.items()}
        balances[name] = {"token_id": name, "balance": shown}
    return balances


def _add_up(rows: QuerySet[Any], column: str) -> Counter[tuple[int, str]]:
    """Return the sums by chain and token. The database cannot add the amounts, because they are text."""
    sums = Counter[tuple[int, str]]()
    for chain_id, token, amount in rows.values_list("chain_id", "token", column):
        sums[chain_id, token] += max(0, amount)
    return sums


def _describe_native(transfer: Transfer, wallet_id: UUID) -> Entry:
    """Return the new entry of a transfer that the native API, JSON-RPC, a sweep or a person has made."""
    chain_id, amount = transfer.account.chain_id, format_amount(transfer.amount, transfer.decimals)
    is_call, to = transfer.data and not transfer.token, transfer.recipient or f"0x{0:040}"
    call = {
        "destination_type": "EVM_Contract",
        "address": to,
        "value": amount,
        "calldata": f"0x{transfer.data}",
    }
    entry = start_entry(transfer, wallet_id, transfer.account.address)
    entry.type = "ContractCall" if is_call else "Withdrawal"
    entry.chain_id, entry.token_id = (
        chain_name(chain_id),
        token_name(chain_id, transfer.token, transfer.asset),
    )
    entry.details["destination"] = call if is_call else describe_output(to, amount)
    entry.details["cobo_category"] = _categorize(transfer)
    return entry


def _categorize(transfer: Transfer | None) -> list[str]:
    if transfer and transfer.gas_for is not None:
        return ["AutoFueling"]
    return ["AutoSweep"] if transfer and transfer.sweep_id else []


def _describe_deposit(deposit: Deposit, wallet_id: UUID) -> dict[str, Any]:
    amount = format_amount(deposit.amount, deposit.decimals)
    details = describe_receipt(wallet_id, deposit.address.checksummed, amount, deposit.sender)
    if deposit.internal:
        sender = _select_address(deposit.sender).filter(watched__vault=deposit.vault_id).first()
        details["source"] |= WALLET_KIND | ({"wallet_id": str(sender.wallet_id)} if sender else {})
    return {
        "wallet_id": wallet_id,
        "chain_id": chain_name(deposit.chain_id),
        "token_id": token_name(deposit.chain_id, deposit.token, deposit.asset),
        "details": details | {"cobo_category": _categorize(find_transfer(deposit))},
    }
