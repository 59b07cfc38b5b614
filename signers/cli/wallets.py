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
from signers.store.engine.database import PerThreadDatabase
from signers.store.engine.encryption import write_private_text
from signers.store.engine.opening import open_database
from signers.store.identity import check_node_id
from signers.wallets.device import DeviceParams, DeviceResult, WalletDevice
from signers.wallets.rules import RULES_FILE, open_second_store
from signers.wallets.signer import WalletSigner
from signers.wallets.state_store import StateStore
from signers.workflow.node import create_node
from wire.wallets.wallet_order import DOMAIN

_CONNECTIONS = 8


@click.command("wallet-signer")
@click.option(
    "--coordinator", default="", help="The coordinator's new URL, if it has changed since enrolment."
)
@pass_context
def wallet_signer(context: CliContext, coordinator: str) -> None:
    """Run the signer for the server's shares of wallets.

    It applies the rules in DIR/wallets.toml and runs until stopped.
    """
    with context.unlock_node() as node, node_process(node.store, context.state):
        url = check_url(coordinator) if coordinator else node.store.setting("coordinator")
        if not url:
            raise NodeError("not_enrolled", "this node is not enrolled with a coordinator: run `enrol` first")
        ensure_lock = node.store.database.ensure_lock
        transport = HttpTransport(url, node.identity.node_id, node.identity.sign, _CONNECTIONS)
        keys = RoomKeyStore(
            PerThreadDatabase(lambda: open_database(context.state, context.database, ensure_lock)),
            node.data_key,
            domain=DOMAIN,
            holder=node.identity.node_id,
        )
        rules_path = context.state / RULES_FILE
        store = StateStore(keys, node.identity, open_second_store(node.identity, rules_path, url))
        WalletSigner(store, transport, HttpRelay(url), rules_path).run(time.sleep, ensure_lock)


@click.command("wallet-party")
@click.option(
    "--state",
    type=click.Path(path_type=Path, file_okay=False),
    help="The device's folder. Overrides the global --state option.",
)
@click.option(
    "--key-file",
    type=click.Path(path_type=Path),
    help="The key file, which is created for a new device. Overrides the global --key-file option.",
)
@click.option(
    "--relay",
    required=True,
    help="The URL of the relay that hosts the rooms, which is the coordinator's URL.",
)
@click.option(
    "--room",
    callback=parse_id_argument,
    help="The ID of the room to join. The room determines the operation.",
)
@click.option(
    "--new-parties",
    type=click.IntRange(1, 100),
    help="Create this many party IDs for clientKeygenIds, print them and exit.",
)
@click.option(
    "--certificate",
    type=click.File("rb"),
    help="A file with the `certificate` of a ceremony whose room no longer exists. Completes that ceremony"
    " for the shares that are still pending on this device.",
)
@click.option("--message", help="The message to sign, in a signing room.")
@click.option("--formatted", is_flag=True, help="Treat --message as the exact bytes to sign, in hex.")
@click.option(
    "--import-from", type=click.Path(path_type=Path), help="A file (mode 600) with the private key to import."
)
@ed25519_hex_option
@click.option(
    "--export-to",
    type=click.Path(path_type=Path),
    help="A new file to which the exported private key is written.",
)
@click.option(
    "--signer",
    default="",
    help="The wallet signer's node ID, from its operator. A creation, an import, and a reshare that adds this"
    " device or a party of the signer need it.",
)
@click.option("--own", multiple=True, help="The ID of a party on another of your devices. Can be repeated.")
@click.option(
    "--patience",
    type=click.FloatRange(1, 3600),
    default=60,
    help="The number of seconds to wait for the other parties.",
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
    signer: str,
    own: tuple[str, ...],
    patience: float,
) -> None:
    """Join a room with this device's shares of a wallet.

    The result is printed as JSON.
    """
    if export_to is not None and export_to.exists():
        raise click.UsageError(f"{export_to} already exists. Choose another file name.")
    if [room, new_parties, certificate].count(None) != 2:
        raise click.UsageError("Give exactly one of --room, --new-parties and --certificate.")
    if signer:
        check_node_id(signer)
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
        params = DeviceParams(
            message, formatted, own, private_key, export_to is not None, ed25519_hex, signer
        )
        outcome = device.join(room, params)
        if export_to is not None:
            write_private_text(export_to, outcome.private_key)
        click.echo(json.dumps(_outcome_to_json(outcome)))


def _read_base64(file: BinaryIO) -> bytes:
    try:
        return b64decode("".join(decode_text(file.read(), file.name).split()), validate=True)
    except ValueError:
        raise click.UsageError("The certificate is not valid base64.") from None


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
