"""The Pay form on a connected Bitcoin network, and what the payout and replacement forms share with it."""

from collections.abc import Callable, Mapping, Sequence
from types import MappingProxyType
from typing import Any

from django import forms
from django.contrib import messages
from django.db import transaction
from django.http import HttpResponse
from django.urls import reverse

from chains.bitcoin.transaction import TxOutput
from chains.bitcoin.transfers import DECIMALS
from quorate.bitcoin.accounts import get_account
from quorate.bitcoin.coins import load_balance
from quorate.bitcoin.models import BitcoinTransfer
from quorate.bitcoin.naming import NETWORK_NAMES, format_coins, get_coin
from quorate.bitcoin.representation import format_btc
from quorate.bitcoin.transfers.orders import BitcoinOrder
from quorate.cobo.models import Wallet
from quorate.console.forms.base import MemberContext, as_form_errors
from quorate.console.forms.networks import list_networks
from quorate.console.forms.typed_fields import AmountField, RecipientField, parse_linked_amount
from quorate.console.requests.request_actions import preview_or_submit, redirect_to_earlier
from quorate.console.requests.sign_forms import PaymentForm
from quorate.networks.files.payout_rows import blame_column
from quorate.payments.recipients import RecipientDirectory
from tss.models import TssRequest
from vaults import policies
from vaults.errors import ServiceError
from vaults.models import Vault
from wire.codec.fields import FieldReader, WireError
from wire.signing.bitcoin_request import (
    BitcoinFees,
    BitcoinTransferRequest,
    parse_payment,
    read_fee_rate,
    read_max_fee,
)
from wire.signing.transfer_request import format_amount
from wire.typed_input import PaymentLink, parse_amount, parse_payment_link


class BitcoinFeeForm(forms.Form):
    """The optional fee fields. `fees` has their cleaned values."""

    fee_rate = AmountField(
        label="Fee rate (sat/vB)",
        help_text="Leave it empty to use the RPC provider's estimate.",
        required=False,
    )
    max_fee = AmountField(
        label="Highest fee (BTC)",
        help_text="It also limits later replacements, unless they name another.",
        required=False,
    )

    def clean_fee_rate(self) -> int | None:
        return self._parse("fee_rate", 3, read_fee_rate)

    def clean_max_fee(self) -> int | None:
        return self._parse("max_fee", DECIMALS, read_max_fee)

    def _parse(self, name: str, decimals: int, read: Callable[[FieldReader, str], int]) -> int | None:
        if not (text := self.cleaned_data[name]):
            return None
        try:
            with blame_column(name):
                return read(
                    FieldReader({name: format_amount(parse_amount(text, decimals), decimals)}, ""), name
                )
        except WireError as error:
            raise forms.ValidationError(f"The fee {error.message}.") from None

    @property
    def fees(self) -> BitcoinFees:
        return BitcoinFees(self.cleaned_data["fee_rate"], self.cleaned_data["max_fee"])


class BitcoinTransferForm(BitcoinFeeForm, PaymentForm):
    """The base form for one transfer. A subclass's `clean` sets `payments`, or `terms` for another kind."""

    folded, folded_title = ("fee_rate", "max_fee"), "Fee"
    payments: Sequence[TxOutput] = ()
    output_ids: tuple[str, ...] = ()
    terms: Mapping[str, Any] = MappingProxyType({})

    def __init__(self, post_data: Any, vault: Vault, network: str) -> None:
        super().__init__(post_data)
        self.vault, self.network, self.book = vault, network, policies.current_policy(vault).book
        self.add_group_field(vault)

    @property
    def order_id(self) -> str:
        """Return the external id of the new transfer."""
        return self.cleaned_data.get("external_id") or self.one_time_id

    def build_order(self) -> BitcoinOrder:
        values, group = self.cleaned_data, self.cleaned_data.get("target_group_id", "")
        return BitcoinOrder(
            self.vault,
            BitcoinTransferRequest(
                self.network,
                tuple(self.payments),
                self.order_id,
                values["description"],
                group,
                self.fees,
                output_ids=self.output_ids,
                **self.terms,
            ),
        )


class BitcoinPaymentForm(BitcoinTransferForm):
    to = RecipientField()
    amount = AmountField(label="Amount (BTC)", required=False)
    field_order = ("to", "amount", "description")

    def __init__(self, post_data: Any, vault: Vault, network: str) -> None:
        super().__init__(post_data, vault, network)
        self._coin, self._recipients = get_coin(network), RecipientDirectory(self.book)
        self.fields["to"].widget.names = [
            [each] for entries in self._recipients for each in entries if each.chain == self._coin.chain
        ]

    def clean(self) -> dict[str, Any]:
        values, chain = self.cleaned_data, self._coin.chain
        if self.errors.keys() & {"to", "amount"}:
            return values
        try:
            with blame_column("to"):
                link = parse_payment_link(self._recipients.resolve(values["to"], chain), chain)
            self.payments = [self.build_payment(link)]
        except WireError as error:
            self.add_error(
                error.field, f"The {'recipient' if error.field == 'to' else 'amount'} {error.message}."
            )
        return values

    def build_payment(self, link: PaymentLink) -> TxOutput:
        amount = parse_linked_amount(self.cleaned_data["amount"], self._coin, link)
        return parse_payment(self.network, link.address, format_btc(amount))


