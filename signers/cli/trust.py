"""Commands that manage what the node trusts: pinned peers and the trust anchors of vaults (R5, R6)."""

from getpass import getuser
from pathlib import Path

import click

from signers.backups.saved_copy import SavedCopy
from signers.checks.holders.holdings import describe_holders, describe_roles
from signers.cli.arguments import optional_vault_argument, require_vault_or_all, vault_argument
from signers.cli.context import CliContext, await_first_key, pass_context
from signers.coordinator.responses import ListedPeer
from signers.errors import NodeError, sanitize
from signers.input_files import read_json
from signers.store.identity import Fingerprint, check_node_id, format_fingerprint
from signers.store.tables.anchors import AnchorRecord
from signers.store.tables.pins import RUN_BY, Pin
from wire.codec.canonical_json import CanonicalError
from wire.codec.fields import WireError
from wire.holders.fingerprint import grouped_code
from wire.holders.holder_card import NODE_KINDS, HolderCard, identity_hash
from wire.trust_anchor import AnchorList, TrustAnchor

_INTRODUCTION_NOTICE = (
    "When a request adds a pinned node to one of your vaults, your node tells the other holders that you have"
    " compared its fingerprint. Holders whose node rules allow `introductions` then need not compare it."
)


@click.command()
@click.argument(
    "targets",
    metavar="[TARGET]...",
    nargs=-1,
    help="A node ID, or a file with a node's card (its card.json, or the output of `info --json`).",
)
@click.option(
    "--label",
    default="",
    help="Your name for the node. Default: the name of the card file, or of the folder of a card.json.",
)
@click.option(
    "--checked-how", help="How you compared the fingerprints, such as 'by telephone'. Required with a TARGET."
)
@click.option(
    "--kind",
    type=click.Choice(NODE_KINDS),
    help="Who runs the node: `api` for a holder, or `service` for the coordinator's operator. Required if"
    " TARGET is a node ID.",
)
@pass_context
def pin(
    context: CliContext,
    targets: tuple[str, ...],
    label: str,
    checked_how: str | None,
    kind: str | None,
) -> None:
    """Trust other nodes after comparing their fingerprints.

    Compare each fingerprint with the node's operator first. Without a TARGET, the command lists the nodes
    that the coordinator knows and asks about each one.
    """
    if not targets:
        if label or kind:
            raise click.UsageError("--label and --kind can be used only with a TARGET.")
        _pin_interactively(context, checked_how)
        return
    if not checked_how:
        raise click.UsageError("Use --checked-how to record how you compared the fingerprints.")
    if label and len(targets) > 1:
        raise click.UsageError("--label can be used with only one TARGET.")
    peers = [(peer := _parse_target(each, kind), label or _find_label(each) or peer[0]) for each in targets]
    with context.unlock_node() as node:
        if any(peer[0] == node.identity.node_id for peer, _ in peers):
            raise NodeError("own_node", "a node cannot pin itself")
        with node.store.database.transaction():
            for peer, name in peers:
                new_pin = Pin(*peer, name, checked_how, getuser(), node.store.now())
                node.store.pins.add(new_pin, node.data_key)
        introduces, labels = node.can_introduce, node.store.pins.labels()
    for (node_id, signing_key, encryption_key, known_kind), _ in peers:
        click.echo(f"Pinned {node_id} as {labels[node_id]}, {RUN_BY[known_kind]}.")
        if signing_key:
            click.echo(Fingerprint.from_keys(signing_key, encryption_key).format())
    if introduces:
        click.echo(_INTRODUCTION_NOTICE)


def _find_label(target: str) -> str:
    """Return the name in a card's path, or "" if the path has only names that every node uses."""
    names = Path(target).name.split(".")[0], Path(target).parent.name
    return next((name for name in names if name not in ("card", "node", "..")), "")


def _pin_interactively(context: CliContext, checked_how: str | None) -> None:
    """Fetch the unpinned peers from the coordinator, and pin those that the operator confirms.

    A card proves its own node ID, but only people can verify who operates that node (R5).
    """
    with context.unlock_node() as node:
        peers = sorted(node.unpinned_peers(), key=lambda peer: peer.name)
        if not peers:
            click.echo(
                "The coordinator lists no unpinned nodes. Run this command again when more holders have"
                " joined."
            )
            return
        own_card = node.store.card()
        click.echo(
            "Compare fingerprints in person or by telephone, not through a channel that the coordinator"
            " controls."
        )
        click.echo(f"\nYour own node:\n{_format_card_fingerprint(own_card)}")
        confirmed = [peer for peer in peers if _confirm_fingerprint(peer)]
        if not confirmed:
            click.echo("Nothing was pinned.")
            return
        how = checked_how or _ask_how()
        node.pin_peers(confirmed, checked_how=how, pinned_by=getuser())
        introduces, labels = node.can_introduce, node.store.pins.labels()
    for peer in confirmed:
        click.echo(f"Pinned {peer.card.node_id} as {labels[peer.card.node_id]}, {RUN_BY[peer.card.kind]}.")
    if introduces:
        click.echo(_INTRODUCTION_NOTICE)


