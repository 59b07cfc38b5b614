"""Helpers for management commands: argument parsing, lookups, JSON output, errors and the audit actor."""

import getpass
import json
from argparse import ArgumentParser, ArgumentTypeError
from collections.abc import Callable, Iterator
from contextlib import contextmanager
from typing import Any

from django.contrib.auth.models import User
from django.core.exceptions import ObjectDoesNotExist
from django.core.management.base import CommandError, OutputWrapper
from django.db.models import Model, QuerySet

from foundation.runtime.commands import QuorateCommand
from vaults.actors import Actor
from vaults.errors import ServiceError
from vaults.models import Member, Organisation, Vault
from wire.user_input import UserInputError, normalize_id


def shell_actor() -> Actor:
    """Return the audit actor for a management command, named after the operating system user."""
    return Actor.system(f"shell/{getpass.getuser()}")


def print_json(stdout: OutputWrapper, **values: Any) -> None:
    stdout.write(json.dumps(values, indent=2))


def int_in_range(low: int, high: int) -> Callable[[str], int]:
    """Return an argparse type that accepts an integer from `low` to `high`."""

    def read(text: str) -> int:
        try:
            # The text is cut because int() rejects very long numbers, and 20 digits are out of range anyway.
            number = int(text[:20])
        except ValueError:
            number = low - 1
        if not low <= number <= high:
            raise ArgumentTypeError(f"must be a whole number from {low} to {high}")
        return number

    return read


@contextmanager
def as_command_errors() -> Iterator[None]:
    """Convert a ServiceError to a CommandError."""
    try:
        yield
    except ServiceError as error:
        raise CommandError(error.message) from error


class ServiceCommand(QuorateCommand):
    """A management command that calls services, and reports their errors as its own."""

    @as_command_errors()
    def execute(self, *args: Any, **options: Any) -> str | None:
        return super().execute(*args, **options)


def find_by_id[M: Model](rows: QuerySet[M], text: str, missing: str) -> M:
    """Return the row whose UUID was typed as `text`. Raises CommandError with the message `missing`."""
    try:
        return rows.get(pk=normalize_id(text))
    except UserInputError, ObjectDoesNotExist:
        raise CommandError(missing) from None


def find_organisation(text: str) -> Organisation:
    """Return the organisation with the id `text`. Raises CommandError if there is none."""
    return find_by_id(Organisation.objects.all(), text, f"The organisation {text} does not exist.")


def find_vault(text: str) -> Vault:
    """Return the vault with the id `text`. Raises CommandError if there is none."""
    return find_by_id(Vault.objects.all(), text, f"The vault {text} does not exist.")


def resolve_organisation(text: str) -> Organisation:
    """Return the organisation with the id `text`, or the only organisation if `text` is "".

    Raises CommandError if there is none or the choice is ambiguous.
    """
    if text:
        return find_organisation(text)
    organisations = list(Organisation.objects.order_by("name")[:20])
    if not organisations:
        raise CommandError("No organisation exists yet. Run the create_organisation command first.")
    if len(organisations) > 1:
        listing = ", ".join(f"{organisation.id} ({organisation.name})" for organisation in organisations)
        raise CommandError(f"There are several organisations. Choose one with --organisation: {listing}.")
    return organisations[0]


def find_member(organisation: Organisation, username: str) -> Member:
    """Return the organisation's member with this username. Raises CommandError if there is none."""
    normalized = User.normalize_username(username)
    member = Member.objects.filter(organisation=organisation, user__username=normalized).first()
    if member is None:
        raise CommandError(f"{username} is not a member of {organisation.name}.")
    return member


def find_user(username: str) -> User:
    """Return the user with this login name. Raises CommandError if there is none."""
    user = User.objects.filter(username=User.normalize_username(username)).first()
    if user is None:
        raise CommandError(f"The user {username} does not exist.")
    return user


def add_limit_options(parser: ArgumentParser) -> None:
    """Add the options that limit a right to vaults. `read_limit` returns their values."""
    parser.add_argument("--vault", action="append", help="a vault's id; may be repeated")
    parser.add_argument("--label", action="append", help="a label of vaults; may be repeated")


def read_limit(organisation: Organisation, options: dict[str, Any]) -> dict[str, Any]:
    own = organisation.vaults.all()
    vaults = [find_by_id(own, id, f"The organisation has no vault {id}.") for id in options["vault"] or ()]
    return {"vault_ids": [str(each.pk) for each in vaults], "vault_labels": options["label"] or []}
