"""Commands for end-user wallets: the service's wallet signer, and the party on a user's device."""

import json
import time
from base64 import b64decode
from pathlib import Path
from typing import BinaryIO

import click

from signers.cli.arguments import ed25519_hex_option, parse_id_argument
from signers.cli.context import CliContext, pass_context
from signers.coordinator.transport import HttpTransport, check_url
from signers.daemon import node_process
from signers.errors import NodeError
from signers.input_files import decode_text, read_private_file
from signers.rooms.key_store import RoomKeyStore
from signers.rooms.relay_client import HttpRelay
from signers.store.database import PerThreadDatabase, open_database
from signers.store.encryption import write_private_text
from signers.wallets.device import DeviceParams, DeviceResult, WalletDevice
from signers.wallets.signer import WalletSigner
from signers.workflow.node import create_node
from wire.wallet_order import DOMAIN

_CONNECTIONS = 8


@click.command("wallet-signer")
@click.option(
    "--coordinator", default="", help="Where the coordinator is now, if it has moved since enrolment."
)
@pass_context
def wallet_signer(context: CliContext, coordinator: str) -> None:
    """Run the signer for the server's shares of user wallets.

    It applies the rules in DIR/wallets.toml and runs until stopped.
    """
    with context.unlock_node() as node, node_process(node.store, context.state):
        url = check_url(coordinator) if coordinator else node.store.setting("coordinator")
        if not url:
            raise NodeError("not_enrolled", "this signer knows no coordinator yet: run enrol")
        ensure_lock = node.store.database.ensure_lock
        transport = HttpTransport(url, node.identity.node_id, node.identity.sign, _CONNECTIONS)
        keys = RoomKeyStore(
            PerThreadDatabase(lambda: open_database(context.state, context.database, ensure_lock)),
            node.data_key,
            domain=DOMAIN,
            holder=node.identity.node_id,
        )
        WalletSigner(keys, transport, HttpRelay(url), context.state / "wallets.toml").run(
            time.sleep, ensure_lock
        )


@click.command("wallet-party")
@click.option("--state", type=click.Path(path_type=Path, file_okay=False), help="As before the command.")
@click.option(
    "--key-file", type=click.Path(path_type=Path), help="As before the command; made if it is not there."
)
@click.option("--relay", required=True, help="Where the rooms are: the site's address.")
@click.option("--room", callback=parse_id_argument, help="The room to join; it says what it is for.")
@click.option(
    "--new-parties", type=click.IntRange(1, 100), help="Only print so many new ids, for clientKeygenIds."
)
@click.option(
    "--certificate",
    type=click.File("rb"),
    help="`certificate` of a ceremony whose room is gone: ends it for shares that still wait here.",
)
@click.option("--message", help="What to sign, in a room that is there to sign.")
@click.option("--formatted", is_flag=True, help="The message is the hex of what is signed.")
@click.option(
    "--import-from", type=click.Path(path_type=Path), help="File (mode 600) with a private key to bring in."
)
@ed25519_hex_option
@click.option("--export-to", type=click.Path(path_type=Path), help="New file for the whole private key.")
@click.option("--own", multiple=True, help="Id of a party on another device of yours.")
@click.option(
    "--patience", type=click.FloatRange(1, 3600), default=60, help="Seconds to wait for the others."
)
@pass_context
def wallet_party(
    context: CliContext,
    state: Path | None,
    key_file: Path | None,
    relay: str,
    room: str | None,
    new_parties: int | None,
    certificate: BinaryIO | None,
    message: str | None,
    formatted: bool,
    import_from: Path | None,
    ed25519_hex: str | None,
    export_to: Path | None,
    own: tuple[str, ...],
    patience: float,
) -> None:
    """Join a room with this device's shares of a wallet.

    The result is printed as JSON.
    """
    if export_to is not None and export_to.exists():
        raise click.UsageError(f"{export_to} exists already")
    if [room, new_parties, certificate].count(None) != 2:
        raise click.UsageError("give --room, --new-parties or --certificate")
    device_context = context.with_overrides(state, key_file)
    with device_context.open_node_store(create=True) as store:
        if not store.initialised:
            create_node(store, device_context.new_secret(), "api")
        holder, _ = store.sealed_identity()
        data_key = store.keyring().unlock(device_context.load_secret(store))
        database = PerThreadDatabase(lambda: open_database(device_context.state, device_context.database))
        keys = RoomKeyStore(database, data_key, domain=DOMAIN, holder=holder)
        device = WalletDevice(keys, HttpRelay(relay), patience, show=lambda line: click.echo(line, err=True))
        if certificate is not None:
            click.echo(json.dumps({"certificate_hash": device.adopt_certificate(_read_base64(certificate))}))
            return
        if room is None:
            click.echo(json.dumps({"clientKeygenIds": device.create_parties(new_parties or 0)}))
            return
        private_key = decode_text(read_private_file(import_from), import_from.name) if import_from else ""
        params = DeviceParams(message, formatted, own, private_key, export_to is not None, ed25519_hex)
        outcome = device.join(room, params)
        if export_to is not None:
            write_private_text(export_to, outcome.private_key)
        click.echo(json.dumps(_outcome_to_json(outcome)))


def _read_base64(file: BinaryIO) -> bytes:
    try:
        return b64decode("".join(decode_text(file.read(), file.name).split()), validate=True)
    except ValueError:
        raise click.UsageError("the certificate is not base64") from None


def _outcome_to_json(outcome: DeviceResult) -> dict[str, object]:
    signature = outcome.signature
    return {
        "operation": outcome.order.operation,
        "wallet_id": outcome.order.wallet_id,
        "address": outcome.address,
        "certificate_hash": outcome.share_set,
        **(
            {
                "signature": signature.signature.hex(),
                "public_key": signature.public_key.hex(),
                "recovery_id": signature.recovery_id,
            }
            if signature
            else {}
        ),
    }


COMMANDS: tuple[click.Command, ...] = (wallet_signer, wallet_party)