def _ask_how() -> str:
    """Ask for the note that is stored with a pin. The questions before it make "y" a likely slip."""
    while True:
        how: str = click.prompt("How did you compare (for example: by telephone)?").strip()
        if how.lower() not in ("", "y", "yes", "n", "no"):
            return how


def _confirm_fingerprint(peer: ListedPeer) -> bool:
    """Print the fingerprint of `peer`, and return whether the operator confirms it."""
    click.echo(f"\n{peer.name}, {RUN_BY[peer.card.kind]}:\n{_format_card_fingerprint(peer.card)}")
    return click.confirm(f"Did {peer.name} read out the same fingerprint?")


def _format_card_fingerprint(card: HolderCard) -> str:
    return format_fingerprint(identity_hash(card.signing_key, card.encryption_key), indent=2)


@click.command()
@click.argument("name", help="The name or ID of a node, as `pins` lists it, or of an approver.")
@click.option("--undo", is_flag=True, help="Count an approver again. To trust a node again, use `pin`.")
@pass_context
def unpin(context: CliContext, name: str, undo: bool) -> None:
    """Stop trusting the node or approver NAME.

    Requests that include the node are refused, even if other holders introduce it. This node no longer counts
    the outside approvals of that node or approver, in any vault.
    """
    from signers.workflow import repairs

    with context.unlock_node() as node:
        click.echo((repairs.count_approver_again if undo else repairs.unpin)(node.store, name.strip()))


@click.command()
@pass_context
def pins(context: CliContext) -> None:
    """List the pinned peers and the introduced peers.

    Introduced peers are those that other holders have verified. Needs no password.
    """
    with context.open_node_store() as store:
        pinned = {entry.node_id: entry for entry in store.pins.all()}
        roles = describe_roles(store)
        for entry in pinned.values():
            how = f"{RUN_BY[entry.kind]}; checked: {entry.checked_how}; by {entry.pinned_by}"
            click.echo(f"{entry.node_id}  {entry.label}  ({how})  {roles[entry.node_id]}")
        for node_id, introducers in store.introductions.introducers_by_node().items():
            if node_id not in pinned:
                names = ", ".join(
                    pinned[introducer].label if introducer in pinned else introducer
                    for introducer in introducers
                )
                click.echo(sanitize(f"{node_id}  NOT PINNED  (compared by {names})  {roles[node_id]}"))


@click.group()
def anchor() -> None:
    """Manage the trust anchors of vaults.

    An anchor identifies the key of a vault that this node knows or is going to join.
    """


@anchor.command("export")
@optional_vault_argument
@click.option(
    "--all", "all_vaults", is_flag=True, help="Print the anchors of all vaults, with one fingerprint."
)
@pass_context
def export_anchor(context: CliContext, vault: str | None, all_vaults: bool) -> None:
    """Print the trust anchor of VAULT for a joining node.

    The fingerprint to compare is printed on stderr.
    """
    require_vault_or_all(vault, all_vaults)
    with context.unlock_node() as node:
        await_first_key(node.store, vault or "")
        vault_ids = sorted(node.store.anchors.vault_ids())
        vault_anchor = node.anchor(vault) if vault else AnchorList(tuple(map(node.anchor, vault_ids)))
    click.echo(vault_anchor.encode().decode())
    click.echo("Compare this anchor fingerprint with the holder who pins the trust anchor:", err=True)
    click.echo(format_fingerprint(vault_anchor.fingerprint_hash()), err=True)


@anchor.command("join")
@vault_argument
@click.option(
    "--checked-how", help="How you compared the fingerprint. By default, the command prompts for this."
)
@pass_context
def join_vault(context: CliContext, vault: str, checked_how: str | None) -> None:
    """Fetch and pin the trust anchor of VAULT.

    The anchor comes from the coordinator, so you must first compare the vault's fingerprint with a holder of
    the vault.
    """
    with context.unlock_node() as node:
        offered = node.fetch_anchor(vault)
        click.echo(f"Vault {vault}:")
        click.echo(format_fingerprint(offered.vault_fingerprint_hash(), indent=2))
        click.echo(
            "Ask a holder of this vault for the vault fingerprint that `anchor list` shows on their node."
            " Ask by telephone, not through the coordinator."
        )
        click.confirm("Did the holder read out the same fingerprint?", abort=True)
        how = checked_how or _ask_how()
        node.pin_anchor(offered, checked_how=how, pinned_by=getuser())
    click.echo(
        f"Pinned the trust anchor of vault {vault}. This node will recheck the requests that it refused."
    )


