"""Forms for importing and exporting a whole private key. The user pastes the output of a node's command."""

from typing import Any

from django import forms
from django.http import HttpRequest, HttpResponse
from django.urls import reverse

from foundation.app_settings import app_settings
from quorate.console.forms.base import form_view
from quorate.console.forms.guided_flow import render_obstacle
from quorate.console.forms.holder_fields import HoldersForm, create_chosen_group, offer_nodes
from quorate.console.requests.request_actions import RequestForm, preview_or_submit
from quorate.console.vaults.key_change_context import load_key_change_context
from quorate.console.vaults.node_exclusions import list_exclusions
from quorate.console.vaults.vault_forms import find_first_key_obstacle, require_vault_member
from tss.api.key_import import KeyImportBody
from tss.models import RequestType, TssRequest
from vaults.errors import invalid
from vaults.models import GroupType
from wire.codec.canonical_json import CanonicalError, parse_json
from wire.codec.fields import WireError
from wire.intents.key_import_export import ExportRecipient

_MAX_BYTES = 16_384


class NodeOutputForm(RequestForm):
    """The base form with a field for the output of a node's command."""

    printed = forms.CharField(
        label="Output of the command", max_length=_MAX_BYTES, widget=forms.Textarea(attrs={"rows": 6})
    )
    field_order: tuple[str, ...] = ("printed", "description")


def _parse_node_output(
    text: str, record_type: type[KeyImportBody] | type[ExportRecipient], command: str
) -> Any:
    """Parse the pasted output of `command` as a `record_type`. Raises ServiceError 2006."""
    try:
        return record_type.from_json(parse_json(text.encode(), max_bytes=_MAX_BYTES), "printed")
    except CanonicalError, WireError:
        raise invalid(
            "printed", f"this is not the output of `{command}`. Paste the complete output"
        ) from None


@form_view
def export_key(request: HttpRequest, vault_id: str) -> HttpResponse:
    """Create an Export request for the recipient whose offer the user has pasted."""
    ctx, vault = require_vault_member(request, vault_id)
    command = f"{app_settings.SIGNER_COMMAND} export offer {vault.id}"

    def create(values: dict[str, Any]) -> TssRequest:
        recipient = _parse_node_output(values["printed"], ExportRecipient, command)
        return ctx.create_request(
            vault, RequestType.EXPORT, recipient=recipient, description=values["description"]
        )

    return preview_or_submit(
        ctx,
        NodeOutputForm(ctx.post_data),
        create,
        title=f"Export the private key of {vault.name}",
        lead="The recipient will be able to sign alone for every address of this vault, and this cannot be "
        "undone. Run this command on the recipient's node to create the key that decrypts the export:",
        command=command,
        back=reverse("admin:vault", args=[vault.id]),
    )


class ImportKeyForm(NodeOutputForm, HoldersForm):
    """The form for importing a key, with the holders and threshold of the new Main group."""

    field_order: tuple[str, ...] = ("printed", "key_share_holders", "threshold", "description")


@form_view
def import_key(request: HttpRequest, vault_id: str) -> HttpResponse:
    """Create a Main group and an Import request, which gives an empty vault an existing private key."""
    ctx, vault = require_vault_member(request, vault_id)
    command = f"{app_settings.SIGNER_COMMAND} import bring {vault.id} --curve secp256k1"
    title, back = f"Import a private key into {vault.name}", reverse("admin:vault", args=[vault.id])
    state = load_key_change_context(ctx, vault)
    if obstacle := find_first_key_obstacle(state):
        return render_obstacle(ctx, obstacle, title=title, back=back)

    def create(values: dict[str, Any]) -> TssRequest:
        imported_keys = _parse_node_output(values["printed"], KeyImportBody, command).imported_keys()
        group = create_chosen_group(ctx, vault, GroupType.MAIN, values)
        return ctx.create_request(
            vault,
            RequestType.IMPORT,
            target_group_id=str(group.id),
            brought=imported_keys,
            description=values["description"],
        )

    return preview_or_submit(
        ctx,
        ImportKeyForm(ctx.post_data, offer_nodes(ctx, list_exclusions([state.vault]))),
        create,
        title=title,
        lead="Anyone who has the private key today can still use it after the import. One holder loads the "
        "key into their node with this command. Paste its output below.",
        command=command,
        back=back,
    )
