"""`quorate setup`: makes a production site on this machine, step by step; safe to run again at any time.

All that can be wrong is looked for before anything is changed. Every step finds what an earlier run left.
"""

import os
import secrets
import shutil
import sys
from collections.abc import Callable
from dataclasses import dataclass, replace
from pathlib import Path

import click

import product
from installation import checks, database, environment_file, proxies, trial, units
from installation.environment_file import EnvironmentFileError
from installation.errors import SetupError


def _quorate() -> str:
    """How people of this machine type the command: with its folder where PATH does not lead to it."""
    program, *rest = product.command_line("web")[:-1]
    found = shutil.which(Path(program).name)
    is_known = found is not None and Path(found).resolve() == Path(program).resolve()
    return " ".join((Path(program).name if is_known else program, *rest))


_QUORATE = _quorate()
_HEADER = f"""\
# The site's settings and secrets, for web, worker, beat and `{_QUORATE} manage`.
# Back SECRET_KEY and RESPONSE_SIGNING_KEY up elsewhere. What else may stand here: docs/settings.md.
"""


@dataclass(frozen=True)
class Wishes:
    """What the command line says; "" where it says nothing."""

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


@dataclass(frozen=True)
class Plan:
    """What will be done. database: None where the site's database is there."""

    values: dict[str, str]
    url: str
    organisation: str
    admin: str
    port: int
    database: database.Plan | None


@click.command(context_settings={"help_option_names": ["-h", "--help"]})
@click.option("--url", default="", help="Where people, nodes and programs find the site: https://NAME[:PORT]")
@click.option("--organisation", default="", help="Whose keys these are.")
@click.option("--admin", default="", help="User name of the first administrator.")
@click.option("--holders", default="", help="Names of the nodes that shall hold shares, with commas.")
@click.option(
    "--database-name", default="quorate", show_default=True, help="Of the database and role to make."
)
@click.option("--redis", default="", help="Default: redis://127.0.0.1:6379/0, or $REDIS_URL.")
@click.option("--port", type=click.IntRange(1, 65535), help="On 127.0.0.1, for the proxy. Default: 8000.")
@click.option(
    "--env",
    "environment",
    type=click.Path(path_type=Path, dir_okay=False),
    default=environment_file.DEFAULT,
    show_default=True,
    help="The file with settings and secrets.",
)
@click.option(
    "--units",
    "unit_folder",
    type=click.Path(path_type=Path, file_okay=False),
    default=units.FOLDER,
    show_default=True,
    help="Where systemd's units go; in another folder they are not started.",
)
@click.option(
    "--caddy",
    type=click.Path(path_type=Path, dir_okay=False),
    is_flag=False,
    flag_value=str(proxies.SERVED),
    metavar="[FILE]",
    help=f"Have Caddy on this machine serve the site. FILE: what it reads, else {proxies.SERVED}.",
)
def setup(
    url: str,
    organisation: str,
    admin: str,
    holders: str,
    database_name: str,
    redis: str,
    port: int | None,
    environment: Path,
    unit_folder: Path,
    caddy: Path | None,
) -> None:
    """Make a production site on this machine; asks for what no option says. Safe to run again.

    Needs Postgres and Redis. As root it makes role and database in the Postgres of this machine. For another
    one set DATABASE_ADMIN_URL (of somebody who may make them) or DATABASE_URL (of the site's own database) in
    the environment: every user of the machine can read what stands on a command line.
    """
    wishes = Wishes(
        url=url,
        organisation=organisation,
        admin=admin,
        holders=_names(holders),
        database_name=database_name,
        redis=redis,
        port=port,
        environment=environment.absolute(),
        units=unit_folder.absolute(),
        caddy=caddy.absolute() if caddy else None,
    )
    try:
        is_first = not wishes.environment.exists()
        plan = _plan(wishes)
        if is_first and sys.stdin.isatty():
            wishes = _offer(wishes)
        _carry_out(plan, wishes)
    except (SetupError, EnvironmentFileError) as error:
        raise click.ClickException(str(error)) from None


