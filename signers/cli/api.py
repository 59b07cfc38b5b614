"""The `api` commands, which enable and serve the node's REST API and replace its admin key."""

from pathlib import Path
from ssl import PROTOCOL_TLS_SERVER, SSLContext
from typing import BinaryIO

import click

from signers.cli.context import CliContext, pass_context
from signers.coordinator.transport import check_url
from signers.errors import NodeError
from signers.input_files import decode_text, read_file
from signers.store.engine.opening import open_database
from signers.vertex_api.access_copy import AccessCopy
from signers.vertex_api.server import serve
from signers.vertex_api.service import VertexService
from signers.vertex_api.settings import API_FILE, VertexSettings, load_settings, open_second_store
from signers.vertex_api.users import VertexUserStore


@click.group()
def api() -> None:
    """Manage and serve this node's own REST API.

    The API is for teams that run ceremonies directly between their nodes (docs/reference/vertex-api.md).
    """


@api.command()
@click.argument("relay", help="The URL of the relay.")
@click.option(
    "--relay-token-file",
    type=click.File("rb"),
    help="A file whose first line is the token that the relay requires to create a room.",
)
@pass_context
def enable(context: CliContext, relay: str, relay_token_file: BinaryIO | None) -> None:
    """Enable the API with the relay at RELAY.

    Writes api.toml and prints the admin key, which is shown only once.
    """
    path = context.state / API_FILE
    if path.exists():
        raise NodeError("api_enabled", f"{path} already exists: edit it, or delete it first")
    lines = ["version = 1", f'relay = "{check_url(relay)}"']
    token_text = decode_text(relay_token_file.read(), relay_token_file.name) if relay_token_file else ""
    relay_token = next(iter(token_text.splitlines()), "").strip()
    if relay_token:
        if not (relay_token.isascii() and relay_token.isprintable()) or set(relay_token) & {'"', "\\"}:
            raise NodeError(
                "bad_token", "the relay token must be printable ASCII without double quotes or backslashes"
            )
        lines.append(f'relay_token = "{relay_token}"')
    with context.unlock_node() as node:
        key = VertexUserStore(node.store.database, node.data_key).rotate_admin_key()
        path.write_text("\n".join(lines) + "\n", encoding="utf-8")
        path.chmod(0o600)
    click.echo(f"admin key: {key}")


@api.command("admin-key")
@pass_context
def admin_key(context: CliContext) -> None:
    """Replace the admin key and print the new one.

    The new key is shown only once, and the previous key stops working.
    """
    is_enabled = (context.state / API_FILE).exists()
    settings = load_settings(context.state) if is_enabled else VertexSettings(relay="")
    with context.unlock_node() as node:
        second = open_second_store(node.identity, context.state, settings)
        with AccessCopy(node.store, node.data_key, second).changing(is_revocation=True):
            key = VertexUserStore(node.store.database, node.data_key).rotate_admin_key()
    click.echo(f"admin key: {key}")


@api.command("serve")
@click.option(
    "--host",
    default="127.0.0.1",
    show_default=True,
    help="The address to listen on. Any address other than loopback needs a TLS certificate.",
)
@click.option(
    "--port", default=8750, show_default=True, type=click.IntRange(0, 65535), help="The port to listen on."
)
@click.option(
    "--tls-certificate",
    type=click.Path(path_type=Path, exists=True, dir_okay=False),
    help="The server's TLS certificate, as a PEM file.",
)
@click.option(
    "--tls-key",
    type=click.Path(path_type=Path, exists=True, dir_okay=False),
    help="The private key of the TLS certificate, as a PEM file.",
)
@pass_context
def serve_command(
    context: CliContext, host: str, port: int, tls_certificate: Path | None, tls_key: Path | None
) -> None:
    """Serve the API until stopped."""
    tls = check_tls_options(tls_certificate, tls_key)
    settings = load_settings(context.state)
    with context.open_node_store() as store:
        store.card()
        ensure_lock = store.database.ensure_lock
        service = VertexService(
            lambda: open_database(context.state, context.database, ensure_lock),
            context.load_secret(store),
            settings,
        )
        serve(service, store.database, host, port, tls)


def check_tls_options(certificate: Path | None, key: Path | None) -> tuple[Path, Path] | None:
    """Return the files if they are a PEM certificate and its private key, or None if neither is given.

    Raises NodeError `bad_certificate` or `bad_encoding`.
    """
    if certificate is None and key is None:
        return None
    if certificate is None or key is None:
        raise click.UsageError("Give both --tls-certificate and --tls-key, or neither.")
    for path in (certificate, key):
        decode_text(read_file(path), path.name)
    try:
        SSLContext(PROTOCOL_TLS_SERVER).load_cert_chain(certificate, key)
    except OSError:
        message = f"{certificate.name} and {key.name} are not a PEM certificate and its private key"
        raise NodeError("bad_certificate", message) from None
    return certificate, key
