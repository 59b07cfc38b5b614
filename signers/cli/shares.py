"""Commands that list the node's share sets, quarantines and evidence against other participants."""

import json
from base64 import b64encode

import click

from mpc.certificate import Certificate
from signers.cli.arguments import vault_argument
from signers.cli.context import CliContext, pass_context
from signers.errors import format_utc


@click.command()
@click.option("--json", "as_json", is_flag=True, help="Print JSON.")
@pass_context
def shares(context: CliContext, as_json: bool) -> None:
    """List this node's share sets, including erased ones.

    Needs no password.
    """
    with context.open_node_store() as store:
        records = store.shares.all()
        titles = {record.vault_id: store.vault_names.with_id(record.vault_id) for record in records}
    rows = [
        {
            "vault_id": record.vault_id,
            "group_id": record.group_id,
            "role": record.role,
            "epoch": record.epoch,
            "state": record.state,
            "certificate_hash": Certificate.parse(record.certificate).hash().hex()
            if record.certificate
            else "",
            "erase_at": record.erase_at,
        }
        for record in records
    ]
    if as_json:
        click.echo(json.dumps(rows))
        return
    for row, record in zip(rows, records, strict=True):
        erase_note = (
            f", to be erased {format_utc(record.erase_at)} at the earliest"
            if record.erase_at and record.sealed
            else ""
        )
        vault = titles[record.vault_id]
        click.echo(f"vault {vault}  {record.role} group {record.group_id}  epoch {record.epoch}")
        click.echo(f"  {record.state}{erase_note}")
        click.echo(f"  certificate {row['certificate_hash'] or '(none)'}")


@click.command()
@click.option(
    "--json",
    "as_json",
    is_flag=True,
    help="Print JSON that includes the signed messages, as proof for others.",
)
@pass_context
def evidence(context: CliContext, as_json: bool) -> None:
    """List evidence of misbehaviour in ceremonies.

    Each entry is a pair of signed messages that cannot both be honest. Needs no password.
    """
    with context.open_node_store() as store:
        pairs = store.evidence.all()
    if as_json:
        rows = [
            {**vars(pair), "first": b64encode(pair.first).decode(), "second": b64encode(pair.second).decode()}
            for pair in pairs
        ]
        click.echo(json.dumps(rows))
        return
    for pair in pairs:
        click.echo(f"session {pair.session_id}  {pair.kind}: round {pair.round}, participant {pair.sender}")


@click.group()
def quarantine() -> None:
    """Manage vaults in which this node missed a share set.

    Such a vault is quarantined: its other holders have a share set that this node lacks, so this node does
    not deal shares in it.
    """


@quarantine.command("list")
@pass_context
def list_quarantines(context: CliContext) -> None:
    """List the quarantined vaults and what to do about each.

    Needs no password.
    """
    with context.open_node_store() as store:
        for entry in store.shares.quarantines():
            vault = store.vault_names.with_id(entry.vault_id)
            click.echo(f"vault {vault}  {entry.role}, epoch {entry.epoch}, since {format_utc(entry.since)}")
            click.echo(f"  {entry.code}: {entry.message}")


@quarantine.command("lift")
@vault_argument
@pass_context
def lift_quarantine(context: CliContext, vault: str) -> None:
    """Lift the quarantine of VAULT.

    Do this only if you know what happened to the share set that this node lacks.
    """
    from signers.workflow import repairs

    with context.unlock_node() as node:
        repairs.lift_quarantine(node.store, vault)
    click.echo(f"Lifted the quarantine of vault {vault}.")