def main(argv: list[str]) -> int:
    """Run the command; its exit status."""
    try:
        setup.main(argv, prog_name=product.command("setup"))
    except SystemExit as end:
        return int(end.code or 0)


def _plan(wishes: Wishes) -> Plan:
    """Look at everything and change nothing. Raises SetupError."""
    checks.folders(wishes.environment.parent, wishes.units)
    if wishes.units == units.FOLDER:
        checks.program()
    if wishes.caddy:
        proxies.check_served(wishes.caddy, wishes.environment.parent / "Caddyfile")
    known = environment_file.read(wishes.environment) if wishes.environment.exists() else {}
    ask = _Questions()
    url = checks.address(
        known.get("SITE_URL") or wishes.url or ask("--url", "Address of the site, https://...")
    )
    if known and wishes.url and checks.address(wishes.url) != url:
        raise SetupError(f"the site is {url}: to move it, change {wishes.environment} by hand")
    redis_url = wishes.redis or known.get("REDIS_URL") or os.environ.get("REDIS_URL") or checks.LOCAL_REDIS
    checks.redis_server(redis_url, on_command_line=bool(wishes.redis))
    database_url, to_make = _find_database(wishes, known)
    organisation, admin = wishes.organisation, wishes.admin
    if to_make or not database.check(database_url):
        organisation = organisation or ask("--organisation", "Name of the organisation")
        admin = admin or ask("--admin", "User name of its first administrator")
    ask.end()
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
    values |= known | {"DATABASE_URL": database_url, "REDIS_URL": redis_url}
    port = wishes.port or units.known_port(wishes.units) or 8000
    checks.port(port, host, values["RESPONSE_SIGNING_KEY"])
    checks.settings(values)
    return Plan(values, url, organisation, admin, port, to_make)


def _offer(wishes: Wishes) -> Wishes:
    """Ask for what a site can do without, and its people will want."""
    if not wishes.holders:
        words = "Names of the nodes that shall hold shares, with commas; or nothing"
        wishes = replace(wishes, holders=_names(click.prompt(words, default="", show_default=False)))
    if wishes.caddy is None and proxies.SERVED.parent.is_dir():
        ours = wishes.environment.parent / "Caddyfile"
        try:
            proxies.check_served(proxies.SERVED, ours)
        except SetupError:
            return wishes
        if click.confirm("Have Caddy on this machine serve the site?", default=True):
            wishes = replace(wishes, caddy=proxies.SERVED)
    return wishes


def _names(text: str) -> tuple[str, ...]:
    return tuple(name.strip() for name in text.split(",") if name.strip())


def _find_database(wishes: Wishes, known: dict[str, str]) -> tuple[str, database.Plan | None]:
    """The address of the site's database, and what is to be made first."""
    url = known.get("DATABASE_URL") or os.environ.get("DATABASE_URL", "")
    administrator = os.environ.get("DATABASE_ADMIN_URL") or database.local_administrator()
    if not url:
        if not administrator:
            raise SetupError(
                "found no Postgres that lets me make a database: start it and run this as root, or set"
                " DATABASE_ADMIN_URL or DATABASE_URL in the environment"
            )
        to_make = database.plan(administrator, wishes.database_name)
        return to_make.url, to_make
    try:
        database.check(url)
    except SetupError:
        # An earlier run may have been interrupted between the file and the database that it names.
        left = database.unfinished(administrator, url) if known and administrator else None
        if left is None:
            raise
        return url, left
    return url, None


