"""The Pay form, and the steps from a valid form to transfers, which it shares with the batch payout form."""

import re
from collections import Counter
from collections.abc import Iterator, Sequence
from contextlib import suppress
from dataclasses import replace
from typing import Any

from django import forms
from django.http import Http404, HttpRequest, HttpResponse
from django.urls import reverse

from chains.amounts import format_decimal
from chains.evm_networks import NETWORKS, TEST_NETWORKS, evm_chain, evm_chain_id
from mpc.curves import SECP256K1
from quorate.console.deposits.watched_addresses import parse_index
from quorate.console.forms.base import MemberContext, add_service_error, form_view
from quorate.console.forms.networks import list_networks, read_network
from quorate.console.forms.typed_fields import AmountField, GasPriceField, RecipientField, parse_linked_amount
from quorate.console.payments.bitcoin_transfer_form import BitcoinPaymentForm, preview_or_pay
from quorate.console.requests.request_actions import preview_or_submit, redirect_to_earlier
from quorate.console.requests.sign_forms import PaymentForm
from quorate.console.vaults.vault_forms import refuse_signing_form, require_vault_member
from quorate.evm import accounts
from quorate.evm.provider import configured_chains, has_provider
from quorate.evm.transfers import queue, services
from quorate.evm.transfers.gas import resolve_gas_index
from quorate.evm.transfers.preparation import (
    PreparedTransfers,
    TransferOrder,
    describe_payment,
    prepare_transfers,
)
from quorate.payments.models import Transfer
from quorate.payments.recipients import RecipientDirectory
from tss.models import TssRequest
from tss.nodes import key_risk
from vaults import policies
from vaults.errors import ErrorCode, ServiceError
from vaults.models import Vault
from wire.codec.canonical_json import MAX_SAFE_INTEGER
from wire.codec.fields import WireError
from wire.policy.address_book import AddressBook, NamedToken
from wire.signing.transfer_request import COIN_DECIMALS, EvmCall, FeeChoice, build_transfer_call, list_assets
from wire.typed_input import PaymentLink, chain_name, parse_payment_link
from wire.user_input import UserInputError

# These are the form's names for the pipeline's fee fields.
_FEE_FIELDS = {"max_fee_per_gas": "gas_price", "max_priority_fee_per_gas": "priority_fee"}


class TransferForm(PaymentForm):
    """The base form for transfers from one account. A subclass's `clean` calls `set_orders`."""

    account = forms.TypedChoiceField(
        label="From", help_text="To pay from another address, find it on the Receive tab.", coerce=int
    )
    gas_price = GasPriceField(
        label="Maximum fee per gas (gwei)",
        help_text="Leave it empty to use the current fees. It is required on a chain that is marked “sign "
        "only”: enter more than the gas price in a block explorer. The unused part is not charged.",
        required=False,
    )
    priority_fee = GasPriceField(
        label="Priority fee per gas (gwei)",
        help_text="If you leave it empty, the RPC provider suggests it. On a chain that is marked “sign "
        "only”, it is then 1 gwei, which is too little for some chains, such as Polygon.",
        required=False,
    )
    nonce = forms.IntegerField(
        label="Nonce",
        help_text="Leave it empty to use the next free nonce. It is required on a chain that is marked “sign "
        "only”: enter the number of transactions that the address has sent.",
        min_value=0,
        max_value=MAX_SAFE_INTEGER,
        required=False,
    )
    folded: tuple[str, ...] = ("gas_price", "priority_fee", "nonce")
    folded_title = "Fee and nonce"

    def __init__(self, post_data: Any, vault: Vault, from_index: int | None = None) -> None:
        super().__init__(post_data, None if from_index is None else {"account": from_index})
        self.vault, self.book = vault, policies.current_policy(vault).book
        self.senders = dict(enumerate(first_senders(vault)))
        if self.senders and from_index is not None:
            self.senders[from_index] = accounts.sender_at(vault, from_index)
        self.chain_id = 0
        self.orders: list[TransferOrder] = []
        # A payment needs no address on the form, so it stays possible while the addresses are withheld.
        withheld = key_risk.try_release_addresses(vault)
        self.set_choices(
            "account", [(x, f"Index {x}" if withheld else each.address) for x, each in self.senders.items()]
        )
        self.add_group_field(vault)
        if not configured_chains():
            self.folded = ()  # Every payment needs these fields then.

    def set_choices(self, name: str, choices: Sequence[tuple[Any, Any]]) -> None:
        field: Any = self.fields[name]
        field.choices = choices

    def set_orders(self, chain_id: int, orders: Sequence[TransferOrder]) -> None:
        """Store the orders with the form's fees. A named nonce is that of the first order."""
        values = self.cleaned_data
        fees = FeeChoice(None, values.get("gas_price"), values.get("priority_fee"))
        for name in ("gas_price", "nonce"):
            if not has_provider(chain_id) and values.get(name) is None and name not in self.errors:
                chain = chain_name(evm_chain(chain_id))
                self.add_error(name, f"This field is required, because {chain} has no RPC provider to ask.")
        first = values.get("nonce")
        self.chain_id = chain_id
        self.orders = [
            replace(order, fees=fees, nonce=None if first is None else first + index)
            for index, order in enumerate(orders)
        ]

    def explain_error(self, error: ServiceError) -> ServiceError:
        """Return an error of the pipeline with the form's name and unit for its field."""
        message = error.message.removeprefix(f"{error.field}: ")
        message = re.sub(r"(\d+) wei\b", lambda wei: f"{format_decimal(int(wei[1]), 9)} gwei", message)
        return ServiceError(error.code, message, _FEE_FIELDS.get(error.field, error.field))

    def explain_duplicate(self, position: int, transfer: Transfer) -> str:
        """Return the message for an order whose external id `transfer` already has."""
        return self.explain_reuse(transfer.pk)


