"""The `unit` command, which writes systemd units for the node and a timer for its backups."""

import os
import subprocess
import sys
from codecs import BOM_UTF8
from pathlib import Path

import click

import product
from signers.backups.password import generate_password
from signers.ca_paths import NETWORK_VARIABLES
from signers.cli.context import CliContext, pass_context
from signers.errors import NodeError
from signers.input_files import decode_text, read_file
from signers.platforms.systemd_units import GENERATED_HEADER, NodeUnits, parse_state_folder
from signers.store.engine import encryption
from signers.store.engine.opening import DATABASE_FILE, ensure_private_folder

_SYSTEM_UNIT_FOLDER = Path("/etc/systemd/system")
_LINGER_FOLDER = Path("/var/lib/systemd/linger")


@click.command()
@click.option("--start", is_flag=True, help="Start the units now, and enable them to start at boot.")
@click.option(
    "--name",
    help="The name of the units. Use another name for a second node on this machine. Default: quorate-node,"
    " or quorate-api with --api.",
)
@click.option(
    "--backups",
    type=click.Path(path_type=Path),
    help="The folder for encrypted backups. Default: DIR.backups.",
)
@click.option(
    "--backup-password-file",
    type=click.Path(path_type=Path),
    help="The file (mode 600) with the secret backup password. If it does not exist, it is created with a"
    " random password. Default: DIR.backup-password.",
)
@click.option(
    "--environment-file",
    type=click.Path(path_type=Path, exists=True),
    help="A file of NAME=VALUE lines with the node's environment, such as QUORATE_NODE_DATABASE or the"
    " variables that the key command needs.",
)
@click.option("--page", is_flag=True, help="Also run the node's web page, where you can approve requests.")
@click.option("--wallet-signer", is_flag=True, help="Run `wallet-signer` instead of `run`.")
@click.option("--api", is_flag=True, help="Run `api serve` instead of `run`.")
@click.option(
    "--to",
    type=click.Path(path_type=Path),
    help="The folder for the unit files. Default: systemd's folder for this user.",
)
@click.argument("serve_options", nargs=-1, help="With --api, the options of `api serve`, after `--`.")
@pass_context
def unit(
    context: CliContext,
    start: bool,
    name: str | None,
    backups: Path | None,
    backup_password_file: Path | None,
    environment_file: Path | None,
    page: bool,
    wallet_signer: bool,
    api: bool,
    serve_options: tuple[str, ...],
    to: Path | None,
) -> None:
    """Write systemd units that run and back up this node.

    A new backup is written whenever the node's shares change. For root, the command writes system units that
    run as the owner of the node's folder. For any other user, it writes user units.
    """
    if sys.platform == "win32":
        raise click.UsageError("Windows has no systemd. Use `app`, which can start the node at login.")
    _check_can_run_unattended(context, environment_file)
    if api and wallet_signer:
        raise click.UsageError("Give only one of --api and --wallet-signer.")
    if serve_options and not api:
        raise click.UsageError(f"Unexpected argument: {serve_options[0]}. Only --api takes further options.")
    # The API has its own name, because a node with vaults needs `run` as well.
    name = name or ("quorate-api" if api else "quorate-node")
    if api:
        command, second_store = _describe_api(context, serve_options)
    else:
        command = ["wallet-signer" if wallet_signer else "run"]
        second_store = [_require_second_store(context)] if wallet_signer else []
    backups = (backups or context.sibling_path(".backups")).absolute()
    password_file = (backup_password_file or context.sibling_path(".backup-password")).absolute()
    as_root = os.geteuid() == 0
    owner = context.state.stat()
    node_command = (*product.command_line("signer"), *context.with_explicit_state().to_arguments())
    units = NodeUnits(
        name=name,
        run=(*node_command, *command),
        back_up=(*node_command, "backup", "keep", str(backups), "--backup-password-file", str(password_file)),
        user=context.state.owner() if as_root else "",
        writable=(context.state.absolute(), backups, *second_store),
        environment_file=environment_file.absolute() if environment_file else None,
        page=(*node_command, "confirm-page", "--keep") if page else (),
    )
    folder = to or (_SYSTEM_UNIT_FOLDER if as_root else Path.home() / ".config/systemd/user")
    _write_units(folder, units.render())
    for path, make in ((backups, ensure_private_folder), (password_file, _create_password_file)):
        if not path.exists():
            make(path)
            if as_root:
                os.chown(path, owner.st_uid, owner.st_gid)
    click.echo(f"units        {folder}: {', '.join(units.render())}")
    confirm = context.format_command("backup", "confirm", "PLACE", "--folder", str(backups))
    click.echo(f"backups      {backups}: mirror them to another machine, and then run `{confirm}`")
    click.echo(
        f"password     {password_file}: this file contains the backup password, which is a secret. Write it"
        " down now, and keep it away from this machine. Without it, no backup can be decrypted."
    )
    if page:
        code = context.format_command("confirm-page", "--code")
        click.echo(f"page         http://127.0.0.1:{product.NODE_PAGE_PORT}: `{code}` prints the access code")
    if not environment_file and (names := [each for each in NETWORK_VARIABLES if os.environ.get(each)]):
        click.echo(
            f"warning      the units do not inherit {', '.join(names)} from this shell. If the node needs a"
            " proxy or a private CA, put the variables in a file with mode 600, and run `unit` with"
            " --environment-file."
        )
    commands = _start_commands(name, context.state.owner(), as_root, page)
    if start:
        _run_commands(commands, context.format_command(*command))
        click.echo(f"Started {name}.")
    else:
        click.echo("\nNext:" + "".join(f"\n  {' '.join(command)}" for command in commands))


