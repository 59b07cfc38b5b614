"""The EVM chains' part in the shared routes of the REST API."""

from collections.abc import Callable, Mapping, Sequence
from typing import Any

from django.db.models import Q
from django.db.models.functions import Upper

from mpc.xpub import path_text
from quorate.deposits import representation
from quorate.deposits import responses as deposit_responses
from quorate.deposits.models import Deposit
from quorate.deposits.selectors import received_by
from quorate.evm import accounts, addresses, balances
from quorate.evm.api import bodies
from quorate.evm.provider import configured_chains, has_provider
from quorate.evm.scanning import rescans, selectors, totals
from quorate.evm.transfers import estimates
from quorate.evm.transfers.preparation import PreparedTransfers
from quorate.evm.transfers.representation import serialize_balances
from quorate.networks.api import query
from quorate.networks.api.adapter import ApiAdapter, any_of
from quorate.networks.reader import Rows
from quorate.payments import responses
from quorate.payments.errors import NoProvider
from quorate.payments.models import Transfer, WatchedAddress
from tss.nodes import key_risk
from tss.representation import milliseconds
from vaults.api.pagination import CREATION_ORDER, paginate_without_total
from vaults.errors import as_api_errors
from vaults.models import Vault
from wire.signing.transfer_request import parse_address


class EvmAdapter(ApiAdapter):
    def filter_transfers(self, rows: Rows) -> Rows:
        chain_id = query.parse_chain_id(self.request)
        wanted = any_of(
            account__chain_id=[chain_id] if chain_id else [],
            account__address=query.parse_addresses(self.request, "from"),
            recipient=query.parse_addresses(self.request, "to"),
            symbol=[each.upper() for each in query.parse_texts(self.request, "asset")],
        )
        rows = rows.alias(symbol=Upper("asset"))
        return rows.filter(wanted).select_related("account")

    def filter_deposits(self, rows: Rows) -> Rows:
        request = self.request
        rows = rows.filter(any_of(sender=query.parse_addresses(request, "from")))
        if receivers := self._parse_addresses("to"):
            watched = WatchedAddress.objects.filter(receivers, vault__organisation=request.organisation)
            rows = rows.filter(received_by(watched))
        if chain_id := query.parse_chain_id(request):
            rows = rows.filter(chain_id=chain_id)
        assets = (Q(asset__iexact=each) for each in query.parse_texts(request, "asset"))
        return rows.filter(Q(*assets, _connector=Q.OR)).select_related("address")

    def serialize_deposits(self, deposits: Sequence[Deposit]) -> list[deposit_responses.Deposit]:
        return representation.serialize_deposits(deposits)

    def list_addresses(self, vault: Vault) -> responses.AllocatedAddressPage:
        rows = addresses.select_allocated(vault).filter(self._parse_addresses("address"))
        return paginate_without_total(rows, self.request, shape=_serialize_address)

    def list_address_balances(self, vault: Vault) -> deposit_responses.AddressBalancePage:
        listed = selectors.ListedBalances(vault)
        rows = listed.select(query.parse_texts(self.request, "asset")).filter(
            any_of(chain_id=self._parse_followed_chain()),
            query.parse_flag(self.request, "unexplained", ~Q(unexplained=0)),
        )
        return paginate_without_total(
            rows,
            self.request,
            shape=lambda row: representation.serialize_balance(listed.rename(row)),
            order=CREATION_ORDER,
        )

    def load_totals(self, vault: Vault) -> deposit_responses.Totals:
        return {
            "data": totals.load_totals(vault, self._parse_followed_chain() or selectors.followed_chains())
        }

    def load_balances(self, vault: Vault) -> responses.Balances:
        text, chain_id = self.request.query_value("address"), query.parse_chain_id(self.request)
        with as_api_errors():
            address = parse_address(text, "address") if text else None
        if chain_id and not has_provider(chain_id):
            raise NoProvider(chain_id)
        chain_ids = [chain_id] if chain_id else configured_chains()
        if not chain_ids:
            return {"data": []}
        sender = bodies.find_sender(self.request, vault, address, "address", "index")
        if address is None:
            key_risk.release_addresses(vault)
        found = balances.read_balances(vault, chain_ids, sender)
        return {"data": [serialize_balances(each) for each in found]}

    def allocate_address(self, vault: Vault, external_id: str, label: str) -> responses.AllocatedAddress:
        actor = self.request.actor
        return _serialize_address(
            addresses.allocate_address(actor=actor, vault=vault, external_id=external_id, label=label)
        )

    def prepare_rescan(
        self, vault: Vault, fields: Mapping[str, Any]
    ) -> Callable[[], deposit_responses.Rescan]:
        start = rescans.prepare_rescan(actor=self.request.actor, vault=vault, **fields)
        return lambda: representation.serialize_rescan(start())

    def cancel_rescan(self, vault: Vault, fields: Mapping[str, Any]) -> None:
        rescans.cancel_rescan(actor=self.request.actor, vault=vault, **fields)

    def prepare_transfer(self, vault: Vault) -> Callable[[], tuple[Transfer, bool]]:
        plan = (ordered := bodies.parse_transfer(self.request, vault)).plan()

        def create() -> tuple[Transfer, bool]:
            # Nodes can compare only a concrete amount with what the client signed.
            signed_call = None if ordered.orders[0].sends_all else self.request.credential.signed_request
            (transfer,) = ordered.create(plan, self.request.actor, signed_call)
            # The account stays locked until the response is stored, so a new transfer is not read again.
            return transfer, isinstance(plan, PreparedTransfers)

        return create

    def estimate_transfer(self, vault: Vault) -> responses.TransferEstimate:
        ordered = bodies.parse_transfer(self.request, vault, needs_id=False)
        return estimates.estimate_transfer(ordered, self.request.actor)

    def _parse_addresses(self, name: str) -> Q:
        return any_of(
            address=[each.lower() for each in query.parse_addresses(self.request, name)],
            external_id=query.parse_texts(self.request, "external_id"),
        )

    def _parse_followed_chain(self) -> list[int]:
        if chain_id := query.parse_chain_id(self.request):
            rescans.require_followed(chain_id)
        return [chain_id] if chain_id else []


def _serialize_address(address: WatchedAddress) -> responses.AllocatedAddress:
    return {
        "vault_id": str(address.vault_id),
        "index": address.index,
        "path": path_text(accounts.as_sender(address).path),
        "address": address.checksummed,
        "label": address.label,
        "external_id": address.external_id,
        "created_timestamp": milliseconds(address.created_at),
    }
