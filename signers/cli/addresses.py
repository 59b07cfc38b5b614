"""The `addresses` command: derives a vault's addresses on the node, to check the coordinator's list (R3)."""

import json
from base64 import b64encode
from typing import Any

import click

from chains.address_types import ADDRESS_TYPES, COSMOS_PREFIX
from signers.cli.arguments import vault_argument
from signers.cli.context import CliContext, await_first_key, pass_context
from signers.errors import NodeError, format_utc
from signers.store.store import NodeStore
from wire.address_list import DEFAULT_COUNT, MAX_COUNT, AddressQuery, list_addresses
from wire.codec.fields import WireError


@click.command()
@vault_argument
@click.option(
    "--chain",
    required=True,
    type=click.Choice(list(ADDRESS_TYPES), case_sensitive=False),
    help="The chain to derive addresses for.",
)
@click.option(
    "--type",
    default="",
    help="The address type. For btc: p2wpkh (default), p2tr, p2sh-p2wpkh or p2pkh. For sol: ed25519-cobo.",
)
@click.option(
    "--path", default="", help="Derive below this path, such as m/0, instead of the chain's usual path."
)
@click.option("--prefix", default="", help=f"The address prefix of a Cosmos chain. Default: {COSMOS_PREFIX}.")
@click.option("--from", "first", default=0, help="The index of the first address.")
@click.option(
    "--count", default=DEFAULT_COUNT, show_default=True, help=f"The number of addresses, at most {MAX_COUNT}."
)
@click.option("--json", "as_json", is_flag=True, help="Print JSON in the format of the coordinator's API.")
@click.option(
    "--attest",
    is_flag=True,
    help="Print JSON that includes the certificate signed by all holders' nodes, so that payers can verify"
    " the addresses.",
)
@pass_context
def addresses(context: CliContext, /, vault: str, as_json: bool, attest: bool, **query: Any) -> None:
    """Print the addresses of VAULT.

    The addresses are derived from the root keys in this node's own store.
    """
    with context.unlock_node() as node:
        await_first_key(node.store, vault)
        anchor_record = node.store.anchors.get(vault, node.data_key)
        exported_at = node.store.anchors.exported().get(vault)
        attested = {"attested": _build_attestation(node.store, vault)} if attest else {}
    if anchor_record is None:
        raise NodeError("no_anchor", f"this node does not know vault {vault}")
    roots = [key.extended() for key in anchor_record.anchor.root_keys]
    try:
        listing = list_addresses(roots, AddressQuery(**query))
    except WireError as error:
        raise click.BadParameter(error.message, param_hint=f"--{error.field}") from None
    if exported_at:
        click.echo(
            f"EXPORTED {format_utc(exported_at)}: anyone who has the private key can sign alone. Do not send"
            " funds to these addresses.",
            err=True,
        )
    if as_json or attest:
        click.echo(json.dumps(listing | attested))
        return
    for row in listing["addresses"]:
        click.echo(f"{row['path']:<18} {row['address']}")
    for descriptor in listing["descriptors"]:
        click.echo(descriptor)


def _build_attestation(store: NodeStore, vault: str) -> dict[str, str]:
    """Return the certificate of this node's shares of `vault`, and the manifest that lists its signers.

    Raises NodeError `no_share`.
    """
    for record in store.shares.active():
        request = store.requests.get(record.digest) if record.vault_id == vault else None
        if request:
            return {"certificate": b64encode(record.certificate).decode(), "manifest": request.manifest}
    raise NodeError(
        "no_share",
        f"this node has not taken part in creating the active shares of vault {vault}: ask another holder",
    )
