"""Bitcoin's part in the shared routes of the REST API."""

from collections.abc import Callable, Mapping, Sequence
from dataclasses import replace
from typing import Any, ClassVar

from django.db import transaction
from django.db.models import Q

from chains.address_validation import bitcoin_script
from chains.bitcoin.transfers import NETWORKS
from quorate.bitcoin import accounts, addresses, coins, representation, responses
from quorate.bitcoin.api.schemas import BODIES
from quorate.bitcoin.models import BitcoinDeposit, BitcoinTransfer
from quorate.bitcoin.representation import format_btc, format_rate
from quorate.bitcoin.scanning import rescans
from quorate.bitcoin.transfers.orders import BitcoinOrder
from quorate.networks.api import query
from quorate.networks.api.adapter import ApiAdapter, any_of, refuse_parameters
from quorate.networks.api.schemas import FROM_INDEX_PARAMETER
from quorate.networks.reader import Rows
from quorate.payments.errors import ProviderUnavailable
from quorate.restore.state import refusals_postponed
from tss.api import filters
from tss.api.schemas import EXPECTED_GROUP_PARAMETER
from vaults.api.pagination import CREATION_ORDER, paginate_without_total
from vaults.errors import ServiceError, as_api_errors, invalid
from vaults.models import Vault
from wire.signing.bitcoin_request import BitcoinFees, BitcoinTransferRequest


