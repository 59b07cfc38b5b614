"""The command line and main steps of `quorate setup`, which installs a production coordinator.

All checks run before anything is changed. Every step detects the results of an earlier run, so the command is
safe to repeat.
"""

import os
import secrets
import shutil
import sys
from collections.abc import Callable
from dataclasses import dataclass, replace
from pathlib import Path
from typing import Any

import click

import product
from config.environment import InvalidSetting
from quorate.setup import (
    database,
    environment_file,
    preflight,
    proxies,
    smoke_test,
    systemd_services,
    systemd_units,
)
from quorate.setup.environment_file import EnvironmentFileError
from quorate.setup.errors import SetupError
from quorate.setup.progress import Progress
from signers.locked_versions import describe_differences


def _quorate_command() -> str:
    """Return the `quorate` command as users must type it here, with its folder if it is not on PATH."""
    program, *rest = product.command_line("web")[:-1]
    on_path = shutil.which(Path(program).name)
    is_on_path = on_path is not None and Path(on_path).resolve() == Path(program).resolve()
    return " ".join((Path(program).name if is_on_path else program, *rest))


_QUORATE = _quorate_command()
_HEADER = f"""\
# The coordinator's settings and secrets, for web, worker, beat and `{_QUORATE} manage`.
# Keep a backup of SECRET_KEY and RESPONSE_SIGNING_KEY on another machine.
# All settings are listed in docs/reference/settings.md.
"""


@dataclass(frozen=True)
class SetupOptions:
    """The command-line options. An option that was not given is empty or None."""

    url: str
    organisation: str
    admin: str
    holders: tuple[str, ...]
    database_name: str
    redis: str
    port: int | None
    environment: Path
    units: Path
    caddy: Path | None
    admin_email: str = ""


@dataclass(frozen=True)
class SetupPlan:
    """The validated settings that setup will apply.

    `values` holds the variables for the environment file. `database` is None if the coordinator's database
    already exists.
    """

    values: dict[str, str]
    url: str
    organisation: str
    admin: str
    port: int
    database: database.DatabasePlan | None
    admin_email: str = ""


@click.command(context_settings={"help_option_names": ["-h", "--help"]})
@click.option(
    "--url",
    default="",
    help="The coordinator's public URL, as https://HOST[:PORT]. Passkeys need a host name.",
)
@click.option("--organisation", default="", help="The name of the organisation that owns the keys.")
@click.option("--admin", default="", help="The username of the first administrator.")
@click.option("--admin-email", default="", help="The e-mail address of that administrator.")
@click.option(
    "--holders",
    default="",
    help="Comma-separated usernames of key holders. Each gets an invitation link and a join command.",
)
@click.option(
    "--database-name",
    default="quorate",
    show_default=True,
    help="The name of the Postgres database and role to create.",
)
@click.option(
    "--redis",
    default="",
    help="The Redis URL, without a password. Default: $REDIS_URL, or redis://127.0.0.1:6379/0.",
)
@click.option(
    "--port",
    type=click.IntRange(1, 65535),
    help="The port on 127.0.0.1 to which the reverse proxy forwards requests. Default: 8000.",
)
@click.option(
    "--env",
    "environment",
    type=click.Path(path_type=Path, dir_okay=False),
    default=environment_file.DEFAULT,
    show_default=True,
    help="The environment file to which settings and secrets are written.",
)
@click.option(
    "--units",
    "unit_folder",
    type=click.Path(path_type=Path, file_okay=False),
    default=systemd_units.FOLDER,
    show_default=True,
    help="The folder for the systemd units. They are started only if they are in the default folder.",
)
@click.option(
    "--caddy",
    type=click.Path(path_type=Path, dir_okay=False),
    is_flag=False,
    flag_value=str(proxies.SYSTEM_CADDYFILE),
    metavar="[FILE]",
    help=(
        "Use Caddy on this machine as the reverse proxy. FILE is the configuration file that Caddy reads."
        f" Default: {proxies.SYSTEM_CADDYFILE}."
    ),
)
def setup(holders: str, environment: Path, unit_folder: Path, caddy: Path | None, **others: Any) -> None:
    """Install a production coordinator on this machine.

    The command prompts for required values that are not given as options. It is safe to run again.

    It needs Postgres and Redis. When run as root, it creates a role and a database in the local Postgres. For
    another server, set DATABASE_ADMIN_URL (an account that may create them) or DATABASE_URL (the
    coordinator's own database). These are environment variables, because every user of the machine can read a
    command line.
    """
    options = SetupOptions(
        holders=_split_names(holders),
        environment=environment.absolute(),
        units=unit_folder.absolute(),
        caddy=caddy.absolute() if caddy else None,
        **others,
    )
    try:
        is_first = not options.environment.exists()
        plan = _make_plan(options)
        if is_first and sys.stdin.isatty():
            options = _prompt_for_optional_settings(options)
        _apply_plan(plan, options)
    except (SetupError, InvalidSetting, EnvironmentFileError) as error:
        raise click.ClickException(str(error)) from None


