"""The `wallet-store` commands, which set up a node's second store and restore from it."""

import json
import re
from collections.abc import Iterator
from contextlib import contextmanager
from pathlib import Path

import click

from signers.backups import backup_restore, file_format
from signers.backups.second_store import API_SETTINGS, NODE_FILE, RULES, SecondStore, StoreDown
from signers.backups.snapshot import read_node_state
from signers.cli.backup import password_option, read_backup_password
from signers.cli.context import CliContext, pass_context
from signers.errors import NodeError
from signers.input_files import decode_text, read_file
from signers.platforms import files
from signers.rooms.key_store import RoomKeyStore
from signers.store.engine.encryption import write_new_private_file
from signers.store.identity import NodeIdentity
from signers.vertex_api.access_copy import AccessCopy
from signers.vertex_api.key_copies import CopiedKeyStore
from signers.vertex_api.settings import API_FILE
from signers.wallets.rules import RULES_FILE
from signers.wallets.state_store import StateStore
from wire.wallets.wallet_order import DOMAIN

_SETTING = re.compile(r"""^[ \t]*["']?second_store["']?[ \t]*=.*\n?""", re.MULTILINE)
_SETTINGS_FILES = {RULES: RULES_FILE, API_SETTINGS: API_FILE}
_folder_argument = click.argument(
    "folder", type=click.Path(path_type=Path, file_okay=False), help="The second store's folder."
)


@click.group("wallet-store")
def wallet_store() -> None:
    """Set up or restore from the second store.

    The wallet signer and the node's API write every new share to this folder before the share is used.
    """


@wallet_store.command()
@_folder_argument
@password_option
@pass_context
def init(context: CliContext, folder: Path, backup_password_file: Path | None) -> None:
    """Prepare FOLDER, on another disk, as the second store.

    Existing records are kept, so the command also changes the store's backup password.
    """
    path, new_path = folder / NODE_FILE, folder / f"{NODE_FILE}.new"
    with context.unlock_node() as node, _explain_failure(folder):
        node_id = node.identity.node_id
        # After a lost disk, this file is the only key to the records.
        if path.exists() and (owner := file_format.read_first_part(path).label.node_id) != node_id:
            raise NodeError(
                "foreign_backup",
                f"{folder} is the second store of the node {owner}: use `wallet-store restore` with an empty"
                " --state folder, or choose another folder",
            )
        password, contents = read_backup_password(backup_password_file, new=True), read_node_state(node)
        data = file_format.encode(
            node_id, contents.made_at, [((), contents.encode())], password, file_format.SCRYPT_COST
        )
        files.make_private_folder(folder)
        new_path.unlink(missing_ok=True)
        file_format.write(new_path, data, lambda written: backup_restore.verify_backup(written, password))
        new_path.replace(path)
        second = SecondStore(node.identity, lambda: folder)
        # The probe also makes the new name durable.
        second.probe()
        files_in_use = {name: x for name, x in _SETTINGS_FILES.items() if (context.state / x).exists()}
        for name, file in files_in_use.items():
            second.copy_file(name, context.state / file)
    paths = " and ".join(str(context.state / file) for file in files_in_use.values())
    paths = paths or f"{RULES_FILE} or {API_FILE} in {context.state}"
    click.echo(f"Add this line at the top of {paths}:\n\n{_setting(folder)}")
    click.echo("Keep the backup password in a third place, apart from this machine's disk and this folder.")


@wallet_store.command()
@_folder_argument
@password_option
@pass_context
def restore(context: CliContext, folder: Path, backup_password_file: Path | None) -> None:
    """Restore the wallets and the API's keys from the second store.

    The --state folder must be empty. The original signer must never run again.
    """
    backup_file = file_format.read(folder / NODE_FILE)
    with context.open_node_store(create=True) as store, _explain_failure(folder):
        if store.initialised:
            raise NodeError("already_initialised", "this folder already contains a node")
        contents = backup_restore.open_backup(backup_file, read_backup_password(backup_password_file))
        second = SecondStore(NodeIdentity(contents.identity), lambda: folder)
        has_api = bool(second.read(API_SETTINGS)[0] or second.revisions("api"))
        has_wallets = bool(not has_api or second.read(RULES)[0] or second.revisions())
        # The settings come first, so that a signer whose restore was interrupted finds the other records.
        if has_wallets:
            _restore_settings(second, folder, RULES, context.state, default="version = 2\n")
        if has_api:
            _restore_settings(second, folder, API_SETTINGS, context.state, default="version = 1\n")
        click.echo("Setting the password or key that will unlock the restored node.", err=True)
        node = backup_restore.restore_node(contents, store, context.new_node_secret(), context.state)
        click.echo(f"node id      {node.identity.node_id}")
        faults = 0
        if has_wallets:
            keys = RoomKeyStore(store.database, node.data_key, domain=DOMAIN, holder=node.identity.node_id)
            wallets = StateStore(keys, node.identity, second)
            faults += wallets.sweep()
            click.echo(f"wallets      {len(wallets.disk.summaries()):,}")
            click.echo(f"Check {context.state / RULES_FILE}, then start the signer with `wallet-signer`.")
        if has_api:
            api_keys = CopiedKeyStore(store, node.data_key, AccessCopy(store, node.data_key, second))
            faults += api_keys.sweep()
            click.echo(f"key shares   {sum(1 for _ in api_keys.usable()):,}")
            click.echo(f"Check {context.state / API_FILE}, then run `api admin-key` and `api serve`.")
    if faults:
        raise NodeError(
            "backup_damaged", f"not everything was restored; damaged records in {folder}: {faults}"
        )


def _restore_settings(second: SecondStore, folder: Path, name: str, state: Path, *, default: str) -> None:
    """Write a settings file that names the store in `folder`. A file that exists keeps its other lines."""
    path = state / _SETTINGS_FILES[name]
    saved = read_file(path) if path.exists() else second.read(name)[1]
    text = _SETTING.sub("", decode_text(saved, path.name)) or default
    path.unlink(missing_ok=True)
    write_new_private_file(path, (_setting(folder) + text).encode())


def _setting(folder: Path) -> str:
    return f"second_store = {json.dumps(str(folder.absolute()), ensure_ascii=False)}\n"


@contextmanager
def _explain_failure(folder: Path) -> Iterator[None]:
    try:
        yield
    except StoreDown as error:
        raise NodeError(error.code, f"cannot use the second store {error.cause}") from None
    except OSError as error:
        raise NodeError("file_unwritable", f"cannot write to {folder}: {error.strerror}") from None