def _carry_out(plan: Plan, wishes: Wishes) -> None:
    """Every step leaves something that the next run finds."""
    text = wishes.environment.read_text() if wishes.environment.exists() else _HEADER
    environment_file.write(wishes.environment, environment_file.updated(text, plan.values))
    click.echo(f"settings    {wishes.environment}")
    if plan.database:
        database.make(plan.database)
        database.check(plan.database.url)
    _migrate()
    click.echo("database    ready")
    units.write_all(wishes.units, wishes.environment, plan.port)
    click.echo(f"units       {wishes.units / units.TARGET} and its services")
    examples = [wishes.environment.parent / name for name in proxies.NAMES]
    proxies.write_all(wishes.environment.parent, plan.url, plan.port)
    if wishes.caddy:
        proxies.serve(wishes.caddy, examples[0])
        click.echo(f"proxy       Caddy, by {examples[0]}")
    else:
        click.echo(f"proxy       yours to start, by {' or '.join(map(str, examples))}")
    is_started = wishes.units == units.FOLDER and trial.systemd_runs()
    host = plan.values["ALLOWED_HOSTS"].partition(",")[0]
    if is_started:
        trial.start_units()
        if wishes.caddy:
            trial.systemctl("reload-or-restart", "caddy")
        trial.await_ready(plan.port, host, None)
        click.echo("processes   run, and start with the machine; a job went through Redis to the worker")
    elif trial.response_key(plan.port, host):
        trial.await_ready(plan.port, host, None)
        click.echo("processes   run; a job went through Redis to the worker")
    else:
        with trial.started(plan.values, plan.port) as processes:
            trial.await_ready(plan.port, host, processes)
        click.echo("processes   tried: a job went through Redis to the worker")
    _tell(plan, wishes, is_started)


def _migrate() -> None:
    import django
    from django.core.management import call_command
    from django.db import DatabaseError

    django.setup()
    try:
        call_command("migrate", verbosity=0, interactive=False)
    except DatabaseError as error:
        raise SetupError(f"the database cannot be brought up to date: {str(error).strip()}") from None


def _tell(plan: Plan, wishes: Wishes, is_started: bool) -> None:
    """Accounts and codes, each shown as it is made, and what to do next."""
    # Django's models can be imported only now.
    from installation import accounts

    say: Callable[[str], None] = click.echo
    organisation = accounts.provide_organisation(plan.organisation, plan.admin)
    click.echo(f"\nThe site of {organisation.name}: {plan.url}, from 127.0.0.1:{plan.port}")
    accounts.provide_way_in(organisation, plan.url, say)
    accounts.provide_api_key(organisation, say)
    if not is_started:
        copy = "" if wishes.units == units.FOLDER else f"cp {wishes.units}/quorate* {units.FOLDER}/ && "
        proxy = " && systemctl reload-or-restart caddy" if wishes.caddy else ""
        click.echo(f"\nStart the site: {copy}systemctl enable --now {units.TARGET}{proxy}")
    if not wishes.holders:
        return
    click.echo("\nEach holder, on the own machine:")
    accounts.provide_codes(organisation, wishes.holders, plan.url, say)
    threshold = len(wishes.holders) // 2 + 1
    if len(wishes.holders) > 1:
        file = "" if wishes.environment == environment_file.DEFAULT else f" --env {wishes.environment}"
        click.echo("\nWhen all have joined, ask them for a key:")
        click.echo(
            f"{_QUORATE} manage{file} create_key --vault Treasury"
            f" --holders {','.join(wishes.holders)} --threshold {threshold}"
        )


class _Questions:
    """Asks a person; where there is none, collects what would have been asked."""

    def __init__(self) -> None:
        self._missing: list[str] = []

    def __call__(self, option: str, words: str) -> str:
        if sys.stdin.isatty():
            return str(click.prompt(words)).strip()
        self._missing.append(option)
        return ""

    def end(self) -> None:
        """Raises SetupError naming every option that is missing."""
        if self._missing:
            raise SetupError(f"give {', '.join(self._missing)}: there is no terminal to ask at")


if __name__ == "__main__":
    sys.exit(main(sys.argv[1:]))
