"""Form fields for values that people type and paste: amounts, recipients and multi-line text."""

from collections import defaultdict
from collections.abc import Iterable, Sequence
from typing import Any

from django import forms
from django.utils.html import format_html, format_html_join
from django.utils.safestring import SafeString

from wire.codec.client_fields import MAX_EXTERNAL_ID
from wire.policy.address_book import NamedRecipient, NamedToken
from wire.signing.transfer_request import format_amount
from wire.typed_input import PaymentLink, chain_name, parse_amount
from wire.user_input import UserInputError, normalize

_GWEI_DECIMALS = 9


class AmountField(forms.CharField):
    """An amount as text, which the form parses once it knows the asset's decimals.

    It is a text input, because browsers drop or reinterpret a comma in a number input.
    """

    def __init__(self, **options: Any) -> None:
        widget = forms.TextInput(attrs={"inputmode": "decimal", "autocomplete": "off"})
        super().__init__(widget=widget, **options)


class GasPriceField(AmountField):
    """A price per gas that is typed in gwei. Its cleaned value is in wei, or None if it is empty."""

    def clean(self, value: Any) -> Any:
        text = super().clean(value)
        try:
            return parse_amount(text, _GWEI_DECIMALS) if text else None
        except UserInputError as error:
            raise forms.ValidationError(f"The fee {error}.") from None


class ExternalIdField(forms.RegexField):
    default_error_messages = {"invalid": "Use only printable ASCII characters."}

    def __init__(self, **options: Any) -> None:
        super().__init__(
            r"\A[ -~]+\Z", label="External id", max_length=MAX_EXTERNAL_ID, strip=True, **options
        )


class VerbatimTextField(forms.CharField):
    """A text area whose cleaned value is exactly what the browser showed, including surrounding spaces."""

    def __init__(self, **options: Any) -> None:
        super().__init__(strip=False, **options)

    def to_python(self, value: Any) -> Any:
        # A text area holds LF line breaks, and counts each as one character. Browsers submit them as CRLF.
        return (super().to_python(value) or "").replace("\r\n", "\n")


class NoteField(VerbatimTextField):
    """A text area for a note. It is trimmed and in Unicode NFC, which signed objects require."""

    def to_python(self, value: Any) -> Any:
        return normalize("NFC", super().to_python(value)).strip()


class RecipientInput(forms.TextInput):
    """A text input that suggests the names in an address book. `names` has the entries of each name."""

    names: Iterable[Sequence[NamedRecipient]] = ()

    class Media:
        css = {"all": ("console/pay.css",)}
        js = (forms.Script("console/pay.js", type="module"),)

    def __init__(self) -> None:
        super().__init__(
            {"list": "recipient-names", "autocomplete": "off", "autocapitalize": "off", "spellcheck": "false"}
        )

    def render(self, *args: Any, **options: Any) -> SafeString:
        # A template would take a second for 5,000 names.
        suggestions = format_html_join(
            "",
            '<option value="{}" label="{}"></option>',
            ((entries[0].name, _describe_addresses(entries)) for entries in self.names),
        )
        return format_html(
            '{}<datalist id="recipient-names">{}</datalist>'
            '<p id="recipient-addresses" class="q-recipient-addresses" aria-live="polite"></p>',
            super().render(*args, **options),
            suggestions,
        )


class RecipientField(forms.CharField):
    def __init__(self) -> None:
        super().__init__(
            label="Recipient",
            help_text="Type a name from the address book, or paste an address or a payment link.",
            max_length=500,
            widget=RecipientInput,
            error_messages={"required": "Choose a recipient from the address book, or paste an address."},
        )


def parse_linked_amount(text: str, asset: NamedToken, link: PaymentLink) -> int:
    """Return the typed amount or the payment link's, which must agree. Raises `ValidationError`."""
    if not text:
        if link.amount is None:
            raise forms.ValidationError({"amount": f"Enter the amount of {asset.symbol} to pay."})
        return link.amount
    try:
        amount = parse_amount(text, asset.decimals)
    except UserInputError as error:
        raise forms.ValidationError({"amount": f"The amount of {asset.symbol} {error}."}) from None
    if link.amount is not None and link.amount != amount:
        problem = (
            f"The payment link asks for {format_amount(link.amount, asset.decimals)} {asset.symbol}. "
            f"Leave the amount empty to pay that, or enter only the address {link.address}."
        )
        raise forms.ValidationError({"amount": problem})
    return amount


def _describe_addresses(entries: Sequence[NamedRecipient]) -> str:
    """Return a phrase such as "0x5290... on Ethereum, Base" for each address of one name."""
    chains = defaultdict(list)
    for entry in entries:
        chains[entry.address].append(chain_name(entry.chain))
    return "; ".join(f"{address} on {', '.join(names)}" for address, names in chains.items())