class BitcoinAdapter(ApiAdapter):
    response_types: ClassVar = {
        "AddressBalancePage": responses.BitcoinAddressBalancePage,
        "AllocatedAddress": responses.AllocatedBitcoinAddress,
        "AllocatedAddressPage": responses.AllocatedBitcoinAddressPage,
        "Balances": responses.BitcoinTotals,
        "Deposit": responses.BitcoinDeposit,
        "DepositPage": responses.BitcoinDepositPage,
        "Rescan": responses.BitcoinRescan,
        "Totals": responses.BitcoinTotals,
        "Transfer": responses.BitcoinTransfer,
        "TransferEstimate": responses.BitcoinTransferEstimate,
        "TransferPage": responses.BitcoinTransferPage,
    }
    bodies = BODIES

    def filter_transfers(self, rows: Rows) -> Rows:
        recipients = (Q(outputs__icontains=f'"{each}"') for each in self._parse_scripts("to"))
        rows = rows.filter(Q(*recipients, _connector=Q.OR), self._parse_asset())
        return rows.filter(account__network=self.network).prefetch_related("account")

    def filter_deposits(self, rows: Rows) -> Rows:
        receivers = any_of(
            address__script=self._parse_scripts("to"),
            address__external_id=query.parse_texts(self.request, "external_id"),
        )
        rows = rows.filter(receivers, self._parse_asset(), network=self.network)
        return rows.prefetch_related("address__account")

    def serialize_deposits(self, deposits: Sequence[BitcoinDeposit]) -> list[responses.BitcoinDeposit]:
        return [representation.serialize_deposit(each) for each in deposits]

    def list_addresses(self, vault: Vault) -> responses.AllocatedBitcoinAddressPage:
        rows = addresses.select_allocated(accounts.get_account(vault, self.network))
        wanted = any_of(
            script=self._parse_scripts("address"), external_id=query.parse_texts(self.request, "external_id")
        )
        return paginate_without_total(
            rows.filter(wanted), self.request, shape=representation.serialize_address
        )

    def list_address_balances(self, vault: Vault) -> responses.BitcoinAddressBalancePage:
        account = accounts.get_account(vault, self.network)
        accounts.get_cursor(self.network)
        rows: Rows = account.addresses.filter(pk__in=coins.select_unspent(account).values("address"))
        return paginate_without_total(
            rows.filter(self._parse_asset()).annotate(balance=coins.sum_by_address(account)),
            self.request,
            shape=lambda row: representation.serialize_address_balance(row, row.balance),
            order=CREATION_ORDER,
        )

    def load_totals(self, vault: Vault) -> responses.BitcoinTotals:
        return {"data": [representation.serialize_total(accounts.get_account(vault, self.network))]}

    def allocate_address(
        self, vault: Vault, external_id: str, label: str
    ) -> responses.AllocatedBitcoinAddress:
        address = addresses.allocate_address(
            actor=self.request.actor, vault=vault, network=self.network, external_id=external_id, label=label
        )
        return representation.serialize_address(address)

    def prepare_rescan(
        self, vault: Vault, fields: Mapping[str, Any]
    ) -> Callable[[], responses.BitcoinRescan]:
        return lambda: representation.serialize_rescan(
            rescans.start_rescan(actor=self.request.actor, vault=vault, **fields)
        )

    def cancel_rescan(self, vault: Vault, fields: Mapping[str, Any]) -> None:
        rescans.cancel_rescan(actor=self.request.actor, vault=vault, **fields)

    def prepare_transfer(self, vault: Vault) -> Callable[[], tuple[BitcoinTransfer, bool]]:
        rate = (order := self._parse_order(vault, dict(self.request.body().fields()))).choose_rate()

        def create() -> tuple[BitcoinTransfer, bool]:
            with refusals_postponed(vault):
                return order.create(rate, self.request.actor, self.request.credential.signed_request), False

        return create

    def estimate_transfer(self, vault: Vault) -> responses.BitcoinTransferEstimate:
        """Create the transfer and roll that back, so that no check is missed."""
        if (fields := dict(self.request.body().fields())).get("external_id") is not None:
            order = self._parse_order(vault, fields)
        else:
            # Nodes accept no missing id, so their validator gets a placeholder.
            terms = self._parse_order(vault, fields | {"external_id": "-"}).terms
            order = BitcoinOrder(vault, replace(terms, external_id=""))
        amount = format_btc(sum(each.amount for each in order.terms.payments))
        estimate = responses.BitcoinTransferEstimate(
            amount=amount, fee=None, fee_rate=None, coins_left=0, transfer_id=None, refusal=None
        )
        try:
            existing, rate = order.find_existing(), order.choose_rate()
            estimate["transfer_id"], estimate["fee_rate"] = (
                str(existing.pk) if existing else None,
                format_rate(rate),
            )
            with transaction.atomic():
                transfer = existing or order.create(rate, self.request.actor)
                estimate["fee"] = format_btc(transfer.attempts.earliest("id").fee)
                estimate["amount"], estimate["coins_left"] = format_btc(transfer.amount), transfer.coins_left
                transaction.set_rollback(True)
        except ProviderUnavailable:
            raise
        except ServiceError as error:
            estimate["refusal"] = {
                "reason": "other",
                "error_code": error.code.value,
                "error_message": error.message,
            }
        return estimate

    def choose_fees(self, fields: Mapping[str, Any]) -> Mapping[str, Any]:
        return {"fees": BitcoinFees(fields["fee_rate"] or None, fields["max_fee"] or None)}

    def _parse_order(self, vault: Vault, fields: dict[str, Any]) -> BitcoinOrder:
        filters.parse_uuids(self.request, EXPECTED_GROUP_PARAMETER.name)
        refuse_parameters(self.request, FROM_INDEX_PARAMETER.name)
        with as_api_errors():
            return BitcoinOrder(vault, BitcoinTransferRequest.parse(fields))

    def _parse_scripts(self, name: str) -> list[str]:
        texts = self.request.query_values(name)
        scripts = [bitcoin_script(each, NETWORKS[self.network]).hex() for each in texts]
        if not all(scripts):
            raise invalid(name, f"must be an address of {self.network}")
        return scripts

    def _parse_asset(self) -> Q:
        symbols = [each.upper() for each in self.request.query_values("asset")]
        return Q(pk__in=[]) if symbols and "BTC" not in symbols else Q()
