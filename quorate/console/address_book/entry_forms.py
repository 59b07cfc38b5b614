"""The forms that put rows into a draft of the address book: one entry, a CSV file, or token presets."""

from collections.abc import Sequence
from contextlib import AbstractContextManager, nullcontext
from typing import Any

from django import forms
from django.contrib import messages
from django.http import Http404, HttpRequest, HttpResponse, HttpResponseRedirect
from django.template.defaultfilters import pluralize
from django.utils.text import get_text_list

from chains.address_validation import ADDRESS_VALIDATORS
from chains.evm_networks import COIN_DECIMALS, KNOWN_CHAINS, TEST_NETWORKS
from quorate.console.address_book.csv_files import MAX_FILE_SIZE, ImportMode, import_rows
from quorate.console.address_book.drafts import Draft, edit_draft, load_draft
from quorate.console.address_book.edits import EditedTable, RowIndex
from quorate.console.address_book.presets import PRESETS
from quorate.console.address_book.table_pages import OUTDATED_ROW, chosen_table, find_row, table_url
from quorate.console.address_book.tables import (
    CONTRACTS,
    NUMBER_COLUMNS,
    RECIPIENTS,
    TIERS,
    TOKENS,
    CellError,
    ParseContext,
    Row,
    Table,
)
from quorate.console.forms.base import MemberContext, form_view
from quorate.console.forms.csv_upload import CsvUploadForm, RowsField
from quorate.console.vaults.vault_forms import require_vault_member
from vaults.models import Vault
from wire.typed_input import chain_name

_BITCOIN_TEST = "Bitcoin's test networks"
_MAIN_NETWORKS = (*KNOWN_CHAINS, *(chain for chain in ADDRESS_VALIDATORS if chain != _BITCOIN_TEST))
_TEST_NETWORKS = (*TEST_NETWORKS, _BITCOIN_TEST)
_OTHER_NETWORK = "other"
_HELP_TEXTS = {
    "name": "Approvers see this name. Use the same name for a recipient's addresses on other networks.",
    "address": "Paste the address, and compare all of it with a source that you trust.",
    "memo": "Only for Solana, Tron and Cosmos: the memo or tag that the recipient, such as an exchange, asks "
    "for. A payment without exactly this memo does not count as a payment to the recipient.",
    "contract": "Copy it from the issuer's documentation. On Cosmos, enter the denomination. Leave it empty "
    "to name the coin of an EVM chain.",
    "decimals": "The issuer's documentation has this number. With a wrong number, every amount is wrong.",
    "amount": "A payment above this amount needs the approvals below. Network fees count too.",
    "approvals": "The holders of the group that signs who must approve, at least 2. Limits with the same "
    "numbers form one tier.",
    "people": "Optional: how many people outside that group must approve too. They are Main holders and the "
    "vault's approvers. Use this if servers sign, and people should decide on large payments.",
}
_COIN_SYMBOL_HELP = (
    "Limits add up by symbol, across all networks. If this coin has no value, use a symbol such as testETH, "
    "so that it does not share the limits of a real coin."
)
_EXAMPLES = {
    RECIPIENTS: "name,network,address\nAcme Ltd,Ethereum,0x…",
    TOKENS: "symbol,network,contract,decimals\nUSDC,Ethereum,0x…,6",
    CONTRACTS: "name,network,address,descriptor\nWETH,Ethereum,0x…,",
    TIERS: "amount,asset,approvals\n20000,USDC,3\n5,ETH,3",
}


