"""The root command of the node's command line, with the global options and all subcommands.

Each error is printed as one line with its code, and never contains a secret.
"""

import sys
from importlib import import_module
from pathlib import Path

import click
from click.core import ParameterSource

import product
from signers import __version__
from signers.cli.context import CliContext, ErrorReportingGroup
from signers.errors import NodeError
from signers.network_overrides import apply_overrides
from signers.platforms import processes

# The sections of `--help`. Every command is listed in exactly one of them.
HELP_SECTIONS = {
    "Set up and run the node": ("app", "join", "init", "enrol", "run", "unit", "info"),
    "Approve requests": (
        "requests",
        "show",
        "approve",
        "reject",
        "withdraw",
        "bulk",
        "confirm-page",
        "notify",
        "decode",
    ),
    "Manage trust and rules": (
        "pair",
        "pin",
        "pins",
        "unpin",
        "anchor",
        "card",
        "policy",
        "vault-policy",
        "changes",
        "freeze",
    ),
    "View keys and addresses": ("keys", "addresses", "shares"),
    "Back up and restore": ("backup", "restore", "quarantine", "erasures"),
    "Import and export private keys": ("import", "export", "private-keys"),
    "Maintain and troubleshoot": ("self-test", "log", "audit", "evidence", "clock", "change-password"),
    "Use the node API and user wallets": ("api", "wallet-signer", "wallet-store", "wallet-party"),
}
# The modules of this package, each with its commands. The function of `a-b` is `a_b`, or `a_b_` if that
# name is taken.
_MODULES = {
    "addresses": ("addresses",),
    "api": ("api",),
    "app": ("app",),
    "audit": ("audit",),
    "backup": ("backup", "restore"),
    "bulk": ("bulk",),
    "card": ("card",),
    "decode": ("decode",),
    "erasures": ("erasures",),
    "governance_changes": ("changes",),
    "join": ("join",),
    "key_import_export": ("import", "export", "private-keys"),
    "keys": ("keys",),
    "node_admin": ("init", "enrol", "policy", "clock", "change-password"),
    "node_status": ("info", "log"),
    "notify": ("notify",),
    "pair": ("pair",),
    "request_list": ("requests", "show"),
    "requests": ("approve", "reject", "withdraw", "confirm-page", "freeze"),
    "run": ("run",),
    "self_test": ("self-test",),
    "shares": ("shares", "evidence", "quarantine"),
    "systemd_unit": ("unit",),
    "trust": ("pin", "unpin", "pins", "anchor"),
    "vault_policy": ("vault-policy",),
    "wallet_store": ("wallet-store",),
    "wallets": ("wallet-signer", "wallet-party"),
}


class _MainGroup(ErrorReportingGroup):
    """The root command group. It imports only the command that runs, so that less code must be trusted."""

    def list_commands(self, ctx: click.Context) -> list[str]:
        return sorted(name for names in _MODULES.values() for name in names)

    def get_command(self, ctx: click.Context, cmd_name: str) -> click.Command | None:
        module = next((module for module, names in _MODULES.items() if cmd_name in names), None)
        if module is None:
            return None
        try:
            names: dict[str, click.Command] = vars(import_module(f"signers.cli.{module}"))
        except ImportError as error:
            if module != "api" or error.name not in ("starlette", "uvicorn"):
                raise
            return _without_api
        function = cmd_name.replace("-", "_")
        return names.get(f"{function}_") or names[function]

    def resolve_command(
        self, ctx: click.Context, args: list[str]
    ) -> tuple[str | None, click.Command | None, list[str]]:
        try:
            return super().resolve_command(ctx, args)
        except click.NoSuchCommand as error:
            # Click suggests only the commands that are already imported.
            raise click.NoSuchCommand(
                error.command_name, possibilities=self.list_commands(ctx), ctx=ctx
            ) from None

    def format_commands(self, ctx: click.Context, formatter: click.HelpFormatter) -> None:
        """List the commands under task headings, with the summaries of all sections in one column."""
        name_width = max(map(len, self.list_commands(ctx)))
        for heading, names in HELP_SECTIONS.items():
            # A summary that is too long for a narrow terminal is wrapped, and never cut off.
            rows = [
                (name.ljust(name_width), command.get_short_help_str(limit=sys.maxsize))
                for name in names
                if (command := self.get_command(ctx, name))
            ]
            with formatter.section(heading):
                formatter.write_dl(rows)


@click.command(
    "api",
    add_help_option=False,
    context_settings={"ignore_unknown_options": True},
    short_help="Serve this node's own REST API (needs extra packages).",
)
@click.argument("_arguments", nargs=-1, type=click.UNPROCESSED, help="Ignored.")
def _without_api(_arguments: tuple[str, ...]) -> None:
    raise NodeError(
        "api_missing",
        f"the node's API needs extra packages; install them with: {product.install_line('api')}",
    )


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
    help="The node's folder, called DIR in this help. Default: ~/.quorate/node. A new node on Windows is in"
    " %LOCALAPPDATA% instead of ~.",
)
@click.option(
    "--password-file",
    type=click.Path(path_type=Path),
    envvar="QUORATE_NODE_PASSWORD_FILE",
    help="A file (mode 600) whose first line is the password that unlocks the node.",
)
@click.option(
    "--key-file",
    type=click.Path(path_type=Path),
    envvar="QUORATE_NODE_KEY_FILE",
    help="A file (mode 600) with the key that unlocks the node, as 32 bytes in hex. `init` and `join`"
    " create it. Default: DIR.key, if it exists.",
)
@click.option(
    "--key-command",
    envvar="QUORATE_NODE_KEY_COMMAND",
    default="",
    help="A command that prints the key that unlocks the node, in the format of a key file. It is run"
    " without a shell.",
)
@click.option(
    "--database",
    envvar="QUORATE_NODE_DATABASE",
    default="",
    help="The postgresql:// URL of the node's database. Connect directly, not through a connection pooler."
    " Default: DIR/node.sqlite3.",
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
    processes.prepare_process()
    provided = [name for name in ("password_file", "key_file", "key_command") if ctx.params[name]]
    # An option on the command line takes precedence over the environment variables of the other two.
    chosen = [name for name in provided if _is_from_command_line(ctx, name)] or provided
    if len(chosen) > 1:
        raise click.UsageError("Give only one of --password-file, --key-file and --key-command.")
    ctx.obj = CliContext(
        folder=state,
        password_file=password_file if "password_file" in chosen else None,
        key_file=key_file if "key_file" in chosen else None,
        key_command=key_command if "key_command" in chosen else "",
        database=database,
    )
    # The app does this itself, and its standby only when it takes over.
    if ctx.invoked_subcommand != "app" and ctx.obj.state.absolute().name:
        apply_overrides(ctx.obj.sibling_path(".app"))


def _is_from_command_line(ctx: click.Context, name: str) -> bool:
    return ctx.get_parameter_source(name) is ParameterSource.COMMANDLINE