@anchor.command("pin")
@click.argument("file", type=click.Path(path_type=Path), help="The output of `anchor export`.")
@click.option(
    "--checked-how",
    required=True,
    help="How you compared the anchor fingerprint with the holder who exported it.",
)
@pass_context
def pin_anchor(context: CliContext, file: Path, checked_how: str) -> None:
    """Pin the trust anchor in FILE.

    This lets the node join the vault's key. A holder of the vault creates FILE with `anchor export`. In a
    file from `anchor export --all`, the vaults that this node already knows are skipped.
    """
    try:
        value = read_json(file, AnchorList.MAX_BYTES)
        is_list = isinstance(value, dict) and "anchors" in value
        anchor = AnchorList.from_json(value) if is_list else TrustAnchor.from_json(value)
    except (CanonicalError, WireError) as error:
        raise NodeError("bad_anchor", f"{file.name}: {error}") from None
    with context.unlock_node() as node:
        if isinstance(anchor, AnchorList):
            count = node.pin_anchors(anchor.anchors, checked_how=checked_how, pinned_by=getuser())
            click.echo(f"Pinned {count} new of the {len(anchor.anchors)} trust anchors in {file.name}.")
            click.echo(format_fingerprint(anchor.fingerprint_hash()))
            return
        node.pin_anchor(anchor, checked_how=checked_how, pinned_by=getuser())
    click.echo(f"Pinned the trust anchor of vault {anchor.vault_id}.")
    _print_anchor(anchor)


@anchor.command("names")
@pass_context
def confirm_names(context: CliContext) -> None:
    """Confirm the coordinator's names for all unnamed vaults.

    A compromised coordinator could swap two names, so compare the list with another holder's `anchor list`.
    """
    with context.unlock_node() as node:
        if not (names := node.suggest_vault_names()):
            click.echo("The coordinator has no usable name for an unnamed vault.")
            return
        click.echo("\n".join(f'{vault_id} "{name}"' for vault_id, name in names.items()))
        click.confirm(f"Use these {len(names)} names on this node?", abort=True)
        node.store.vault_names.set_many(names)
    click.echo("Saved the names.")


@anchor.command("name")
@vault_argument
@click.argument("name", help="Your name for the vault, which no other vault on this node may have.")
@pass_context
def name_vault(context: CliContext, vault: str, name: str) -> None:
    """Give VAULT the NAME that this node shows for it.

    The node takes no name from the coordinator by itself. Check the vault's addresses or holders first.
    """
    with context.unlock_node() as node:
        await_first_key(node.store, vault)
        node.store.vault_names.set(node.anchor(vault).vault_id, name)
        click.echo(f"Named vault {node.store.vault_names.with_id(vault)}.")


@anchor.command("list")
@pass_context
def list_anchors(context: CliContext) -> None:
    """List the vaults that this node knows, with their holders.

    Needs no password.
    """
    with context.open_node_store() as store:
        await_first_key(store)
        for record in store.anchors.all():
            vault_id = record.anchor.vault_id
            click.echo(f"vault {store.vault_names.with_id(vault_id)}  {_describe_origin(record)}")
            for line in describe_holders(store, vault_id):
                click.echo(f"  {line}")
            _print_anchor(record.anchor)
        if warning := SavedCopy(store).warning:
            click.echo(f"WARNING: {warning}", err=True)


def _describe_origin(record: AnchorRecord) -> str:
    return sanitize(f"({record.checked_how}{f'; by {record.pinned_by}' if record.pinned_by else ''})")


def _print_anchor(anchor: TrustAnchor) -> None:
    click.echo(f"  organisation {anchor.organisation_id}")
    click.echo(f"  Main group   {anchor.main_group_id}")
    for key in anchor.root_keys:
        click.echo(f"  {key.curve:<12} {key.root_key.hex()}  chain code {key.chain_code.hex()}")
    click.echo(f"  certificate  {anchor.certificate_hash.hex()}")
    click.echo(f"  policy       {anchor.policy_hash.hex()}")
    anchor_hash, vault_hash = anchor.fingerprint_hash(), anchor.vault_fingerprint_hash()
    click.echo(f"  anchor fingerprint  {grouped_code(anchor_hash)}")
    click.echo(f"  vault fingerprint   {grouped_code(vault_hash)}")


def _parse_target(target: str, kind: str | None) -> tuple[str, bytes, bytes, str]:
    """Return the node ID, signing key, encryption key and kind for a node ID or a card file.

    For a bare ID the keys are empty. The ID commits to the keys (R4) but not to the kind, so `kind` is then
    required.
    """
    path, target = Path(target), target.strip()
    if not path.is_file():
        check_node_id(target)
        if kind is None:
            raise NodeError(
                "kind_needed", "a node ID does not say who runs the node: add --kind api or --kind service"
            )
        return target, b"", b"", kind
    try:
        card = HolderCard.from_json(read_json(path))
    except (CanonicalError, WireError) as error:
        raise NodeError("bad_card", f"{path.name}: {error}") from None
    return card.node_id, card.signing_key, card.encryption_key, kind or card.kind
