"""The `run` command. Its process has the node's key shares, so this module imports as little as it can."""

import click

from signers.cli.context import CliContext, pass_context
from signers.coordinator.transport import check_url
from signers.daemon import run_node


@click.command()
@click.option(
    "--coordinator", default="", help="The coordinator's new URL, if it has changed since enrolment."
)
@pass_context
def run(context: CliContext, coordinator: str) -> None:
    """Run the node and process requests until stopped."""
    with context.open_node_store() as store:
        store.card()
        if coordinator:
            store.set_setting("coordinator", check_url(coordinator))
        run_node(store, context.load_secret(store), context.state)
