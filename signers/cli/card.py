"""The `card` commands, which set the holder's passkeys and approval method (R7, R10)."""

from pathlib import Path

import click

from signers.cli.context import CliContext, pass_context
from signers.coordinator.transport import TransportError
from signers.errors import NodeError, sanitize
from signers.input_files import read_json
from signers.workflow.node import SignerNode
from wire.canonical_json import CanonicalError
from wire.fields import WireError
from wire.holder_card import VOTE_METHODS, HolderCard
from wire.passkey_credential import PasskeyCredential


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
    click.echo(f"version {own_card.version}, votes by {own_card.method}")
    for credential in own_card.credentials:
        _print_credential(credential)


@card.command("add-passkey")
@click.argument("file", type=click.Path(path_type=Path))
@click.option("--yes", is_flag=True, help="The words were compared already.")
@pass_context
def add_passkey(context: CliContext, file: Path, yes: bool) -> None:
    """Allow the passkey in FILE to vote for this holder.

    Download FILE from your account page.
    """
    try:
        credential = PasskeyCredential.from_json(read_json(file))
    except (CanonicalError, WireError) as error:
        raise NodeError("bad_passkey", f"{file.name}: {error}") from None
    _print_credential(credential)
    with context.unlock_node() as node:
        if not yes:
            click.confirm("Does the account page, on another device, show these words?", abort=True)
        _publish_card(node, node.add_passkey(credential))


@card.command("remove-passkey")
@click.argument("fingerprint")
@pass_context
def remove_passkey(context: CliContext, fingerprint: str) -> None:
    """Remove the passkey with this FINGERPRINT.

    The passkey can no longer vote for this holder. FINGERPRINT is in hex, and a prefix is enough.
    """
    with context.unlock_node() as node:
        _publish_card(node, node.remove_passkey("".join(fingerprint.split()).lower()))


@card.command()
@click.argument("method", type=click.Choice(VOTE_METHODS))
@pass_context
def method(context: CliContext, method: str) -> None:
    """Set what a vote of this holder requires.

    A vote can require the node alone, the node and a passkey, or both of these and a confirmation on this
    node.
    """
    with context.unlock_node() as node:
        _publish_card(node, node.set_method(method))


def _publish_card(node: SignerNode, own_card: HolderCard) -> None:
    """Send the updated card to the coordinator, and print whether it was delivered."""
    summary = f"card version {own_card.version}, votes by {own_card.method}"
    try:
        node.deliver()
    except TransportError as error:
        click.echo(
            f"{summary}; not delivered yet ({error.message}): the running node will try again", err=True
        )
        return
    except NodeError as error:
        click.echo(f"{summary}; {error.message}", err=True)
        return
    click.echo(summary)


def _print_credential(credential: PasskeyCredential) -> None:
    text = credential.fingerprint().hex()
    click.echo(sanitize(f"passkey      {credential.label or '(no name)'}, {credential.algorithm}"))
    click.echo(f"  site         {credential.rp_id}, on {', '.join(credential.origins)}")
    click.echo(f"  fingerprint  {' '.join(text[at : at + 4] for at in range(0, len(text), 4))}")
    click.echo(f"  words        {credential.fingerprint_words()}")


COMMANDS: tuple[click.Command, ...] = (card,)
