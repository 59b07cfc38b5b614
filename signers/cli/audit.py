"""The `audit` commands, for the audit log checkpoints that this node stores. They need no password."""

import json

import click

from signers.cli.context import CliContext, pass_context
from signers.errors import NodeError


@click.group()
def audit() -> None:
    """Inspect the audit log checkpoints signed by this node.

    The node countersigns checkpoints of the coordinator's audit log.
    """


@audit.command()
@pass_context
def show(context: CliContext) -> None:
    """Print the newest countersigned checkpoint.

    Pass it to `manage.py audit verify --checkpoint`.
    """
    with context.open_node_store() as store:
        newest = store.audit_statements.newest()
        if newest is None:
            raise NodeError("no_checkpoint", "this node has not received an audit log checkpoint yet")
        click.echo(json.dumps(newest.to_json(), indent=2))


@audit.command()
@pass_context
def alarms(context: CliContext) -> None:
    """Print each pair of contradicting signed checkpoints.

    Such a pair shows that the audit log was truncated, forked or rolled back.
    """
    with context.open_node_store() as store:
        for alarm in store.audit_statements.alarms():
            click.echo(json.dumps(alarm.to_json(), indent=2))


@audit.command()
@pass_context
def forget(context: CliContext) -> None:
    """Start again from the next checkpoint.

    Use this only if you know why the audit log went back, for example because the coordinator was restored
    from a backup.
    """
    with context.open_node_store() as store:
        store.audit_statements.forget()