def preview_or_pay(ctx: MemberContext, form: BitcoinTransferForm, title: str, **context: Any) -> HttpResponse:
    """Handle a form that creates transfers. The coins and the fee are chosen anew on every POST."""
    rate, funds, cautions, terms, network = 0, [], list[str](), list[object](), form.network
    if form.is_valid() and ctx.request.POST.get("act") != "change":
        with as_form_errors(form):
            if earlier := _find_earlier(form):
                return redirect_to_earlier(ctx, earlier.attempts.earliest("id").request)
            rate, held = form.build_order().choose_rate(), load_balance(get_account(form.vault, network))
            amounts = {"balance": held.total, "queued": held.reserved - held.frozen}
            amounts |= {"frozen": held.frozen} if held.frozen else {}
            funds = [
                {"symbol": get_coin(network).symbol} | {name: format_btc(n) for name, n in amounts.items()}
            ]

    def create(_: dict[str, Any]) -> TssRequest:
        parts = form.build_order().create_in_parts(rate, ctx.actor)
        funds[0]["total"] = format_btc(sum(each.amount for each in parts))
        cautions.extend(filter(None, (_describe_parts(parts), _describe_cautions(network, parts))))
        # A consolidation pays nobody, so its coins are what it promises.
        terms.extend(x.amount or sorted(map(repr, x.attempts.earliest("id").inputs)) for x in parts)
        if parts[0].coins_left:
            notice = _describe_parts(parts)
            transaction.on_commit(lambda: messages.info(ctx.request, notice), robust=True)
        request: TssRequest = parts[0].attempts.earliest("id").request
        return request

    defaults: dict[str, Any] = {
        "lead": f"Pay on {NETWORK_NAMES[network]}, in one transaction. Nothing is paid until the holders "
        "approve. Its coins are reserved meanwhile, and its change can be spent once it is confirmed.",
        "back": reverse("admin:vault", args=[form.vault.id]),
        "networks": list_networks(),
    }
    # The template calls `caution`, and so gets what `create` has found.
    found: dict[str, Any] = {
        "title": title,
        "network": network,
        "funds": funds,
        "caution": lambda: " ".join(cautions),
    }
    return preview_or_submit(ctx, form, create, terms=terms, **defaults | found | context)


def _describe_parts(parts: Sequence[BitcoinTransfer]) -> str:
    """Return the totals of a transfer of everything whose coins do not fit into one transaction, or ""."""
    if not parts[0].coins_left:
        return ""
    network, attempts = parts[0].account.network, [each.attempts.earliest("id") for each in parts]
    paid, fees = sum(each.amount for each in parts), sum(each.fee for each in attempts)
    left = f" Coins that remain: {count}." if (count := parts[-1].coins_left) else ""
    return (
        f"This is transfer 1 of {len(parts)}, and each needs its own approval. Together they spend"
        f" {sum(len(each.inputs) for each in attempts):,} coins, and pay {format_coins(network, paid)} with"
        f" fees of {format_coins(network, fees)}.{left}"
    )


def _describe_cautions(network: str, parts: Sequence[BitcoinTransfer]) -> str:
    """Return what the holders' summary cannot say, because the transaction does not show it."""
    anchors = parts[0].account.coins.filter(outpoint__in=[each.anchor for each in parts]).exclude(pool="")
    wallets = Wallet.objects.filter(pk__in=list(anchors.values_list("pool", flat=True)))
    sentences = [f"The coins come from the wallet “{each.name}” of Cobo's API." for each in wallets]
    if network == "btc-regtest":
        sentences.append(
            "The summary spells bcrt1 addresses with tb1, so their last six characters differ too."
        )
    return " ".join(sentences)


def _find_earlier(form: BitcoinTransferForm) -> BitcoinTransfer | None:
    """Return the transfer of a repeated submission. Raises ServiceError 2040 if that had other values."""
    try:
        return form.build_order().find_existing()
    except ServiceError as error:
        other = BitcoinTransfer.objects.filter(vault=form.vault, external_id=form.one_time_id).first()
        raise ServiceError(error.code, form.explain_reuse(other.pk)) if other else error from None
