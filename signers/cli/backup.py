"""The `backup` and `restore` commands (R30, docs/holders/backups.md)."""

from contextlib import suppress
from pathlib import Path

import click

from signers.backups import backup_restore, file_format, rotation
from signers.backups.file_format import BackupFile
from signers.backups.saved_copy import SavedCopy
from signers.backups.snapshot import ROOM_DOMAINS
from signers.cli.arguments import optional_vault_argument, require_vault_or_all
from signers.cli.context import CliContext, ask_password, pass_context
from signers.coordinator.transport import TransportError
from signers.errors import NodeError, format_utc, sanitize
from signers.store.engine import encryption
from signers.store.engine.encryption import UnlockSecret
from signers.store.identity import Fingerprint
from signers.workflow import repairs, stated_payments
from signers.workflow.history import governance_status
from signers.workflow.node import SignerNode

# The output lists every vault share, but only this many keys of wallets and of the node's own API.
_LISTED_ROOM_KEYS = 20
_CONFIRM_HINT = "Keep a copy of the backup off this machine, and say where: `backup confirm PLACE`."
_file_argument = click.argument(
    "path", metavar="FILE", type=click.Path(path_type=Path), help="The backup file, or a kit or its folder."
)
password_option = click.option(
    "--backup-password-file",
    type=click.Path(path_type=Path),
    help="A file (mode 600) whose first line is the backup password. By default, the command prompts for"
    " the password.",
)


@click.group()
def backup() -> None:
    """Create, verify and test backups of this node.

    One encrypted file restores this node, and the files of t holders recover the key.
    """


@backup.command()
@click.argument(
    "path", metavar="FILE", type=click.Path(dir_okay=False, path_type=Path), help="The backup file."
)
@password_option
@pass_context
def make(context: CliContext, path: Path, backup_password_file: Path | None) -> None:
    """Write a backup to the new FILE.

    The file is then read back and decrypted to verify it.
    """
    with context.unlock_node() as node:
        backup_file = backup_restore.create_backup(
            node, path, read_backup_password(backup_password_file, new=True)
        )
    click.echo(f"Wrote {path.name} and verified that the password decrypts it.")
    _print_summary(backup_file)
    click.echo("It counts as saved after `backup drill` and `backup confirm`.")


@backup.command()
@_file_argument
@password_option
@pass_context
def verify(context: CliContext, path: Path, backup_password_file: Path | None) -> None:
    """Verify the backup FILE of any node.

    Checks the password, and each share against its certificate. No secret is revealed.
    """
    backup_file = file_format.read(path)
    backup_restore.verify_backup(backup_file, read_backup_password(backup_password_file))
    click.echo(f"The backup {path.name} is valid.")
    _print_summary(backup_file)


@backup.command()
@_file_argument
@password_option
@pass_context
def drill(context: CliContext, path: Path, backup_password_file: Path | None) -> None:
    """Test that this node can be restored from FILE.

    Restores a copy in a temporary folder, compares its keys with this node's, deletes the copy and records
    the date.
    """
    backup_file = file_format.read(path)
    with context.unlock_node() as node:
        backup_restore.run_restore_test(node, backup_file, read_backup_password(backup_password_file))
        _notify_coordinator(node)
        copy = SavedCopy(node.store)
        is_unsaved, missed = copy.is_outdated and not copy.mirror[0], copy.missed
    click.echo(f"The restore test passed: a node restored from {path.name} has the same keys as this node.")
    _print_summary(backup_file)
    if missed or is_unsaved:
        click.echo(missed or _CONFIRM_HINT)


