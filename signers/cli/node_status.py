"""Commands that print the node's identity and its log. They start quickly, because they import no checks."""

import json
from datetime import UTC, datetime

import click

from signers import __version__
from signers.cli.context import CliContext, pass_context
from signers.store.identity import Fingerprint
from signers.store.store import NodeStore


@click.command()
@click.option(
    "--json", "as_json", is_flag=True, help="Print the node's public card as JSON, to give to other holders."
)
@click.option("--qr", is_flag=True, help="Also print the node ID as a QR code.")
@pass_context
def info(context: CliContext, as_json: bool, qr: bool) -> None:
    """Show this node's ID and fingerprint.

    Needs no password.
    """
    with context.open_node_store() as store:
        if as_json:
            click.echo(json.dumps(store.card().to_json(), sort_keys=True))
            return
        print_identity(store)
        if qr:
            card = store.card()
            click.echo(Fingerprint.from_keys(card.signing_key, card.encryption_key).qr())


@click.command()
@pass_context
def log(context: CliContext) -> None:
    """Print this node's log of refusals, aborts and warnings.

    Needs no password.
    """
    with context.open_node_store() as store:
        for entry in store.log_entries():
            moment = datetime.fromtimestamp(entry.time / 1000, UTC).isoformat(timespec="seconds")
            click.echo(f"{moment}  {entry.code}  {entry.message}")


def print_identity(store: NodeStore) -> None:
    card = store.card()
    click.echo(Fingerprint.from_keys(card.signing_key, card.encryption_key).format())
    click.echo(f"{'kind':<13}{card.kind}, software {__version__}")
    click.echo(f"{'coordinator':<13}{store.setting('coordinator') or '(not enrolled)'}")