class EvmPaymentForm(TransferForm):
    """The form for a payment on an EVM chain.

    `to` is a name in the address book, an address or a payment link. What a link asks for fills the empty
    fields, and must agree with the others.
    """

    to = RecipientField()
    asset = forms.ChoiceField(
        label="Asset",
        help_text="To pay another token, add it to the vault's address book first.",
        required=False,
    )
    amount = AmountField(label="Amount", required=False)
    is_gas = forms.BooleanField(
        label="This is gas for another address of this vault",
        help_text="No customer is credited for the deposit.",
        required=False,
    )
    field_order = ("to", "asset", "amount", "account", "description", "is_gas", "gas_price", "priority_fee")

    def __init__(self, post_data: Any, vault: Vault, from_index: int | None = None) -> None:
        super().__init__(post_data, vault, from_index)
        self._recipients = RecipientDirectory(self.book)
        self.fields["to"].widget.names = [
            on_evm
            for entries in self._recipients
            if (on_evm := [entry for entry in entries if evm_chain_id(entry.chain)])
        ]
        self._assets = {
            f"{asset.symbol} {asset.chain}": (id, asset) for id, asset in _payable_assets(self.book)
        }
        self.set_choices("asset", self._list_choices())

    def _list_choices(self) -> list[tuple[str, Any]]:
        """Return the assets, beginning with the chains that have a provider, a token or a recipient."""
        in_use = {each.chain for each in self.book.tokens} | {each.chain for each in self.book.payees}
        in_use.update(map(evm_chain, configured_chains()))
        groups: dict[str, list[tuple[str, str]]] = {
            f"{kind} networks{use}": [] for use in (" in use", "") for kind in ("Main", "Test")
        }
        for key, (id, asset) in self._assets.items():
            group = "Test networks" if asset.chain in TEST_NETWORKS else "Main networks"
            groups[group + " in use" * (asset.chain in in_use)].append(
                (key, f"{asset.symbol} on {chain_label(id)}")
            )
        # Nothing is preselected, so that an amount of USDC is not paid in ETH by oversight.
        return [("", "Choose an asset and its network"), *(each for each in groups.items() if each[1])]

    def clean(self) -> dict[str, Any]:
        values = self.cleaned_data
        if self.errors.keys() & {"to", "amount", "asset", "account"}:
            return values
        chain_id, asset = self._assets[values["asset"] or self._find_linked_asset(values["to"])]
        link = self._parse_recipient(values["to"], asset)
        amount = parse_linked_amount(values["amount"], asset, link)
        try:
            call = build_transfer_call(asset, bytes.fromhex(link.address[2:]), amount)
        except WireError as error:
            subject = "The address" if error.field == "to" else "The amount"
            raise forms.ValidationError({error.field: f"{subject} {error.message}."}) from None
        order = TransferOrder(call, self.one_time_id, values.get("description", ""))
        if values["is_gas"]:
            try:
                index = resolve_gas_index(self.vault, self.senders[values["account"]], call)
            except ServiceError as error:
                raise forms.ValidationError({"is_gas": f"You {self.explain_error(error).message}."}) from None
            order = replace(order, gas_for=index)
        self.set_orders(chain_id, [order])
        return values

    def _find_linked_asset(self, text: str) -> str:
        """Return the key of the only asset that a payment link can mean. Raises `ValidationError`."""
        keys = []
        for key, (_, asset) in self._assets.items():
            with suppress(UserInputError):
                if parse_payment_link(text, asset.chain).token == asset.contract:
                    keys.append(key)
        if len(keys) != 1:
            raise forms.ValidationError({"asset": "Choose the asset and the network to pay on."})
        return keys[0]

    def _parse_recipient(self, text: str, asset: NamedToken) -> PaymentLink:
        try:
            link = parse_payment_link(self._recipients.resolve(text, asset.chain), asset.chain)
        except UserInputError as error:
            raise forms.ValidationError({"to": f"The recipient {error}."}) from None
        if link.token not in (None, asset.contract):
            symbols = {
                each.contract: each.symbol for _, each in self._assets.values() if each.chain == asset.chain
            }
            if link.token in symbols:
                problem = f"{symbols[link.token]}, not for {asset.symbol}. Choose that asset"
            else:
                unknown = f"the token {link.token}" if link.token else "the network's coin"
                problem = f"{unknown}, which is not in the vault's address book. Add it there"
            raise forms.ValidationError(
                {"asset": f"The payment link asks for {problem}, or enter only the address {link.address}."}
            )
        return link