def _describe_api(context: CliContext, options: tuple[str, ...]) -> tuple[list[str], list[Path]]:
    """Return the command that serves the API, with absolute paths, and the API's second store, if any."""
    # The imports are here, because they need the extra `api`.
    try:
        from signers.cli.api import check_tls_options, serve_command
    except ImportError:
        raise NodeError("api_missing", f"install the API first: {product.install_line('api')}") from None
    from signers.vertex_api.settings import load_settings

    values = serve_command.make_context("api serve", list(options)).params
    check_tls_options(values["tls_certificate"], values["tls_key"])
    command = ["api", "serve"]
    for option, value in values.items():
        if value is not None:
            command += [
                f"--{option.replace('_', '-')}",
                str(value.absolute() if isinstance(value, Path) else value),
            ]
    folder = load_settings(context.state).second_store
    return command, [Path(folder)] if folder else []


def _require_second_store(context: CliContext) -> Path:
    # The import is here, so that a vault's node loads no code for wallets.
    from signers.wallets.rules import RULES_FILE, find_second_store

    folder = find_second_store(context.state / RULES_FILE)
    if folder is None:
        command = context.format_command("wallet-store", "init", "FOLDER")
        raise NodeError("second_store_down", f"{RULES_FILE} has no second_store: run `{command}` first")
    return folder


def _check_can_run_unattended(context: CliContext, environment_file: Path | None) -> None:
    """Check that the node exists, and that it can start unattended without a secret in its unit.

    Only files are inspected. Opening the store as root would leave files that the node's owner cannot write.
    """
    if context.database and not environment_file:
        raise click.UsageError(
            "Every user can read a unit's command line, so the database URL cannot go there. Put"
            " QUORATE_NODE_DATABASE=... in a file with mode 600, and pass that file with --environment-file."
        )
    if environment_file:
        data = read_file(environment_file)
        decode_text(data, environment_file.name)
        if data.startswith(BOM_UTF8):
            # systemd would treat the byte order mark as part of the first variable's name and skip that line.
            raise NodeError(
                "bad_encoding",
                f"{environment_file.name} starts with a byte order mark (BOM): save it as UTF-8 without a"
                " BOM",
            )
    if not context.database and not (context.state / DATABASE_FILE).exists():
        raise NodeError("not_initialised", f"there is no node in {context.state}: run `init` or `join` first")
    if not context.has_secret_option and not context.sibling_path(".key").exists():
        raise click.UsageError(
            "A systemd unit cannot prompt for a password. Give --password-file or --key-file before `unit`."
        )


def _write_units(folder: Path, units: dict[str, str]) -> None:
    """Write the unit files, but refuse to overwrite a hand-written unit or one of another node."""
    for name, text in units.items():
        path = folder / name
        existing = path.read_text(errors="replace") if path.exists() else text
        if not existing.startswith(GENERATED_HEADER):
            raise NodeError(
                "unit_exists", f"{path} was not written by this command: move it away, or use --name"
            )
        if parse_state_folder(existing) != parse_state_folder(text):
            raise NodeError(
                "unit_exists",
                f"{path} runs the node in {parse_state_folder(existing)}: use another --name for this node",
            )
    try:
        folder.mkdir(parents=True, exist_ok=True)
        for name, text in units.items():
            partial = folder / f".{name}.partial"
            partial.write_text(text)
            partial.replace(folder / name)
    except OSError as error:
        raise NodeError("file_unwritable", f"cannot write to {folder}: {error.strerror}") from None


def _create_password_file(path: Path) -> None:
    encryption.write_private_text(path, generate_password())


def _start_commands(name: str, user: str, as_root: bool, page: bool) -> list[tuple[str, ...]]:
    """Return the commands that enable and restart the units."""
    systemctl = ("systemctl",) if as_root else ("systemctl", "--user")
    units = (f"{name}.service", f"{name}-backup.timer", *([f"{name}-page.service"] if page else []))
    # Without lingering, a user's units stop when the user logs out. Without polkit, only root can enable it.
    lingers = as_root or os.path.exists(_LINGER_FOLDER / user)
    return [
        *([] if lingers else [("loginctl", "enable-linger")]),
        (*systemctl, "daemon-reload"),
        (*systemctl, "enable", *units),
        (*systemctl, "restart", *units),
    ]


def _run_commands(commands: list[tuple[str, ...]], manual_command: str) -> None:
    for command in commands:
        try:
            result = subprocess.run(command, capture_output=True, text=True, check=False)
            failure = (result.stderr.strip() or "failed").splitlines()[0] if result.returncode else ""
        except OSError as error:
            failure = str(error.strerror)
        if failure:
            raise NodeError(
                "not_started",
                f"{' '.join(command)}: {failure}; to start the node without systemd, run: {manual_command}",
            )
