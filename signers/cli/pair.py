"""The `pair` command, with which the holder of a node on a server joins a pairing call (R37)."""

import time
from getpass import getuser

import click

from signers.cli.context import CliContext, pass_context
from signers.errors import NodeError, sanitize
from signers.workflow.holders.pairing import PairingRun, list_disputed, list_names, list_vaults
from signers.workflow.node import SignerNode
from wire.holders.pairing import PairingProposal

_POLL_S = 1.0


@click.command()
@pass_context
def pair(context: CliContext) -> None:
    """Pin a whole group by comparing one code on a call.

    All holders run this command, or open the pairing on their node's page, at the same time. One call covers
    all vaults in which the group is proposed.
    """
    with context.unlock_node() as node:
        proposal = next((each for each in node.transport.pairing_proposals() if _is_chosen(node, each)), None)
        if proposal is None:
            raise NodeError(
                "nothing_to_pair", "no further group is ready for pairing: `pin` works without one"
            )
        run, vault_name = PairingRun(node, proposal), _vault_name(node, proposal)
        click.echo("Waiting until everybody has started.")
        run.advance()
        while not run.code:
            time.sleep(_POLL_S)
            run.advance()
        click.echo(f'\nRead this out: "I am number {run.own_number}, and I see the code {run.code}."')
        if proposal.more_vaults:
            vault_name = f"all {len(proposal.vaults)} listed vaults"
            if run.vouches:
                click.echo(f'Also say: "My node vouches for {vault_name}."')
            for line in list_disputed(node, proposal):
                click.echo(f"Vault {line}")
        elif run.vouches:
            click.echo(f'Also say: "My node vouches for the vault {vault_name}."')
            if not node.store.vault_names.get(proposal.vault_id):
                click.echo(f"The coordinator chose this name. First check that it means {proposal.vault_id}.")
        click.echo("Everybody must see the same code, and reads only from their own screen.")
        click.echo("The names alone prove nothing. Each person on the call must have exactly one number.\n")
        for number, entry in run.others.items():
            name = list_names(node, proposal)[entry.node_id]
            if not click.confirm(
                f"Did you hear {name} say number {number} and {run.code}?"
                if entry.is_person
                else f"Number {number} is a service signer, which the coordinator controls. Do you expect it?"
            ):
                raise run.stop(f"entry {number} of the list was not confirmed")
        question = f"The number of a current holder, known to you, who vouched for {vault_name} (0: nobody)"
        voucher = click.prompt(question, type=int) if run.new_anchors else 0
        while not run.has_ended:
            name = "" if proposal.more_vaults else click.prompt("The vault's name on this node", vault_name)
            try:
                run.confirm(run.others, voucher, name, getuser())
            except NodeError as error:
                if error.code != "bad_vault_name":
                    raise
                click.echo(f"Nothing is saved yet: {error.message}.")
    click.echo("Paired. This node will recheck the requests that it refused.")


def _vault_name(node: SignerNode, proposal: PairingProposal) -> str:
    name = node.store.vault_names.suggest(proposal.vault_id, proposal.vault_name)
    return sanitize(name or f"with the id {proposal.vault_id}")


def _is_chosen(node: SignerNode, proposal: PairingProposal) -> bool:
    """Print a proposal, and return whether the holder starts its pairing."""
    age = "existing" if proposal.vault_fingerprint else "new"
    if proposal.more_vaults:
        vault = f"{len(proposal.vaults)} {age} vaults above, whose new names you confirm too"
        click.echo("\n".join(f"Vault {line}" for line in list_vaults(node, proposal)))
    else:
        vault = f"{age} vault {_vault_name(node, proposal)}"
        click.echo(f"Vault {proposal.vault_id}")
    click.echo(f"{proposal.role.capitalize()} group of the {vault}, with threshold {proposal.threshold}:")
    for number, entry in enumerate(proposal.entries, start=1):
        kind = "you" if entry.node_id == node.identity.node_id else "person" if entry.is_person else "service"
        is_new = kind != "you" and node.store.pins.get(entry.node_id, node.data_key) is None
        notes = " (new to this node)" * is_new + " (only deals)" * (not entry.receives)
        click.echo(f"  {number}. {kind:<8} {list_names(node, proposal)[entry.node_id]}{notes}")
    return click.confirm("Are all these people on the call?")
