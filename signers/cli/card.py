"""The `card` commands, which set the holder's passkeys and approval method (R7, R10)."""

from pathlib import Path

import click

from signers.cli.context import CliContext, pass_context
from signers.coordinator.transport import TransportError
from signers.errors import NodeError, sanitize
from signers.input_files import read_json
from signers.store.identity import format_fingerprint
from signers.workflow.node import SignerNode
from wire.codec.canonical_json import CanonicalError
from wire.codec.fields import WireError
from wire.holders.fingerprint import parse_fingerprint
from wire.holders.holder_card import VOTE_METHODS, HolderCard
from wire.holders.passkey_credential import PasskeyCredential


@click.group()
def card() -> None:
    """Manage this holder's passkeys and approval method."""


@card.command()
@pass_context
def show(context: CliContext) -> None:
    """Print the card's version, method and passkeys.

    Needs no password.
    """
    with context.open_node_store() as store:
        own_card = store.card()
    click.echo(f"version {own_card.version}, approval method: {own_card.method}")
    for credential in own_card.credentials:
        _print_credential(credential)


@card.command("add-passkey")
@click.argument("file", type=click.Path(path_type=Path), help="The passkey's public data, as a JSON file.")
@click.option(
    "--yes",
    is_flag=True,
    help="Do not ask for confirmation, because you have already compared the fingerprint.",
)
@pass_context
def add_passkey(context: CliContext, file: Path, yes: bool) -> None:
    """Allow the passkey in FILE to approve for this holder.

    Download FILE from your account page in the web console.
    """
    try:
        credential = PasskeyCredential.from_json(read_json(file))
    except (CanonicalError, WireError) as error:
        raise NodeError("bad_passkey", f"{file.name}: {error}") from None
    _print_credential(credential)
    with context.unlock_node() as node:
        if not yes:
            click.confirm(
                "Does your account page, opened on another device, show the same fingerprint?", abort=True
            )
        _publish_card(node, node.add_passkey(credential))


@card.command("remove-passkey")
@click.argument(
    "fingerprint", help="The passkey's fingerprint, in quotes: the code, or the start of the code."
)
@pass_context
def remove_passkey(context: CliContext, fingerprint: str) -> None:
    """Remove the passkey with this FINGERPRINT.

    The passkey can no longer approve for this holder. `card show` lists the fingerprints.
    """
    with context.unlock_node() as node:
        _publish_card(node, node.remove_passkey(parse_fingerprint(fingerprint)))


@card.command()
@click.argument("method", type=click.Choice(VOTE_METHODS), help="The new approval method.")
@pass_context
def method(context: CliContext, method: str) -> None:
    """Set this holder's approval method.

    With `node`, an approval needs only this node. With `passkey`, it needs this node and a passkey. With
    `both`, it also needs your confirmation on this node.
    """
    with context.unlock_node() as node:
        _publish_card(node, node.set_method(method))


def _publish_card(node: SignerNode, own_card: HolderCard) -> None:
    """Send the updated card to the coordinator, and print whether it was delivered."""
    summary = f"The card is now at version {own_card.version}, with the approval method `{own_card.method}`."
    try:
        node.deliver()
    except TransportError as error:
        click.echo(
            f"{summary} The coordinator has not received it yet ({error.message}). The running node will try"
            " again.",
            err=True,
        )
        return
    except NodeError as error:
        click.echo(f"{summary} It was not delivered: {error.message}.", err=True)
        return
    click.echo(summary)


def _print_credential(credential: PasskeyCredential) -> None:
    click.echo(sanitize(f"passkey      {credential.label or '(no name)'}, {credential.algorithm}"))
    click.echo(f"  site         {credential.rp_id}, on {', '.join(credential.origins)}")
    click.echo(format_fingerprint(credential.fingerprint(), indent=2))