class EntryForm(forms.Form):
    """The form for one row of a table. `original` is the row that is edited, or () for a new row."""

    def __init__(self, post_data: Any, draft: Draft, table: Table, original: Row, files: Any = None) -> None:
        names = [column.name for column in table.columns]
        super().__init__(post_data, files, initial=dict(zip(names, original, strict=False)))
        self._draft, self._table, self._original = draft, table, original
        self.row: Row = ()
        self._coins = _list_unlisted_coins(draft) if table is TIERS else {}
        self._symbols = [*draft.symbols, *sorted(self._coins)]
        for column in table.columns:
            options: dict[str, Any] = {"label": column.label, "help_text": _HELP_TEXTS.get(column.name, "")}
            if column.name == "chain":
                self._add_network_fields()
            elif table is TIERS and column.name == "symbol":
                choices = [("", "Choose an asset"), *((symbol, symbol) for symbol in self._symbols)]
                options["help_text"] = "To list another token here, add it under Tokens first."
                self.fields[column.name] = forms.CharField(widget=forms.Select(choices=choices), **options)
            else:
                self.fields[column.name] = forms.CharField(
                    required=column.name != "contract" and not column.is_optional,
                    max_length=500,
                    widget=_widget(column.name),
                    **options,
                )

    def _add_network_fields(self) -> None:
        in_use = {row[1] for table in (RECIPIENTS, TOKENS, CONTRACTS) for row in self._draft[table].rows}
        others = sorted(in_use.difference(_MAIN_NETWORKS, _TEST_NETWORKS))
        choices: list[Any] = [
            ("", "Choose a network"),
            ("Main networks", _network_choices(_MAIN_NETWORKS)),
            ("Test networks", _network_choices(_TEST_NETWORKS)),
            (
                "Other networks",
                [*_network_choices(others), (_OTHER_NETWORK, "Another network (enter it below)")],
            ),
        ]
        self.fields["chain"] = forms.CharField(label="Network", widget=forms.Select(choices=choices))
        self.fields["other_chain"] = forms.CharField(
            label="Other network",
            help_text="Only if the network is not listed: the id of an EVM chain, such as 42170, or a Cosmos "
            "chain, such as cosmoshub-4 (Cosmos).",
            required=False,
            max_length=100,
        )

    def clean(self) -> dict[str, Any]:
        values = self.cleaned_data
        is_other = values.get("chain") == _OTHER_NETWORK
        if values.get("other_chain") and not is_other:
            self.add_error("other_chain", "Choose “Another network” above, or leave this field empty.")
        if self.errors:
            return values
        try:
            cells = values | ({"chain": values["other_chain"]} if is_other else {})
            self.row = self._table.parse(cells, ParseContext(self._symbols))
            _check_fits(self._draft[self._table], self.row, self._original)
        except CellError as error:
            field = "other_chain" if is_other and error.column == "chain" else error.column
            subject = "number of " if field in ("decimals", "approvals", "people") else ""
            self.add_error(
                field, f"The {subject}{self._table.column(error.column).headings[0]} {error.message}."
            )
        return values

    def save(self, request: HttpRequest) -> None:
        """Put the row into the locked draft, and tell the member what happened."""
        edited, label = self._draft[self._table], self._table.label(self.row)
        if self.row in edited.rows:
            messages.info(request, f"“{label}” is already listed, so nothing changed.")
        else:
            self._draft.save(self._table, edited.changed(remove=[self._original], add=[self.row]))
            messages.success(request, f"“{label}” is in your draft.")
        if coin := self._coins.get(self.row[1]):
            self._draft.save(TOKENS, self._draft[TOKENS].changed(add=[coin]))
            messages.info(request, f"Your draft also lists {coin[0]} under Tokens, which a tier needs.")


def _list_unlisted_coins(draft: Draft) -> dict[str, Row]:
    """Return a token row for each well-known coin that nodes accept in a tier only once it is listed.

    One network's row is enough, because the coin keeps the same symbol on its other networks.
    """
    taken = {symbol.lower() for symbol in draft.symbols}
    coins = (each for each in reversed(PRESETS) if not each.contract and each.symbol.lower() not in taken)
    return {each.symbol: each.row for each in coins if not draft[TOKENS].index.clashes(each.row)}


def _widget(column: str) -> forms.Widget:
    attributes = {"autocomplete": "off", "spellcheck": "false"}
    if column in ("address", "contract"):
        # A text area shows the whole address even on a phone.
        return forms.Textarea(attrs=attributes | {"rows": "2"})
    is_number = column in NUMBER_COLUMNS
    return forms.TextInput(attrs=attributes | ({"inputmode": "decimal"} if is_number else {}))


