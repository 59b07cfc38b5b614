"""The root command of the node's command line, with the global options and all subcommands.

Each error is printed as one line with its code, and never contains a secret.
"""

from pathlib import Path

import click
from click.core import ParameterSource

import product
from signers import __version__
from signers.cli import (
    addresses,
    audit,
    backup,
    card,
    governance_changes,
    join,
    key_import_export,
    node_admin,
    notify,
    requests,
    shares,
    systemd_unit,
    trust,
    wallets,
)
from signers.cli.context import CliContext, ErrorReportingGroup
from signers.daemon import forbid_core_dumps
from signers.errors import NodeError


class _MainGroup(ErrorReportingGroup):
    """The root command group. It imports `api` lazily, because that web framework is slow to load."""

    def list_commands(self, ctx: click.Context) -> list[str]:
        return sorted([*super().list_commands(ctx), "api"])

    def get_command(self, ctx: click.Context, cmd_name: str) -> click.Command | None:
        if cmd_name != "api":
            return super().get_command(ctx, cmd_name)
        try:
            from signers.cli.api import api
        except ImportError as error:
            if error.name not in ("starlette", "uvicorn"):
                raise
            return _without_api
        return api


@click.command(
    "api",
    add_help_option=False,
    context_settings={"ignore_unknown_options": True},
    short_help="The node's own REST API; needs more packages.",
)
@click.argument("_arguments", nargs=-1, type=click.UNPROCESSED)
def _without_api(_arguments: tuple[str, ...]) -> None:
    raise NodeError("api_missing", f"the node's API needs more packages: {product.install_line('api')}")


@click.group(
    cls=_MainGroup,
    context_settings={"help_option_names": ["-h", "--help"]},
    epilog=f"Documentation: {product.ROOT / 'docs'}",
)
@click.version_option(__version__, prog_name="signers")
@click.option(
    "--state",
    type=click.Path(path_type=Path, file_okay=False),
    envvar="QUORATE_NODE_STATE",
    help="The node's folder; default: ~/.quorate/node.",
)
@click.option(
    "--password-file",
    type=click.Path(path_type=Path),
    envvar="QUORATE_NODE_PASSWORD_FILE",
    help="Its first line is the password; mode 600.",
)
@click.option(
    "--key-file",
    type=click.Path(path_type=Path),
    envvar="QUORATE_NODE_KEY_FILE",
    help="32 bytes in hex; mode 600. init and join make it. Default: DIR.key, if there is one.",
)
@click.option(
    "--key-command",
    envvar="QUORATE_NODE_KEY_COMMAND",
    default="",
    help="Prints what a key file holds; started without a shell.",
)
@click.option(
    "--database",
    envvar="QUORATE_NODE_DATABASE",
    default="",
    help="postgresql://... of the server itself, not of a pooler; default: DIR/node.sqlite3.",
)
@click.pass_context
def main(
    ctx: click.Context,
    state: Path | None,
    password_file: Path | None,
    key_file: Path | None,
    key_command: str,
    database: str,
) -> None:
    """Run a signer node for one holder.

    The node stores key shares, verifies every request for itself and makes only outbound connections.
    """
    forbid_core_dumps()
    provided = [name for name in ("password_file", "key_file", "key_command") if ctx.params[name]]
    # An option on the command line takes precedence over the environment variables of the other two.
    chosen = [name for name in provided if _is_from_command_line(ctx, name)] or provided
    if len(chosen) > 1:
        raise click.UsageError("give one of --password-file, --key-file and --key-command")
    ctx.obj = CliContext(
        folder=state,
        password_file=password_file if "password_file" in chosen else None,
        key_file=key_file if "key_file" in chosen else None,
        key_command=key_command if "key_command" in chosen else "",
        database=database,
    )


def _is_from_command_line(ctx: click.Context, name: str) -> bool:
    return ctx.get_parameter_source(name) is ParameterSource.COMMANDLINE


for _module in (
    node_admin,
    join,
    systemd_unit,
    card,
    trust,
    requests,
    governance_changes,
    notify,
    shares,
    addresses,
    key_import_export,
    backup,
    audit,
    wallets,
):
    for _command in _module.COMMANDS:
        main.add_command(_command)
