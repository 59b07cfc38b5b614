"""The `keys` command, which prints the public keys of which the node holds shares."""

import json
from dataclasses import replace

import click

from mpc.curves import ED25519, SECP256K1
from mpc.xpub import COBO, ExtendedPublicKey, path_text
from signers.checks.holders.holdings import list_groups, name_nodes
from signers.cli.arguments import parse_path_option
from signers.cli.context import CliContext, await_first_key, pass_context
from signers.errors import format_utc
from signers.private_key_formats import describe_public_key
from signers.store.tables.held_keys import HeldRootKey

# The child key derivation rules of each curve. The empty string is the default rule.
_DERIVATION_RULES = {SECP256K1.name: ("",), ED25519.name: ("", COBO)}


def _derive_keys(root: HeldRootKey, path: tuple[int, ...]) -> list[dict[str, str]]:
    """Derive the public key at `path` below `root`, once for each derivation rule of its curve."""
    parent = ExtendedPublicKey.parse(root.xpub, root.curve)
    keys = {rule: replace(parent, rule=rule).derive(path) for rule in _DERIVATION_RULES[root.curve]}
    return [
        {
            "curve": root.curve,
            "rule": rule,
            "path": path_text(path),
            "xpub": key.encode(),
            "public_key": key.key.hex(),
        }
        for rule, key in keys.items()
    ]


@click.command()
@click.option("--json", "as_json", is_flag=True, help="Print JSON.")
@click.option(
    "--path",
    default="m",
    callback=parse_path_option,
    help="Also print the public keys and addresses at this derivation path, such as m/0/7.",
)
@pass_context
def keys(context: CliContext, as_json: bool, path: tuple[int, ...]) -> None:
    """Print the root keys of which this node holds shares.

    The keys come from the certified shares in this node's own store.
    """
    with context.unlock_node() as node:
        await_first_key(store := node.store)
        held = node.keys()
        titles = {key.vault_id: store.vault_names.with_id(key.vault_id) for key in held}
        groups = (item for vault_id in titles for item in list_groups(store, vault_id).items())
        holders = {group_id: ", ".join(name_nodes(store, group.holders)) for group_id, group in groups}
        exported = node.store.anchors.exported()
    if as_json:
        rows = [
            {
                **vars(key),
                "root_keys": [vars(root) for root in key.root_keys],
                "exported_at": exported.get(key.vault_id),
                "keys_at": [derived for root in key.root_keys for derived in _derive_keys(root, path)],
            }
            for key in held
        ]
        click.echo(json.dumps(rows))
        return
    for key in held:
        click.echo(f"vault {titles[key.vault_id]}  {key.role} group {key.group_id}")
        click.echo(
            f"  any {key.threshold} of {key.participants}, epoch {key.epoch}, this node has share {key.index}"
        )
        click.echo(f"  holders: {holders.get(key.group_id, 'unknown')}")
        if key.vault_id in exported:
            click.echo(
                f"  EXPORTED {format_utc(exported[key.vault_id])}: anyone who has the private key can sign"
                " alone"
            )
        for root in key.root_keys:
            click.echo(f"  {root.curve:<10} {root.xpub}")
            for derived in _derive_keys(root, ()):
                if derived["rule"]:
                    click.echo(f"  {derived['rule']:<10} {derived['xpub']}")
            for derived in _derive_keys(root, path) if path else ():
                rule_note = f" by {derived['rule']}'s rule" if derived["rule"] else ""
                description = describe_public_key(root.curve, bytes.fromhex(derived["public_key"]))
                click.echo(f"    {derived['path']}{rule_note}: {description}")
        click.echo(f"  certificate {key.certificate_hash}")