def _network_choices(chains: Sequence[str]) -> list[tuple[str, str]]:
    return [(chain, chain_name(chain)) for chain in chains]


def _check_fits(edited: EditedTable, row: Row, original: Row = ()) -> None:
    """Raise `CellError` unless the table can have `row` in place of `original`. It may be a repetition."""
    table, others = edited.table, [each for each in edited.rows if each != original]
    if not original and row in others:
        return
    for column, other in RowIndex(table, others).clashes(row).items():
        raise CellError(column, f"is already used by “{table.label(other)}”; edit that entry instead")
    for lookalike, error in table.find_lookalikes([*others, row]):
        if lookalike == row:
            raise error
    if not original and len(others) >= table.max_rows:
        raise CellError(
            table.columns[0].name,
            f"cannot be added, because a vault can have {table.max_rows:,} {table.noun}s; remove one first",
        )


def draft_lead(vault: Vault) -> str:
    return f"This goes into your draft for {vault.name}. Nothing takes effect until you submit the draft."


def open_draft(ctx: MemberContext, vault: Vault) -> AbstractContextManager[Draft]:
    """Return the member's draft, which is locked for a POST and only read for a GET."""
    if ctx.post_data is None:
        return nullcontext(load_draft(vault, ctx.member))
    return edit_draft(vault, ctx.member)


@form_view
def edit_entry(request: HttpRequest, vault_id: str) -> HttpResponse:
    """Add a row to the draft, or change the row that the query parameter `row` names.

    The parameter `coin_of` fills in a new token for the coin of the EVM chain with this id.
    """
    ctx, vault = require_vault_member(request, vault_id)
    table, row_id = chosen_table(request), request.GET.get("row")
    if table is CONTRACTS:
        raise Http404("table")  # Contracts have their own form, in `contract_form.py`.
    with open_draft(ctx, vault) as draft:
        original = find_row(draft[table].rows, row_id) if row_id else ()
        if original is None:
            messages.warning(request, OUTDATED_ROW)
            return HttpResponseRedirect(table_url(vault, table))
        form = EntryForm(ctx.post_data, draft, table, original)
        if table is TOKENS and not original and (chain_id := request.GET.get("coin_of")):
            form.initial = {"chain": _OTHER_NETWORK, "other_chain": chain_id, "decimals": COIN_DECIMALS}
            form.fields["symbol"].help_text = _COIN_SYMBOL_HELP
        if form.is_valid():
            form.save(request)
            return HttpResponseRedirect(table_url(vault, table))
    return ctx.render_form(
        form,
        title=f"{'Edit' if original else 'Add a'} {table.noun}",
        lead=draft_lead(vault),
        button="Save to draft",
        back=table_url(vault, table),
    )


class ImportForm(CsvUploadForm):
    """The form for importing one table of the address book."""

    rows = RowsField(MAX_FILE_SIZE)
    mode = forms.ChoiceField(
        label="Existing entries",
        choices=(
            (ImportMode.ADD.value, "Only add: existing entries stay as they are"),
            (ImportMode.UPDATE.value, "Add and update: the file overwrites entries that it also has"),
            (ImportMode.REPLACE.value, "Replace all: entries that are not in the file are removed"),
        ),
        initial=ImportMode.ADD.value,
        widget=forms.RadioSelect,
    )
    field_order = ("file", "rows", "skipped_columns", "mode")

    def __init__(self, post_data: Any, files: Any, draft: Draft, table: Table) -> None:
        self._draft, self._table = draft, table
        self.result: list[Row] = []
        super().__init__(self.copy_file(post_data, files))
        required = get_text_list([each.headings[0] for each in table.columns if not each.is_optional], "and")
        optional = "".join(
            f" The column {each.headings[0]} is optional." for each in table.columns if each.is_optional
        )
        self.fields["file"].help_text = f"The file needs the columns {required}.{optional}"
        self.fields["rows"].widget.attrs["placeholder"] = _EXAMPLES[table]
        if table is not TIERS:
            del self.fields["decimal_mark"]

    def clean(self) -> dict[str, Any]:
        values = self.cleaned_data
        if self.errors:
            return values

        def parse(text: str, *choices: Any) -> list[Row]:
            return import_rows(self._draft, self._table, text, ImportMode(values["mode"]), *choices)

        self.result = self.parse_rows(parse, "Nothing was imported.") or []
        return values


