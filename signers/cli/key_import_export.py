"""The `import`, `export` and `private-keys` commands, which handle complete private keys."""

import json
import sys
from pathlib import Path

import click

from mpc.curves import ED25519
from mpc.errors import InvalidParameters, MPCError
from mpc.xpub import COBO, parse_path
from signers import key_import_export
from signers.cli.arguments import ed25519_hex_option, vault_argument
from signers.cli.context import CliContext, pass_context
from signers.errors import NodeError, format_utc
from signers.input_files import decode_text, read_file
from signers.private_key_formats import ParsedPrivateKey, parse_private_key
from wire.intents.intent import CURVES
from wire.user_input import BYTE_ORDER_MARK


@click.group("import")
def import_() -> None:
    """Import an existing private key into a vault."""


@import_.command("bring")
@vault_argument
@click.option(
    "--curve",
    "curves",
    type=click.Choice(CURVES),
    multiple=True,
    default=CURVES,
    show_default=True,
    help="The curve of a key to import. Can be repeated.",
)
@ed25519_hex_option
@pass_context
def bring(context: CliContext, vault: str, curves: tuple[str, ...], ed25519_hex: str | None) -> None:
    """Store private keys for an Import into VAULT.

    Prompts for the keys, and prints the values that the Import request must contain. A key can be an xprv, a
    WIF, hex digits, PKCS#8, Solana's id.json, or a mnemonic followed by the key's derivation path. The keys
    are erased from this node once the holders have their shares.
    """
    with context.unlock_node() as node:
        parsed_keys: list[ParsedPrivateKey] = []
        for curve in dict.fromkeys(curves or CURVES):
            key = parse_private_key(
                _prompt_private_key(f"{curve} private key"), curve, ed25519_hex=ed25519_hex
            )
            for line in (key.describe(), *key_import_export.find_key_uses(node, key)):
                click.echo(line, err=True)
            parsed_keys.append(key)
        keys = key_import_export.load_keys_for_import(node, vault, parsed_keys)
        node_id = node.identity.node_id
    click.echo(json.dumps({"node_id": node_id, "keys": [key.to_json() for key in keys]}))


def _prompt_private_key(prompt: str) -> str:
    """Prompt for a private key and return its text. Raises NodeError `bad_encoding` or `bad_private_key`."""
    try:
        data = _prompt_multiline(prompt).encode(errors="surrogateescape")
    except UnicodeDecodeError as error:
        data = error.object
    return decode_text(data, "the private key")


def _prompt_multiline(prompt: str) -> str:
    """Read a key from the terminal or from standard input, where PEM and JSON may span several lines."""
    hidden = sys.stdin.isatty()
    text: str = click.prompt(prompt, hide_input=hidden, err=True)
    for start, end in (("-----BEGIN", "-----END"), ("[", "]")):
        while text.lstrip(f"{BYTE_ORDER_MARK} ").startswith(start) and end not in text:
            if hidden:
                # With echo turned off, a terminal passes on only the first line of pasted text.
                raise NodeError(
                    "bad_private_key",
                    "a key with several lines cannot be pasted: read it from a file by adding < FILE to the"
                    " command",
                )
            text += "\n" + click.prompt("", "", prompt_suffix="", show_default=False, err=True)
    if not hidden:
        click.echo(err=True)
    return text


@click.group("export")
def export() -> None:
    """Receive the exported private keys of a vault.

    Anyone who has these keys can sign alone, forever.
    """


@export.command("offer")
@vault_argument
@pass_context
def offer(context: CliContext, vault: str) -> None:
    """Create a decryption key for one Export of VAULT.

    Prints the values that the Export request must contain.
    """
    with context.unlock_node() as node:
        recipient = key_import_export.create_export_recipient(node, vault)
    click.echo(json.dumps(recipient.to_json()))


@export.command("open")
@click.argument(
    "file", type=click.Path(path_type=Path), help="The package of an Export, downloaded from the coordinator."
)
@click.option(
    "--path",
    "paths",
    multiple=True,
    default=("m",),
    show_default=True,
    help="The derivation path of a key to print. Can be repeated.",
)
@click.option(
    "--for-cobo", is_flag=True, help="Derive and print Ed25519 keys in the way that Cobo's tools do."
)
@pass_context
def open_(context: CliContext, file: Path, paths: tuple[str, ...], for_cobo: bool) -> None:
    """Decrypt and print the private keys in FILE.

    Make sure that nobody else can see your screen.
    """
    with context.unlock_node() as node:
        keys = key_import_export.open_export_package(
            node, read_file(file, key_import_export.MAX_PACKAGE_BYTES)
        )
    for key in keys:
        if for_cobo and key.public.curve == ED25519.name:
            key = key.with_rule(COBO)
        for path in paths:
            try:
                child = key.derive(parse_path(path))
            except (InvalidParameters, MPCError) as error:
                raise NodeError("bad_path", f"{path}: {error}") from None
            click.echo(f"{key.public.curve} {path} {child.encode()}")


@click.group("private-keys")
def private_keys() -> None:
    """Manage private keys stored for an Import or Export."""


@private_keys.command("list")
@pass_context
def list_private_keys(context: CliContext) -> None:
    """List the stored keys without revealing them.

    Needs no password.
    """
    with context.open_node_store() as store:
        for key in store.private_keys.all():
            click.echo(f"{key.name}  {key.purpose}  vault {key.vault_id}  {format_utc(key.made_at)}")


@private_keys.command("forget")
@click.argument("name", help="The key's name from `private-keys list`, or the start of that name.")
@pass_context
def forget(context: CliContext, name: str) -> None:
    """Erase the stored key NAME."""
    with context.unlock_node() as node:
        key_import_export.erase_waiting_key(node, "".join(name.split()).lower())
    click.echo("Erased the key.")
