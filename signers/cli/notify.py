"""The `notify` command, which sets the address for the node's notifications to its holder (R33)."""

import click

from signers.cli.context import CliContext, pass_context
from signers.workflow.notifications import notification_transport


@click.command()
@click.option("--off", is_flag=True, help="Turn notifications off.")
@pass_context
def notify(context: CliContext, off: bool) -> None:
    """Set where this node sends notifications.

    The node notifies you when a request is waiting, with a code that lets you approve it from a phone.

    The command prompts for the address, because it may contain a password. Use an https:// URL that accepts a
    POST, such as an ntfy topic, or any apprise URL (mailtos://...). The coordinator must not know the
    address. A test message is sent first.
    """
    with context.unlock_node() as node:
        if off:
            node.notifier.address = ""
            click.echo("Notifications are off.")
            return
        address = click.prompt("Address", hide_input=True, err=True).strip()
        notification_transport.make_sender(address)(
            notification_transport.build_test_notification(node.identity.node_id)
        )
        click.echo("A test notification was sent.")
        if click.confirm("Did it arrive, and are you the only person who can read it?", abort=True):
            node.notifier.address = address
            click.echo("The running node now sends notifications to this address.")
