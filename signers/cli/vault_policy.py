"""Commands that show the policy and the address book that this node enforces in each vault."""

import click

from signers.checks.governance import seen_policies
from signers.cli.arguments import optional_vault_argument, require_vault_or_all
from signers.cli.context import CliContext, await_first_key, pass_context
from signers.errors import NodeError, sanitize
from signers.store.store import NodeStore
from signers.workflow.history.policy_description import PolicyDescription, describe_policy, group_unread


@click.group("vault-policy")
def vault_policy() -> None:
    """Read each vault's policy and address book."""


@vault_policy.command("show")
@optional_vault_argument
@pass_context
def show(context: CliContext, vault: str | None) -> None:
    """Show the policy of VAULT, or of every vault.

    Needs no password.
    """
    with context.open_node_store() as store:
        await_first_key(store, vault or "")
        anchors = [each.anchor for each in store.anchors.all() if vault in (None, each.anchor.vault_id)]
        if vault and not anchors:
            raise NodeError("unknown_vault", f"this node does not know vault {vault}")
        for anchor in anchors:
            try:
                _print(store, description := describe_policy(store, anchor))
            except NodeError as error:
                if vault:
                    raise
                click.echo(sanitize(f"WARNING: {error.message}."))
                continue
            if not description.is_read:
                click.echo(f"  Check this policy, and then run `vault-policy confirm {anchor.vault_id}`.")
    if not anchors:
        click.echo("This node has no vaults yet.")


@vault_policy.command("confirm")
@optional_vault_argument
@click.option(
    "--all", "all_vaults", is_flag=True, help="Show each unread policy once, with all vaults that have it."
)
@click.option("--yes", is_flag=True, help="Do not ask for confirmation.")
@pass_context
def confirm(context: CliContext, vault: str | None, all_vaults: bool, yes: bool) -> None:
    """Show the policy of VAULT, and confirm that you have read it.

    Your rules use only the approvers and the address book entries that you have read.
    """
    require_vault_or_all(vault, all_vaults)
    with context.unlock_node() as node:
        await_first_key(store := node.store, vault or "")
        for equal in [[describe_policy(store, node.anchor(vault))]] if vault else group_unread(store):
            _print(store, equal[0])
            for each in equal[1:]:
                click.echo(sanitize(f"  The same in vault {store.vault_names.with_id(each.policy.vault_id)}"))
            if not yes:
                click.confirm(
                    "Have you checked every approver, every address and every token's decimals?", abort=True
                )
            for each in equal:
                seen_policies.record_read(store, each.policy, each.shown)
    click.echo("Confirmed. Your rules can use the entries that you have read.")


def _print(store: NodeStore, description: PolicyDescription) -> None:
    vault = store.vault_names.with_id(description.policy.vault_id)
    click.echo(sanitize(f"vault {vault}, policy {description.policy.hash().hex()[:16]}"))
    for heading, rows in description.sections.items():
        click.echo(f"  {heading}:")
        for label, value in rows:
            click.echo(sanitize(f"    {label}: {value}", None))