def main(argv: list[str]) -> int:
    """Run the command and return its exit status."""
    try:
        setup.main(argv, prog_name=product.command("setup"))
    except SystemExit as end:
        return int(end.code or 0)


def _make_plan(options: SetupOptions) -> SetupPlan:
    """Run all checks and return the plan, without changing the machine. Raises SetupError."""
    preflight.check_folders_writable(options.environment.parent, options.units)
    if options.units == systemd_units.FOLDER:
        preflight.check_install_location()
    if options.caddy:
        proxies.check_can_replace_caddyfile(options.caddy, options.environment.parent / "Caddyfile")
    saved_values = environment_file.read(options.environment) if options.environment.exists() else {}
    prompter = _Prompter()
    url = preflight.validate_public_url(
        saved_values.get("SITE_URL")
        or options.url
        or prompter("--url", "Public URL of the coordinator (https://...)")
    )
    if saved_values and options.url and preflight.validate_public_url(options.url) != url:
        raise SetupError(
            f"The coordinator is already set up at {url}. To change its URL, edit {options.environment}."
        )
    redis_url = (
        options.redis or saved_values.get("REDIS_URL") or os.environ.get("REDIS_URL") or preflight.LOCAL_REDIS
    )
    preflight.check_redis(redis_url, on_command_line=bool(options.redis))
    database_url, database_plan = _find_database(options, saved_values)
    organisation, admin, email = options.organisation, options.admin, options.admin_email
    if database_plan or not database.check_database(database_url):
        organisation = organisation or prompter("--organisation", "Name of the organisation")
        admin = admin or prompter("--admin", "Username of the first administrator")
        # A script that passes --admin may run in a terminal, and must not wait for an answer.
        if admin and not (options.admin or email):
            email = click.prompt("Their e-mail address (optional)", "", show_default=False).strip()
    prompter.raise_if_missing()
    if email and not admin:
        raise SetupError("--admin-email needs --admin, which names the user who gets the address.")
    if email and not preflight.is_email(email):
        raise SetupError(f"{email} is not an e-mail address. Correct the administrator's address.")
    host = url.removeprefix("https://").partition(":")[0]
    values = {
        "DJANGO_SETTINGS_MODULE": "config.settings.production",
        "SITE_URL": url,
        "ALLOWED_HOSTS": host,
        "WEBAUTHN_RP_ID": host,
        "WEBAUTHN_ORIGINS": url,
        "SECRET_KEY": secrets.token_urlsafe(48),
        "RESPONSE_SIGNING_KEY": secrets.token_hex(32),
    }
    values |= saved_values | {"DATABASE_URL": database_url, "REDIS_URL": redis_url}
    port = options.port or systemd_units.find_configured_port(options.units) or 8000
    if not systemd_services.is_web_running(options.units, port):
        preflight.check_port(port, host, values["RESPONSE_SIGNING_KEY"])
    preflight.check_settings(values)
    return SetupPlan(values, url, organisation, admin, port, database_plan, email)


