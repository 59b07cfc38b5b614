"""Fee estimates, with the prices that a transaction of each `fee_level` would get."""

import secrets
from dataclasses import dataclass, replace
from typing import Annotated

from chains.bitcoin.script import p2wpkh
from chains.bitcoin.transfers import DUST
from chains.decoders.ethereum import DYNAMIC_FEE, LEGACY
from quorate.bitcoin.models import BitcoinTransfer
from quorate.bitcoin.naming import format_script
from quorate.bitcoin.representation import format_btc, format_rate
from quorate.bitcoin.transfers import replacement
from quorate.cobo import orders, selectors
from quorate.cobo.drafts import order_bitcoin, order_transfer
from quorate.cobo.models import Wallet
from quorate.cobo.networks.bitcoin import BITCOIN_NETWORKS
from quorate.cobo.networks.evm import describe_prices, fee_type
from quorate.cobo.responses import CoboFeeEstimate
from quorate.evm.sweeps.sweep_senders import select_holdings
from quorate.evm.transfers import fees
from quorate.evm.transfers.preparation import prepare_transfers
from quorate.evm.transfers.replacement import prepare_replacement
from quorate.payments.attempts import find_newest
from quorate.payments.models import Transfer
from vaults import policies
from vaults.errors import invalid, wrong_state
from vaults.limits import VaultIds
from vaults.models import Organisation
from wire.codec.record import Id, text
from wire.signing import cobo_ids
from wire.signing import cobo_request as bodies
from wire.signing.cobo_bitcoin import CoboBitcoinTransfer, UtxoDestination, UtxoOutput, UtxoSource
from wire.signing.fee_bump import DEFAULT_RISE, fee_increase, raise_fees
from wire.signing.transfer_request import format_amount

_TYPES = {bodies.EIP_1559: DYNAMIC_FEE, bodies.LEGACY_FEE: LEGACY}


@dataclass(frozen=True, kw_only=True)
class _Estimate(bodies.CoboRecord):
    request_id: Annotated[str, text(empty=True)] = ""
    source: bodies.Source
    fee_type: Annotated[str, bodies.only(*_TYPES)] = ""
    replaced_transaction_id: Id = ""


@dataclass(frozen=True, kw_only=True)
class CoboTransferEstimate(_Estimate):
    request_type: Annotated[str, bodies.only("Transfer")]
    token_id: Id
    destination: bodies.AddressDestination | None = None

    def complete(self, wallet: Wallet) -> bodies.CoboTransfer:
        """Return a transfer, by default of one base unit from the richest address to an unused one."""
        chain_id, asset = cobo_ids.find_token(policies.current_policy(wallet.vault).book, self.token_id)
        source = self.source
        if not source.address:
            rows = select_holdings(wallet.vault, chain_id, asset.contract)
            if not (richest := rows.filter(address__in=wallet.addresses.values("watched")).first()):
                raise wrong_state(f"insufficient funds: the wallet has no {self.token_id}.")
            source = replace(source, address=bytes.fromhex(richest.address.address[2:]))
        output = bodies.AccountOutput(secrets.token_bytes(20), format_amount(1, asset.decimals))
        to = self.destination or bodies.AddressDestination(destination_type="Address", account_output=output)
        return bodies.CoboTransfer(request_id="", source=source, token_id=self.token_id, destination=to)


@dataclass(frozen=True, kw_only=True)
class CoboCallEstimate(_Estimate):
    request_type: Annotated[str, bodies.only("ContractCall")]
    chain_id: Id
    destination: bodies.ContractDestination

    def complete(self, wallet: Wallet) -> bodies.CoboContractCall:
        return bodies.CoboContractCall(
            request_id="", source=self.source, chain_id=self.chain_id, destination=self.destination
        )


@dataclass(frozen=True, kw_only=True)
class CoboBitcoinEstimate(_Estimate):
    request_type: Annotated[str, bodies.only("Transfer")]
    token_id: Annotated[str, bodies.only(*BITCOIN_NETWORKS)]
    source: UtxoSource
    fee_type: Annotated[str, bodies.only("UTXO")] = ""
    destination: UtxoDestination | None = None

    def complete(self) -> CoboBitcoinTransfer:
        """Return a transfer, by default of the smallest amount to an address that the vault does not have."""
        unused = format_script(BITCOIN_NETWORKS[self.token_id], p2wpkh(b""))
        to = self.destination or UtxoDestination("Address", (UtxoOutput(unused, format_btc(DUST)),))
        return CoboBitcoinTransfer(request_id="", source=self.source, token_id=self.token_id, destination=to)