def payable_chains(book: AddressBook) -> list[int]:
    """Return the ids of the EVM chains that have a named asset, those with an RPC provider first."""
    names = (*NETWORKS, *(token.chain for token in book.tokens))
    ids = filter(None, map(evm_chain_id, names))
    return sorted(dict.fromkeys(ids), key=lambda chain_id: not has_provider(chain_id))


def _payable_assets(book: AddressBook) -> Iterator[tuple[int, NamedToken]]:
    """Yield each asset that the Pay form offers, with its chain id.

    Those include the unnamed coins of other chains that have a provider or a recipient.
    Such a coin has a label only here. Nodes decode it without a symbol, so it exceeds every spending tier.
    """
    names = dict.fromkeys(recipient.chain for recipient in book.payees)
    ids = dict.fromkeys(
        (*payable_chains(book), *configured_chains(), *filter(None, map(evm_chain_id, names)))
    )
    for chain_id in sorted(ids, key=lambda chain_id: not has_provider(chain_id)):
        assets = list_assets(book, chain_id)
        if all(asset.contract for asset in assets):
            assets.insert(0, NamedToken(evm_chain(chain_id), "", "native coin", COIN_DECIMALS))
        yield from ((chain_id, asset) for asset in assets)


def chain_label(chain_id: int) -> str:
    return chain_name(evm_chain(chain_id)) + ("" if has_provider(chain_id) else " (sign only)")


def read_from_index(request: HttpRequest) -> int | None:
    """Return the index of the address whose link on the Receive tab has led here. Raises Http404."""
    index = parse_index(request.GET.get("from", ""))
    if index is None and "from" in request.GET:
        raise Http404("address")
    return index


@form_view
def pay(request: HttpRequest, vault_id: str) -> HttpResponse:
    """Create a transfer of a coin or a token on an EVM chain."""
    ctx, vault = require_vault_member(request, vault_id)
    if refusal := refuse_signing_form(ctx, vault, needs_ecdsa=True):
        return refusal
    if network := read_network(request):
        return preview_or_pay(
            ctx, BitcoinPaymentForm(ctx.post_data, vault, network), f"Pay from {vault.name}"
        )
    form = EvmPaymentForm(ctx.post_data, vault, read_from_index(request))
    return preview_or_transfer(ctx, form, title=f"Pay from {vault.name}")