@backup.command()
@click.argument("place", help="Where the copies are, in your own words. The text stays on this node.")
@click.option(
    "--folder",
    type=click.Path(path_type=Path),
    help="Say once that every automatic backup in this folder is copied to PLACE.",
)
@pass_context
def confirm(context: CliContext, place: str, folder: Path | None) -> None:
    """Say where the copies of the last tested backup are.

    Only then do its shares count as saved, so that the holders' nodes can erase older shares. The copies and
    the backup password must survive the loss of this machine.
    """
    with context.unlock_node() as node:
        if folder:
            rotation.confirm_mirror(node, folder, place)
        else:
            SavedCopy(node.store).confirm(place)
        _notify_coordinator(node)
        outcome = SavedCopy(node.store).missed or "Your shares are saved."
    click.echo(f"Every automatic backup in {folder} counts as saved." if folder else outcome)


@backup.command()
@pass_context
def retract(context: CliContext) -> None:
    """Stop counting copies that are lost or no longer made."""
    with context.unlock_node() as node:
        SavedCopy(node.store).retract()
        _notify_coordinator(node)
    click.echo("No backup counts as saved until you run `backup confirm` again.")


@backup.command()
@click.argument("folder", type=click.Path(path_type=Path), help="An existing folder for the backups.")
@password_option
@click.option(
    "--days",
    type=click.IntRange(0, 365),
    default=7,
    show_default=True,
    help="The number of days to keep a backup after a newer one is written. Recovery needs backups of the"
    " same epoch, so the other holders need time to back up too.",
)
@click.option(
    "--place",
    envvar="QUORATE_NODE_BACKUP_PLACE",
    help="Where FOLDER is copied to, as for `backup confirm`. Default: $QUORATE_NODE_BACKUP_PLACE.",
)
@pass_context
def keep(
    context: CliContext, folder: Path, backup_password_file: Path | None, days: int, place: str | None
) -> None:
    """Keep an up-to-date backup in FOLDER (for timers).

    Writes a new backup if the newest one lacks a share, and deletes superseded backups.
    """
    with context.unlock_node() as node:
        if place is not None:
            rotation.confirm_mirror(node, folder, place)
        result = rotation.rotate_backups(
            node, folder, read_backup_password(backup_password_file, new=True), days
        )
        if result.created and result.is_saved:
            _notify_coordinator(node)
    click.echo(f"Wrote {result.newest}." if result.created else f"The backup {result.newest} is up to date.")
    if not result.is_saved:
        click.echo("To make it count, say where the copies are: `backup confirm PLACE --folder FOLDER`.")
    for path in result.deleted:
        click.echo(f"Deleted {path.name}, which a newer backup has replaced.")
    for message in result.unreadable:
        click.echo(message, err=True)


@backup.command("resume-rules")
@click.option("--yes", is_flag=True, help="Do not ask for confirmation.")
@pass_context
def resume_rules(context: CliContext, yes: bool) -> None:
    """Read a restored node's rules and pins, and resume them.

    Until then, the node approves nothing by itself, because the backup may have rules that you have removed.
    """
    with context.unlock_node() as node:
        shown = repairs.describe_suspended_rules(node)
        click.echo(f"{shown}\n\n{repairs.RESUMING_RISK}")
        if not yes:
            click.confirm("Resume these rules?", abort=True)
        if shown != repairs.describe_suspended_rules(node):
            raise NodeError("rules_changed", "the rules or pins have just changed: run the command again")
        node.resume_rules()
        unknown = stated_payments.list_unknown(node.store, node.policy())
    click.echo("The rules are resumed. Requests that already wait for you still do.")
    if unknown:
        click.echo(f"{stated_payments.QUESTION} `backup state-payments` takes your statement.")


