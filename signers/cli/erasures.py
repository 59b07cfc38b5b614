"""Commands for retired key shares: see why they are kept, and pause or resume their erasure."""

import click

from signers.checks.share_sets import retired_shares
from signers.cli.arguments import vault_argument
from signers.cli.context import CliContext, pass_context
from signers.errors import sanitize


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
        lines += [f"vault {title(each.record.vault_id)}: {each.describe(store)}" for each in shares]
        lines += [f"ALERT: {text}" for text in retired_shares.map_alerts(store, shares).values()]
    click.echo("\n".join(map(sanitize, lines)) or "This node has no retired shares.")


@erasures.command("pause")
@vault_argument
@pass_context
def pause(context: CliContext, vault: str) -> None:
    """Keep all shares of VAULT until you resume.

    Do this if holders may have lost their new shares.
    """
    with context.unlock_node() as node:
        retired_shares.set_paused(node.store, node.anchor(vault).vault_id, True)
    click.echo(f"This node erases no share of vault {vault} until you run `erasures resume`.")


@erasures.command("resume")
@vault_argument
@click.option(
    "--after-theft",
    is_flag=True,
    help="For the shares that are retired now, also end the wait for backups, your freeze and a restore.",
)
@click.option("--yes", is_flag=True, help="Do not ask for confirmation.")
@pass_context
def resume(context: CliContext, vault: str, after_theft: bool, yes: bool) -> None:
    """End your pause of the erasures in VAULT.

    The grace period, a conflict and unconfirmed new holders still keep a share.
    """
    with context.unlock_node() as node:
        shares = retired_shares.list_retired(node.store, node.anchor(vault).vault_id)
        for share in shares:
            click.echo(sanitize(share.describe(node.store)))
        if after_theft and shares:
            click.echo(
                "If the new shares are not saved, one lost disk can then cost the key and all its funds."
            )
        if shares and not yes:
            click.confirm("Have enough holders told you that they still have their new shares?", abort=True)
        retired_shares.release(node.store, vault, shares if after_theft else ())
    click.echo("Erasures are not paused any more. `erasures list` shows what still keeps a share.")


@erasures.command("release")
@vault_argument
@click.option("--yes", is_flag=True, help="Do not ask for confirmation.")
@pass_context
def release(context: CliContext, vault: str, yes: bool) -> None:
    """Stop keeping the retired shares of VAULT because of a restore.

    Your own pause, and every other reason to keep a share, stay in effect.
    """
    with context.unlock_node() as node:
        retired = retired_shares.list_retired(node.store, node.anchor(vault).vault_id)
        if not (shares := [each for each in retired if each.known.is_restored]):
            click.echo("This node keeps no retired share of the vault because of a restore.")
            return
        for share in shares:
            click.echo(sanitize(share.describe(node.store)))
        if not yes:
            click.confirm(
                "Have the other holders told you that these shares are no longer needed?", abort=True
            )
        retired_shares.release_restored(node.store, shares)
    click.echo("Released. `erasures list` shows what still keeps a share.")
