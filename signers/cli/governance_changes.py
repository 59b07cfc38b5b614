"""Commands for policy changes and role changes: list them, lift a restriction, and accept a change."""

import click

from signers.checks.governance import freeze_checks
from signers.cli.context import CliContext, pass_context
from signers.errors import NodeError, sanitize
from signers.workflow import repairs
from signers.workflow.history import governance_status
from signers.workflow.notifications.event_notices import advise_on_late_promotion
from signers.workflow.requests import request_status


@click.group()
def changes() -> None:
    """Inspect policy changes and role changes.

    Shows which changes are in force and which ones restrict this node.
    """


@changes.command("list")
@pass_context
def list_changes(context: CliContext) -> None:
    """Show whether each vault's policy is in force.

    Also lists each vault's freezes and unverified changes. Needs no password.
    """
    with context.open_node_store() as store:
        if restored := governance_status.restore_status(store):
            click.echo(restored)
        for anchor in (record.anchor for record in store.anchors.all()):
            click.echo(f"vault {store.vault_names.with_id(anchor.vault_id)}")
            click.echo(f"  policy {anchor.policy_hash.hex()[:16]}, Main group {anchor.main_group_id}")
            click.echo(f"    {governance_status.vault_status(store, anchor)}")
            click.echo(f"  history: {governance_status.history_status(store, anchor.vault_id)}")
            for side in governance_status.list_sides(store, anchor.vault_id):
                click.echo(f"    {sanitize(side)}")
            for freeze in store.freezes.active(anchor.vault_id):
                click.echo(f"  FROZEN: {freeze_checks.describe_freeze(freeze)}")
            for change in store.pending_changes.of_vault(anchor.vault_id):
                click.echo(
                    f"  {change.parsed_intent.type} {change.request_id}\n    {governance_status.PENDING}"
                )


@changes.command("lift")
@click.argument("request", help="The request ID of a change that you approved.")
@click.option("--yes", is_flag=True, help="Do not ask for confirmation.")
@pass_context
def lift_change(context: CliContext, request: str, yes: bool) -> None:
    """Lift the restriction of a change that did not succeed.

    Ask the other holders first, because a compromised coordinator can report a successful change as failed.
    """
    with context.unlock_node() as node:
        store, request_id = node.store, "".join(request.split()).lower()
        change = next(
            (pending for pending in store.pending_changes.all() if pending.request_id.lower() == request_id),
            None,
        )
        if change is None:
            raise NodeError(
                "no_pending_change",
                f"request {request} does not restrict this node: `changes list` shows the requests that do",
            )
        # A node that was restored from a backup has the restriction without the request.
        if record := store.requests.get(change.digest):
            click.echo(request_status.full_description(store, record))
        if not yes:
            click.confirm("Allow this node again to sign requests that this change would forbid?", abort=True)
        node.lift_restriction(change)
    lifted = sanitize(f"Lifted the restriction of request {change.request_id}.")
    click.echo(lifted + advise_on_late_promotion(change))


@changes.command("accept")
@click.argument("request", help="The request ID of the change, or the whole digest that `log` prints.")
@click.option("--yes", is_flag=True, help="Do not ask for confirmation.")
@pass_context
def accept_change(context: CliContext, request: str, yes: bool) -> None:
    """Follow a change that the other holders' nodes have applied.

    Your node ignores a change that needs a withdrawn approval, or for which only former holders vouch. It
    also ignores a RoleChange or a Recovery if you approved an Erase of the new Main group. It then refuses
    later requests. Ask the other holders first, and compare the digest with them.

    This also lets your node take part in a request that it has refused with `disputed_source`, in the
    Recovery by a group that the operator has reinstated, in a settlement that lacks holders, or in a change
    that needs the share of a replaced node. It lets a KeyGenFromKeyGroup run despite the current freezes.

    Only the refusals that the command shows are overridden. If your node then has another, run it again.
    """
    with context.unlock_node() as node:
        digest, description, refusals = repairs.describe_acceptance(node.store, request)
        click.echo(description)
        if not refusals:
            return
        if not yes:
            click.confirm("Have the other holders confirmed that they agree with this change?", abort=True)
        node.accept_change(digest, refusals)
    click.echo("Accepted. The node applies the change when the coordinator next shows it.")