@form_view
def import_table(request: HttpRequest, vault_id: str) -> HttpResponse:
    """Put the rows of a CSV file into the draft, either all of them or none."""
    ctx, vault = require_vault_member(request, vault_id)
    table = chosen_table(request)
    # The file is checked before the transaction, because on SQLite every other write would wait for that.
    unlocked = load_draft(vault, ctx.member)
    form = ImportForm(ctx.post_data, request.FILES, unlocked, table)
    if form.is_valid():
        with edit_draft(vault, ctx.member) as draft:
            if draft.version != unlocked.version:
                form = ImportForm(form.data, {}, draft, table)
            if form.is_valid():
                before = draft[table].rows
                draft.save(table, draft[table].changed(remove=before, add=form.result))
                messages.success(request, _describe_import(table, before, form.result))
                return HttpResponseRedirect(table_url(vault, table))
    return ctx.render_form(
        form,
        title=f"Import {table.title.lower()}",
        lead=draft_lead(vault),
        button="Import to draft",
        back=table_url(vault, table),
    )


def _describe_import(table: Table, before: Sequence[Row], after: Sequence[Row]) -> str:
    edits = EditedTable(table, before, ()).changed(remove=before, add=after)
    if not edits:
        return "The file matches the existing entries, so nothing changed."
    added, removed = sum(not edit.before for edit in edits), sum(not edit.after for edit in edits)
    return (
        f"The file is in your draft: {added:,} added, {len(edits) - added - removed:,} changed and"
        f" {removed:,} removed."
    )


class PresetForm(forms.Form):
    """The form for choosing well-known tokens."""

    presets = forms.MultipleChoiceField(
        choices=[(preset.id, preset.id) for preset in PRESETS],
        error_messages={"required": "Select at least one token."},
    )

    def __init__(self, post_data: Any, tokens: EditedTable) -> None:
        super().__init__(post_data)
        self._tokens = tokens
        self.rows: list[Row] = []

    def clean_presets(self) -> list[str]:
        chosen: list[str] = self.cleaned_data["presets"]
        self.rows = [each.row for each in PRESETS if each.id in chosen and each.row not in self._tokens.rows]
        for row in self.rows:
            for other in self._tokens.index.clashes(row).values():
                raise forms.ValidationError(
                    f"{TOKENS.label(row)} cannot be added, because “{TOKENS.label(other)}” has its symbol"
                    " or its contract. Remove that token first."
                )
        if len(self._tokens.rows) + len(self.rows) > TOKENS.max_rows:
            raise forms.ValidationError(f"A vault can have {TOKENS.max_rows} tokens. Select fewer tokens.")
        return chosen


@form_view
def add_presets(request: HttpRequest, vault_id: str) -> HttpResponse:
    """Add well-known stablecoins and coins to the draft."""
    ctx, vault = require_vault_member(request, vault_id)
    with open_draft(ctx, vault) as draft:
        tokens = draft[TOKENS]
        form = PresetForm(ctx.post_data, tokens)
        if form.is_valid():
            draft.save(TOKENS, tokens.changed(add=form.rows))
            count = len(form.rows)
            messages.success(request, f"{count} token{pluralize(count, ' was,s were')} added to your draft.")
            return HttpResponseRedirect(table_url(vault, TOKENS))
    offers = [
        {
            "preset": preset,
            "network": chain_name(preset.chain),
            "is_test": preset.chain in TEST_NETWORKS,
            "is_listed": preset.row in tokens.rows,
            "is_chosen": preset.id in request.POST.getlist("presets"),
        }
        for preset in PRESETS
    ]
    return ctx.render_form(
        form,
        "address_book/presets",
        title="Add well-known tokens",
        vault=vault,
        main_offers=[offer for offer in offers if not offer["is_test"]],
        test_offers=[offer for offer in offers if offer["is_test"]],
        back=table_url(vault, TOKENS),
    )