def _prompt_for_optional_settings(options: SetupOptions) -> SetupOptions:
    """Offer Caddy as the reverse proxy. The holders are chosen later, in the web console."""
    if options.caddy is None and proxies.SYSTEM_CADDYFILE.parent.is_dir():
        own_caddyfile = options.environment.parent / "Caddyfile"
        try:
            proxies.check_can_replace_caddyfile(proxies.SYSTEM_CADDYFILE, own_caddyfile)
        except SetupError:
            return options
        if click.confirm("Use Caddy on this machine as the reverse proxy?", default=True):
            options = replace(options, caddy=proxies.SYSTEM_CADDYFILE)
    return options


def _split_names(text: str) -> tuple[str, ...]:
    return tuple(name.strip() for name in text.split(",") if name.strip())


def _find_database(
    options: SetupOptions, saved_values: dict[str, str]
) -> tuple[str, database.DatabasePlan | None]:
    """Return the URL of the coordinator's database, and a plan to create it if it does not exist yet."""
    url = saved_values.get("DATABASE_URL") or os.environ.get("DATABASE_URL", "")
    administrator = os.environ.get("DATABASE_ADMIN_URL") or database.local_admin_url()
    if not url:
        if not administrator:
            raise SetupError(
                "No Postgres server was found in which a database can be created. Start Postgres and run"
                " this command as root, or set DATABASE_ADMIN_URL or DATABASE_URL in the environment."
            )
        database_plan = database.plan_database(administrator, options.database_name)
        return database_plan.url, database_plan
    try:
        database.check_database(url)
    except SetupError:
        # An earlier run may have been interrupted after it wrote the URL and before it created the database.
        unfinished = (
            database.find_unfinished_plan(administrator, url) if saved_values and administrator else None
        )
        if unfinished is None:
            raise
        return url, unfinished
    return url, None


def _apply_plan(plan: SetupPlan, options: SetupOptions) -> None:
    """Write the settings, database, units and proxy files, then check that the coordinator starts.

    Every step can be repeated after an interruption.
    """
    if differences := describe_differences("run.txt"):
        click.echo(f"warning     {differences}", err=True)
    text = environment_file.read_text(options.environment) if options.environment.exists() else _HEADER
    saved = environment_file.parse(text, str(options.environment))
    # The operator's own lines stay as they are, because even other quotes would cause a restart.
    if changed := {name: value for name, value in plan.values.items() if saved.get(name) != value}:
        text = environment_file.set_variables(text, changed)
    environment_file.write(options.environment, text)
    click.echo(f"settings    {options.environment}")
    if plan.database:
        database.create_database(plan.database)
        database.check_database(plan.database.url)
    _migrate()
    click.echo("database    ready")
    systemd_units.write_units(options.units, options.environment, plan.port)
    click.echo(f"units       {options.units / systemd_units.TARGET} and its services")
    _report_backups()
    examples = [options.environment.parent / name for name in proxies.NAMES]
    proxies.write_configs(options.environment.parent, plan.url, plan.port)
    if options.caddy:
        proxies.link_caddyfile(options.caddy, examples[0])
        click.echo(f"proxy       Caddy, configured in {examples[0]}")
    else:
        click.echo(f"proxy       start it yourself, with {' or '.join(map(str, examples))}")
    is_started = systemd_services.manages(options.units)
    host = plan.values["ALLOWED_HOSTS"].partition(",")[0]
    if is_started:
        services = systemd_services.start(options.environment, plan.values)
        if services.restarted:
            click.echo(f"processes   started {', '.join(services.restarted)}")
        else:
            click.echo("processes   not restarted, because the settings, units and code are unchanged")
        if options.caddy:
            systemd_services.systemctl("reload-or-restart", "caddy")
        smoke_test.wait_until_ready(plan.port, host, services)
        click.echo("processes   running and enabled at boot; a test job reached the worker through Redis")
    elif smoke_test.fetch_response_key(plan.port, host):
        smoke_test.wait_until_ready(plan.port, host, None)
        click.echo("processes   running; a test job reached the worker through Redis")
    else:
        with smoke_test.run_processes(plan.values, plan.port) as processes:
            smoke_test.wait_until_ready(plan.port, host, processes)
        click.echo("processes   tested and stopped; a test job reached the worker through Redis")
    _create_accounts_and_print_next_steps(plan, options, is_started)