def estimate_bitcoin_fee(
    organisation: Organisation, body: CoboBitcoinEstimate, vault_ids: VaultIds
) -> CoboFeeEstimate:
    """Ask the RPC provider, outside any transaction. Raises ServiceError or WireError."""
    wallet = selectors.get_wallet(organisation, body.source.wallet_id, vault_ids)
    order = order_bitcoin(wallet, body.complete())
    if body.replaced_transaction_id:
        transfer = orders.get_transfer(
            entry := selectors.get_entry(organisation, body.replaced_transaction_id, vault_ids)
        )
        if (
            not isinstance(transfer, BitcoinTransfer)
            or (entry.wallet_id, entry.token_id) != (wallet.pk, body.token_id)
            or order.terms.source.hex() not in ("", transfer.source)
            or (body.destination and order.terms.payments != transfer.payments)
        ):
            raise invalid("replaced_transaction_id", "has another source, destination or token_id")
        funding = replacement.fund_replacement(replacement.prepare_replacement(transfer, cancels=False))
        rate = -(-funding.fee * 1000 // funding.virtual_size)
    else:
        funding = order.preview(rate := order.choose_rate())
    usual, fast = (
        {"fee_rate": format_rate(each), "fee_amount": format_btc(-(-funding.fee * each // rate))}
        for each in (rate, rate + fee_increase(rate, DEFAULT_RISE))
    )
    return {"fee_type": "UTXO", "token_id": body.token_id, "slow": usual, "recommended": usual, "fast": fast}


def estimate_fee(
    organisation: Organisation, body: CoboTransferEstimate | CoboCallEstimate, vault_ids: VaultIds
) -> CoboFeeEstimate:
    """Ask the RPC provider, outside any transaction. Raises ServiceError or WireError."""
    wallet = selectors.get_wallet(organisation, body.source.wallet_id, vault_ids)
    ordered = order_transfer(wallet, body.complete(wallet))
    coin = cobo_ids.chain_name(ordered.chain_id)
    if body.replaced_transaction_id:
        entry = selectors.get_entry(organisation, body.replaced_transaction_id, vault_ids)
        if not isinstance(transfer := orders.get_transfer(entry), Transfer):
            raise invalid("replaced_transaction_id", "has another chain")
        old = find_newest(list(transfer.attempts.all())).transaction
        if (entry.wallet_id, entry.chain_id, fee_type(old)) != (
            wallet.pk,
            coin,
            body.fee_type or fee_type(old),
        ):
            raise invalid("replaced_transaction_id", "has another wallet, chain or fee_type")
        if (
            body.source.address.hex() not in ("", transfer.account.address[2:].lower())
            or (body.destination and ordered.orders[0].call != transfer.call)
            or (isinstance(body, CoboTransferEstimate) and body.token_id != entry.token_id)
        ):
            raise invalid("replaced_transaction_id", "has another source address, destination or token_id")
        state = prepare_replacement(transfer, cancels=False)
        unsigned, reserve = replace(raise_fees(old, DEFAULT_RISE), gas=state.gas or old.gas), state.l1_reserve
        unsigned = fees.at_least_market(unsigned, state.market) if state.market else unsigned
    else:
        order = replace(ordered.orders[0], type=_TYPES.get(body.fee_type))
        prepared = prepare_transfers(wallet.vault, ordered.chain_id, ordered.sender, [order])
        unsigned, reserve = prepared.rows[0].transaction, prepared.l1_reserve
    l1_fee = {"reserved_fee": str(reserve)} if reserve else {}
    usual, fast = (describe_prices(each) | l1_fee for each in (unsigned, raise_fees(unsigned, DEFAULT_RISE)))
    # A lower price could block all later transactions of the address.
    return {
        "fee_type": fee_type(unsigned),
        "token_id": coin,
        "slow": usual,
        "recommended": usual,
        "fast": fast,
    }
