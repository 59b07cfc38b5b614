"""The form that puts a contract and its descriptor into a draft, and the preview of that descriptor."""

from typing import Any

from django import forms
from django.contrib import messages
from django.http import HttpRequest, HttpResponse, HttpResponseRedirect
from django.urls import reverse

from chains.erc7730.descriptor import MAX_BYTES
from quorate.console.address_book.drafts import Draft, load_draft
from quorate.console.address_book.edits import content_id
from quorate.console.address_book.entry_forms import EntryForm, draft_lead, open_draft
from quorate.console.address_book.table_pages import OUTDATED_ROW, READ_SCOPE, find_row, table_url
from quorate.console.address_book.tables import CONTRACTS, RECIPIENTS, TOKENS, Row
from quorate.console.forms.base import form_view
from quorate.console.vaults.vault_forms import require_vault_member
from vaults import policies
from vaults.descriptor_input import import_files
from wire.codec.fields import WireError
from wire.intents.sign_batch import MAX_MESSAGE_BYTES
from wire.policy.address_book import AddressBook, NamedContract
from wire.policy.contract_descriptors import ContractDescriptors
from wire.summaries.descriptions import Describer
from wire.summaries.descriptor_previews import outline_descriptors
from wire.summaries.facts import NO_PROOF
from wire.typed_input import chain_name
from wire.user_input import UserInputError, read_text

_PREVIEW = "address_book/descriptor"


class _MultipleFileInput(forms.FileInput):
    allow_multiple_selected = True


class _DescriptorFilesField(forms.FileField):
    """A field for several files, whose value is their attachment, or None if no file was chosen."""

    widget = _MultipleFileInput(attrs={"accept": ".json,application/json"})

    def clean(self, data: Any, initial: Any = None) -> ContractDescriptors | None:
        texts: dict[str, str] = {}
        for file in data or ():
            if file.name in texts:
                raise forms.ValidationError(f"Two files have the name {file.name}. Rename one of them.")
            if file.size > MAX_BYTES:
                raise forms.ValidationError(f"{file.name} is larger than {MAX_BYTES:,} bytes.")
            try:
                texts[file.name] = read_text(file.read())
            except UserInputError as error:
                raise forms.ValidationError(f"{file.name} {error}.") from None
        try:
            return import_files(texts, "files") if texts else None
        except WireError as error:
            raise forms.ValidationError(f"The descriptor {error.message}.") from None


class ContractForm(EntryForm):
    """The form for one contract. `uploaded` is the new descriptor, which the caller must store."""

    def __init__(self, post_data: Any, files: Any, draft: Draft, original: Row) -> None:
        super().__init__(post_data, draft, CONTRACTS, original, files)
        self.uploaded: ContractDescriptors | None = None
        self.fields["name"].help_text = "Approvers see this name when the vault calls the contract."
        del self.fields["descriptor"]
        self.fields["asset"].required = False
        self.fields[
            "asset"
        ].help_text = "Only for an ERC-4626 contract: the symbol of the token that it takes."
        has_descriptor = bool(original and original[3])
        self.fields["files"] = _DescriptorFilesField(
            label="New descriptor files" if has_descriptor else "Descriptor files",
            help_text="Choose ERC-7730 descriptors together with the files that they include, or a JSON ABI. "
            + (
                "They replace the current descriptor. Choose no file to keep it."
                if has_descriptor
                else "A contract that Quorate decodes itself, such as WETH, needs no file."
            ),
            required=False,
        )
        if has_descriptor:
            self.fields["remove_descriptor"] = forms.BooleanField(
                label="Remove the descriptor", required=False
            )

    def clean(self) -> dict[str, Any]:
        values = self.cleaned_data
        self.uploaded = values.get("files")
        if self.uploaded and values.get("remove_descriptor"):
            self.add_error("remove_descriptor", "Either choose new files or remove the descriptor.")
        kept = self._original[3] if self._original and not values.get("remove_descriptor") else ""
        values["descriptor"] = self.uploaded.hash.hex() if self.uploaded else kept
        super().clean()
        if not self.errors:
            self._check_with_address_book()
        return values

    def _check_with_address_book(self) -> None:
        """Add an error if the contract clashes with a recipient's name, or does not fit its descriptor."""
        lists = {
            "payees": RECIPIENTS.to_json(self._draft[RECIPIENTS].rows),
            "tokens": TOKENS.to_json(self._draft[TOKENS].rows) if self.row[4] else [],
            "contracts": CONTRACTS.to_json([self.row]),
        }
        try:
            book = AddressBook.from_json(lists)
            policies.with_descriptors(
                self._draft.vault.id, book, filter(None, [self.uploaded])
            ).check_descriptors()
        except WireError as error:
            if error.field.endswith(".descriptor"):
                self.add_error("files", f"The descriptor {error.message}.")
            elif error.field.endswith(".asset"):
                self.add_error("asset", f"The asset {error.message}.")
            else:
                self.add_error("name", f"The name {error.message}.")