def _migrate() -> None:
    import django
    from django.core.management import CommandError, call_command
    from django.db import DatabaseError

    from config.command_line import without_pool

    progress = Progress("database")
    progress.show("checking for migrations")
    django.setup()
    # Models can be imported only after `django.setup()`.
    from vaults.management.commands import migrate

    class MigrateWithProgress(migrate.Command):
        def migration_progress_callback(self, action: str, migration: Any = None, fake: bool = False) -> None:
            if action == "apply_start":
                progress.show(f"applying the migration {migration}")

    try:
        with without_pool():
            call_command(MigrateWithProgress(), verbosity=0, interactive=False)
    except (CommandError, DatabaseError) as error:
        raise SetupError(f"The database migrations failed: {str(error).strip()}") from None


def _report_backups() -> None:
    # Models can be imported only after `django.setup()`.
    from quorate.restore.postgres_programs import check_pg_dump
    from vaults.errors import ServiceError

    try:
        check_pg_dump()
    except ServiceError as error:
        click.echo(f"warning     The daily backup cannot run yet. {error.message}", err=True)
    else:
        click.echo(f"backups     daily in {systemd_units.BACKUP_FOLDER}; copy them to another machine")


def _create_accounts_and_print_next_steps(plan: SetupPlan, options: SetupOptions, is_started: bool) -> None:
    """Create the first accounts and enrolment codes, print each one, and print the next steps."""
    # Models can be imported only after `django.setup()`.
    from config.middleware import response_signing
    from quorate.setup import initial_accounts

    echo: Callable[[str], None] = click.echo
    organisation = initial_accounts.ensure_organisation(plan.organisation, plan.admin)
    click.echo(
        f"\nThe coordinator of {organisation.name} is at {plan.url} (proxied to 127.0.0.1:{plan.port})."
    )
    if plan.admin:
        initial_accounts.ensure_email(organisation, plan.admin, plan.admin_email, echo)
    initial_accounts.issue_login_links(organisation, plan.url, echo)
    initial_accounts.ensure_api_key(organisation, echo)
    echo(f"API clients verify responses with this response public key: {response_signing.public_key()}")
    if not is_started:
        copy = (
            ""
            if options.units == systemd_units.FOLDER
            else f"cp {options.units}/quorate* {systemd_units.FOLDER}/ && "
        )
        proxy = " && systemctl reload-or-restart caddy" if options.caddy else ""
        click.echo(f"\nStart the coordinator: {copy}systemctl enable --now {systemd_units.TARGET}{proxy}")
    if not plan.values.get("ETHEREUM_NODES"):
        echo(
            "\nBalances and broadcasting need an RPC provider: add ETHEREUM_NODES=1=https://... to"
            f" {options.environment}, and restart the coordinator."
        )
    echo('\nNext, log in to the web console and press "Set up a vault".')
    if not options.holders:
        return
    echo("Enter these usernames there as the holders. Each holder pastes their link into Quorate Signer, and")
    echo("opens it in a browser if they have no account. On a server, the command replaces the app:")
    initial_accounts.invite_holders(organisation, options.holders, plan.url, echo)
    threshold = len(options.holders) // 2 + 1
    if len(options.holders) > 1:
        file = "" if options.environment == environment_file.DEFAULT else f" --env {options.environment}"
        click.echo(
            "\nWithout the web console, when all nodes have joined, each holder runs: quorate-signer pin"
        )
        click.echo("Then request key generation:")
        click.echo(
            f"{_QUORATE} manage{file} create_key --vault Treasury"
            f" --holders {','.join(options.holders)} --threshold {threshold}"
        )


class _Prompter:
    """A callable that prompts for a missing option, or records the option if there is no terminal."""

    def __init__(self) -> None:
        self._missing: list[str] = []

    def __call__(self, option: str, prompt: str) -> str:
        if sys.stdin.isatty():
            return str(click.prompt(prompt)).strip()
        self._missing.append(option)
        return ""

    def raise_if_missing(self) -> None:
        """Raise SetupError with the names of all missing options, if there are any."""
        if self._missing:
            raise SetupError(
                f"Specify {', '.join(self._missing)}. Setup cannot prompt for values without a terminal."
            )


if __name__ == "__main__":
    sys.exit(main(sys.argv[1:]))
