"""Commands for retired key shares: see why they are kept, and pause or resume their erasure."""

import click

from signers.checks.share_sets import retired_shares
from signers.cli.arguments import optional_vault_argument, require_vault_or_all
from signers.cli.context import CliContext, pass_context
from signers.errors import sanitize
from signers.store.store import NodeStore

_all_option = click.option("--all", "all_vaults", is_flag=True, help="Do this in every vault of this node.")


@click.group()
def erasures() -> None:
    """Inspect and pause the erasure of old key shares."""


@erasures.command("list")
@pass_context
def list_erasures(context: CliContext) -> None:
    """Show why each retired share is still kept.

    Needs no password.
    """
    with context.open_node_store() as store:
        shares = retired_shares.list_retired(store)
        paused = (each for each in store.anchors.vault_ids() if retired_shares.is_paused(store, each))
        title = store.vault_names.with_id
        lines = [f"vault {title(each)}: Erasures are paused." for each in paused]
        lines += [_describe(store, each) for each in shares]
        lines += [f"ALERT: {text}" for text in retired_shares.map_alerts(store, shares).values()]
    click.echo("\n".join(map(sanitize, lines)) or "This node has no retired shares.")


@erasures.command("pause")
@optional_vault_argument
@_all_option
@pass_context
def pause(context: CliContext, vault: str | None, all_vaults: bool) -> None:
    """Keep all shares of VAULT until you resume.

    Do this if holders may have lost their new shares.
    """
    require_vault_or_all(vault, all_vaults)
    with context.unlock_node() as node:
        for vault_id in [node.anchor(vault).vault_id] if vault else node.store.anchors.vault_ids():
            retired_shares.set_paused(node.store, vault_id, True)
    which = f"vault {vault}" if vault else "its present vaults"
    click.echo(f"This node erases no share of {which} until you run `erasures resume`.")


@erasures.command("resume")
@optional_vault_argument
@_all_option
@click.option(
    "--after-theft",
    is_flag=True,
    help="For the shares that are retired now, also end the wait for backups, your freeze and a restore.",
)
@click.option("--yes", is_flag=True, help="Do not ask for confirmation.")
@pass_context
def resume(context: CliContext, vault: str | None, all_vaults: bool, after_theft: bool, yes: bool) -> None:
    """End your pause of the erasures in VAULT.

    The grace period, a conflict and unconfirmed new holders still keep a share.
    """
    require_vault_or_all(vault, all_vaults)
    with context.unlock_node() as node:
        shares = retired_shares.list_retired(node.store, node.anchor(vault).vault_id if vault else "")
        for share in shares:
            click.echo(_describe(node.store, share))
        if after_theft and shares:
            click.echo(
                "If the new shares are not saved, one lost disk can then cost the key and all its funds."
            )
        if shares and not yes:
            click.confirm("Have enough holders told you that they still have their new shares?", abort=True)
        for vault_id in [vault] if vault else node.store.anchors.vault_ids():
            released = [each for each in shares if after_theft and each.record.vault_id == vault_id]
            retired_shares.release(node.store, vault_id, released)
    click.echo("Erasures are not paused any more. `erasures list` shows what still keeps a share.")


@erasures.command("release")
@optional_vault_argument
@_all_option
@click.option("--yes", is_flag=True, help="Do not ask for confirmation.")
@pass_context
def release(context: CliContext, vault: str | None, all_vaults: bool, yes: bool) -> None:
    """Stop keeping the retired shares of VAULT because of a restore.

    Your own pause, and every other reason to keep a share, stay in effect.
    """
    require_vault_or_all(vault, all_vaults)
    with context.unlock_node() as node:
        retired = retired_shares.list_retired(node.store, node.anchor(vault).vault_id if vault else "")
        if not (shares := [each for each in retired if each.known.is_restored]):
            which = "the vault" if vault else "any vault"
            click.echo(f"This node keeps no retired share of {which} because of a restore.")
            return
        for share in shares:
            click.echo(_describe(node.store, share))
        if not yes:
            click.confirm(
                "Have the other holders told you that these shares are no longer needed?", abort=True
            )
        retired_shares.release_restored(node.store, shares)
    click.echo("Released. `erasures list` shows what still keeps a share.")


def _describe(store: NodeStore, share: retired_shares.RetiredShare) -> str:
    return sanitize(f"vault {store.vault_names.with_id(share.record.vault_id)}: {share.describe(store)}")