@form_view
def edit_contract(request: HttpRequest, vault_id: str) -> HttpResponse:
    """Add a contract to the draft, or change the one that the query parameter `row` names."""
    ctx, vault = require_vault_member(request, vault_id)
    row_id, back = request.GET.get("row"), table_url(vault, CONTRACTS)
    with open_draft(ctx, vault) as draft:
        original = find_row(draft[CONTRACTS].rows, row_id) if row_id else ()
        if original is None:
            messages.warning(request, OUTDATED_ROW)
            return HttpResponseRedirect(back)
        form = ContractForm(ctx.post_data, request.FILES or None, draft, original)
        if form.is_valid():
            if form.uploaded:
                policies.store_attachments(vault, [form.uploaded.encode().decode()])
            form.save(request)
            preview = f"{reverse('desk:book_descriptor', args=[vault.id])}?row={content_id(form.row)}"
            return HttpResponseRedirect(preview if form.uploaded else back)
    return ctx.render_form(
        form,
        title=f"{'Edit' if original else 'Add a'} contract",
        lead=draft_lead(vault),
        button="Save to draft",
        back=back,
    )


class ExampleForm(forms.Form):
    """The form for call data with which a member tries a descriptor."""

    call_data = forms.CharField(
        label="Call data",
        help_text="Paste the input data of a transaction to this contract, as a block explorer shows it.",
        max_length=2 * MAX_MESSAGE_BYTES + 2,
        widget=forms.Textarea(attrs={"rows": 4, "spellcheck": "false"}),
    )

    def clean_call_data(self) -> bytes:
        try:
            return bytes.fromhex(self.cleaned_data["call_data"].lower().removeprefix("0x"))
        except ValueError:
            raise forms.ValidationError("Enter the call data in hex, such as 0xa9059cbb….") from None


@form_view
def preview_descriptor(request: HttpRequest, vault_id: str) -> HttpResponse:
    """Show what approvers will read about a contract's calls. A POST only renders an example."""
    ctx, vault = require_vault_member(request, vault_id, READ_SCOPE)
    draft, back = load_draft(vault, ctx.member), table_url(vault, CONTRACTS)
    row = find_row(draft[CONTRACTS].rows, request.GET.get("row", ""))
    if row is None or not row[3]:
        problem = "The contract has changed since you opened the page. Choose it again in the table."
        return ctx.render(_PREVIEW, title="No descriptor to preview", problem=problem, back=back)
    name, chain, address, descriptor, _ = row
    contract = NamedContract(name, chain, address, bytes.fromhex(descriptor))
    try:
        book = policies.with_descriptors(vault.id, draft.build_book())
        preview = outline_descriptors(book.loader.load(ContractDescriptors, contract.descriptor))
    except WireError as error:
        problem = f"Correct the address book in your draft first: {error}."
        return ctx.render(_PREVIEW, title="No descriptor to preview", problem=problem, back=back)
    form, example = ExampleForm(ctx.post_data), None
    if form.is_valid():
        example = Describer(book).describe_example(contract, form.cleaned_data["call_data"])
        if example is None:
            form.add_error("call_data", "The descriptor does not have the function that this data calls.")
    return ctx.render_form(
        form,
        _PREVIEW,
        title=f"What approvers will read for {name}",
        contract=contract,
        network=chain_name(chain),
        descriptor=descriptor,
        preview=preview,
        example=example,
        caution=NO_PROOF,
        back=back,
    )