@backup.command("state-payments")
@optional_vault_argument
@click.option("--all", "all_vaults", is_flag=True, help="State the same for each vault with unknown totals.")
@click.option(
    "--paid", multiple=True, metavar="AMOUNT", help='An amount that the node lacks, such as "0.8 ETH".'
)
@click.option(
    "--paid-after-approvals",
    "approved",
    multiple=True,
    metavar="AMOUNT",
    help="The same for the payments of rules with `outside_approvals`, which have a total of their own.",
)
@click.option("--nothing", is_flag=True, help="State that the node lacks no payment of the last 24 hours.")
@pass_context
def state_payments(
    context: CliContext,
    vault: str | None,
    all_vaults: bool,
    paid: tuple[str, ...],
    approved: tuple[str, ...],
    nothing: bool,
) -> None:
    """State the payments that a restored node has forgotten.

    For 24 hours after a restore, rules with `per_day` leave payments to you, unless you state the missing
    amounts, with their fees. Repeat an option for each asset. You can state them only once.

    Without an amount or --nothing, the command shows what the node still knows.
    """
    if nothing and (paid or approved):
        raise click.UsageError("Give either amounts or --nothing.")
    if (is_stated := nothing or bool(paid or approved)) or (vault and all_vaults):
        require_vault_or_all(vault, all_vaults)
    with context.unlock_node() as node:
        store, rules = node.store, node.policy()
        unknown = stated_payments.list_unknown(store, rules)
        if not (vault_ids := [x for x in unknown if not vault or x == node.anchor(vault).vault_id]):
            raise NodeError("totals_known", "no rule of this node waits for a statement of payments there")
        if is_stated:
            amounts = [stated_payments.parse_amounts(each, rules) for each in (paid, approved)]
            click.echo(stated_payments.state(store, vault_ids, *amounts))
            return
        click.echo(f"{stated_payments.QUESTION} Give a vault, with --paid or --nothing.")
        for each in vault_ids:
            known = stated_payments.describe_known(store, each)
            click.echo(sanitize(f"Vault {store.vault_names.with_id(each)}: {known}", None))


@click.command()
@_file_argument
@password_option
@pass_context
def restore(context: CliContext, path: Path, backup_password_file: Path | None) -> None:
    """Restore a node from the backup FILE.

    The --state folder must be empty. The original node must never run again.
    """
    backup_file = file_format.read(path)
    with context.open_node_store(create=True) as store:
        # This check comes first, or a node that has lost its key file would get a new and wrong one.
        if store.initialised:
            raise NodeError("already_initialised", "this folder already contains a node")
        contents = backup_restore.open_backup(backup_file, read_backup_password(backup_password_file))
        click.echo("Setting the password or key that will unlock the restored node.", err=True)
        backup_restore.restore_node(contents, store, context.new_node_secret(), context.state)
        card, restored = store.card(), governance_status.restore_status(store)
    click.echo(Fingerprint.from_keys(card.signing_key, card.encryption_key).format())
    _print_summary(backup_file)
    click.echo(
        "Start the node with `run`, then check `quarantine list`. Shares that were created after the backup"
        " have not been restored. ECDSA signing needs a Refresh of each of this node's groups first."
    )
    click.echo(_CONFIRM_HINT)
    if restored:
        click.echo(restored)


def read_backup_password(path: Path | None, *, new: bool = False) -> UnlockSecret:
    """Read the backup's password from the file at `path`, or prompt for it if there is no file."""
    if path is not None:
        return encryption.read_password_file(path, new=new)
    return ask_password("Backup password", new=new)


def _notify_coordinator(node: SignerNode) -> None:
    """Report the backup to the coordinator. If that fails, the running node reports it later."""
    with suppress(NodeError, TransportError):
        node.deliver()


def _print_summary(backup_file: BackupFile) -> None:
    click.echo(f"node {backup_file.label.node_id}, {format_utc(backup_file.label.made_at)}")
    room_keys = 0
    for share in backup_file.sets():
        if share.vault_id.partition(":")[0] in ROOM_DOMAINS:
            room_keys += 1
            if room_keys > _LISTED_ROOM_KEYS:
                continue
        click.echo(f"  vault {share.vault_id}  {share.role} group {share.group_id}")
        position = (
            f"share {share.index}; any {share.threshold} of {share.participants} shares recover the key"
        )
        click.echo(f"  epoch {share.epoch}, {position}")
    if room_keys > _LISTED_ROOM_KEYS:
        click.echo(
            f"  and {room_keys - _LISTED_ROOM_KEYS:,} more shares of wallets and of the node's own API"
        )