def preview_or_transfer(
    ctx: MemberContext, form: TransferForm, *, title: str, lead: str = ""
) -> HttpResponse:
    """Handle a form that creates transfers. The RPC provider is asked anew on every POST."""
    prepared: PreparedTransfers | None = None
    details: dict[str, Any] = {}
    if form.is_valid() and ctx.request.POST.get("act") != "change":
        sender = form.senders[form.cleaned_data["account"]]
        # A repeated submission must succeed even if the first one has spent the funds.
        if earlier := _find_earlier_request(form, sender):
            return redirect_to_earlier(ctx, earlier)
        try:
            if not form.errors:
                prepared = prepare_transfers(form.vault, form.chain_id, sender, form.orders)
                details = {
                    "funds": list(_describe_funds(prepared, form.book)),
                    "warnings": list(_warn_of_token_contracts(prepared, form.book)),
                }
                if form.book.find_token(evm_chain(form.chain_id), "") is None:
                    details["unnamed_coin_of"] = str(form.chain_id)
        except ServiceError as error:
            add_service_error(form, form.explain_error(error))

    def create(values: dict[str, Any]) -> TssRequest:
        assert prepared is not None  # noqa: S101 - the form has an error otherwise
        try:
            transfers = services.create_transfers(
                prepared,
                actor=ctx.actor,
                description=values["description"],
                target_group_id=values.get("target_group_id", ""),
                file_id=values.get("external_id", ""),
            )
        except ServiceError as error:
            raise form.explain_error(error) from None
        return _original_request(transfers[0])

    return preview_or_submit(
        ctx,
        form,
        create,
        title=title,
        lead=f"{lead or 'Pay on Ethereum or another EVM chain.'} Nothing is paid until the holders approve. "
        "On a chain that is marked “sign only”, you then broadcast the signed transaction yourself.",
        caution=""
        if configured_chains()
        else "No EVM network is connected, so you must enter the nonce and the fee yourself. The operator "
        "can add an RPC provider to ETHEREUM_NODES: see “Connect a network” in the installation guide.",
        back=reverse("admin:vault", args=[form.vault.id]),
        networks=list_networks(),
        network="",
        **details,
    )


def _find_earlier_request(form: TransferForm, sender: accounts.Sender) -> TssRequest | None:
    """Return the request that already has all of the form's orders, or add an error for each used id."""
    ids = [order.external_id for order in form.orders]
    used = {each.external_id: each for each in form.vault.transfers.filter(external_id__in=ids)}
    if len(used) == len(ids):
        try:
            services.find_existing(form.vault, form.chain_id, sender, form.orders)
            requests = set(map(_original_request, used.values()))
            if len(requests) == 1:
                return requests.pop()
        except ServiceError as error:
            if error.code != ErrorCode.DUPLICATE:
                raise
    problems = (form.explain_duplicate(position, used[id]) for position, id in enumerate(ids) if id in used)
    for problem in dict.fromkeys(problems):
        form.add_error(None, problem)
    return None


def _original_request(transfer: Transfer) -> TssRequest:
    return transfer.attempts.earliest("id").request


def _describe_funds(prepared: PreparedTransfers, book: AddressBook) -> Iterator[dict[str, str]]:
    """Yield each asset's total in these transfers and, with a provider, its balance and what is queued."""
    coin = describe_payment(EvmCall(b"", 0, b""), book, prepared.chain_id).asset
    account, chain = accounts.find_account(prepared.vault, prepared.chain_id, prepared.sender), prepared.chain
    queued = queue.QueueSnapshot(account, chain.mined_count).reserved_funds() if chain else Counter[str]()
    for asset in dict.fromkeys((*(row.payment.asset for row in prepared.rows), coin)):
        amounts = {"total": sum(row.payment.amount for row in prepared.rows if row.payment.asset == asset)}
        if chain is not None and asset.contract in chain.balances:
            amounts |= {"balance": chain.balances[asset.contract], "queued": queued[asset.contract]}
        texts = {name: format_decimal(amount, asset.decimals) for name, amount in amounts.items()}
        yield {"symbol": asset.symbol or "Coin", **texts}


def _warn_of_token_contracts(prepared: PreparedTransfers, book: AddressBook) -> Iterator[str]:
    """Yield a warning for each recipient that is a token's contract, on this chain or another."""
    recipients = {row.payment.recipient for row in prepared.rows}
    for token in book.tokens:
        if token.contract in recipients:
            yield (
                f"The recipient {token.contract} is the contract of {token.symbol} on "
                f"{chain_name(token.chain)}. Funds that are sent to a token's contract are usually lost."
            )


def first_senders(vault: Vault) -> list[accounts.Sender]:
    """Return the vault's first EVM addresses, or none if it has no secp256k1 key."""
    has_key = vault.root_keys.filter(curve=SECP256K1.name.upper()).exists()
    return accounts.list_senders(vault, accounts.FIRST_SENDER_COUNT) if has_key else []
