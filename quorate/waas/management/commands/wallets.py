"""The management command `wallets`, which manages wallet environments and their token issuers.

manage.py wallets (create-environment | add-issuer | remove-issuer | backups | token) ...
"""

from pathlib import Path
from typing import Any

from django.core.management.base import CommandError, CommandParser
from django.db import transaction
from django.db.models import Q

from quorate.waas import embedded_issuer
from quorate.waas.models import CopyStatus, Environment, IssuerKey, Wallet
from quorate.waas.selectors import wallets_without_backup
from quorate.waas.services import environments, second_copies
from vaults.management.command_helpers import (
    ServiceCommand,
    find_by_id,
    find_organisation,
    int_in_range,
    print_json,
    shell_actor,
)
from vaults.models import Node
from wire.user_input import UserInputError, read_text
from wire.wallets.user_token import ALGORITHMS


class Command(ServiceCommand):
    help = "Manage embedded wallet environments and the issuers of their users' tokens."

    def add_arguments(self, parser: CommandParser) -> None:
        subcommands = parser.add_subparsers(dest="act", required=True)
        create = subcommands.add_parser("create-environment", help="create a wallet environment")
        create.add_argument("--organisation", required=True, help="the organisation's id")
        create.add_argument("--name", required=True, help="the environment's name")
        create.add_argument("--signer", required=True, help="the id of the node that runs `wallet-signer`")
        create.add_argument(
            "--custodial",
            action="store_true",
            help="accept backups that are not encrypted with the user's password",
        )
        create.add_argument("--id", default="", help="the id of a lost environment (default: a new id)")
        create.add_argument("--user", help="with --test-issuer, also print a token for this user")
        create.add_argument(
            "--test-issuer",
            action="store_true",
            help="let the coordinator issue test tokens (embedded coordinator only)",
        )
        add = subcommands.add_parser("add-issuer", help="accept user tokens signed by an issuer's key")
        add.add_argument("--environment", required=True, help="the environment's id")
        add.add_argument("--issuer", required=True, help="the value of the tokens' iss claim")
        add.add_argument("--algorithm", choices=ALGORITHMS, required=True, help="the signature algorithm")
        add.add_argument(
            "--public-key", type=Path, required=True, help="a PEM file with the issuer's public key"
        )
        add.add_argument("--audience", default="", help="the required aud claim (default: not checked)")
        remove = subcommands.add_parser(
            "remove-issuer", help="stop accepting tokens signed by an issuer's key"
        )
        remove.add_argument(
            "--key",
            type=int_in_range(1, 2**63 - 1),
            required=True,
            help="the key number that add-issuer printed",
        )
        backups = subcommands.add_parser(
            "backups", help="list the wallets that have no backup, or no second copy of it"
        )
        backups.add_argument(
            "--not-stored", action="store_true", help="list the wallets that have no backup here instead"
        )
        token = subcommands.add_parser("token", help="print a test token (embedded coordinator only)")
        token.add_argument("--environment", required=True, help="the environment's id")
        token.add_argument("--user", required=True, help="the user's id, which can be any name")
        token.add_argument(
            "--hours",
            type=int_in_range(1, 1_000_000),
            default=24,
            help="the token's lifetime in hours (default: 24)",
        )

    def handle(self, *args: Any, **options: Any) -> None:
        handlers = {
            "create-environment": _create,
            "add-issuer": _add_issuer,
            "remove-issuer": _remove_issuer,
            "backups": _list_backups,
            "token": _token,
        }
        print_json(self.stdout, **handlers[options["act"]](options))


@transaction.atomic
def _create(options: dict[str, Any]) -> dict[str, Any]:
    if options["user"] and not options["test_issuer"]:
        raise CommandError("--user needs --test-issuer.")
    signer = Node.objects.filter(pk=options["signer"]).first()
    if signer is None:
        raise CommandError(f"The node {options['signer']} does not exist.")
    environment = environments.create_environment(
        actor=shell_actor(),
        organisation=find_organisation(options["organisation"]),
        name=options["name"],
        signer=signer,
        custodial=options["custodial"],
        id=options["id"],
    )
    output: dict[str, Any] = {"environment_id": str(environment.pk)}
    if options["test_issuer"]:
        issuer = embedded_issuer.get_issuer()
        environments.add_issuer(actor=shell_actor(), environment=environment, issuer=issuer)
        output["issuer"] = vars(issuer)
        if options["user"]:
            output |= _token({**options, "environment": str(environment.pk), "hours": 24})
    return output


def _add_issuer(options: dict[str, Any]) -> dict[str, Any]:
    issuer = environments.parse_issuer(
        options["issuer"], options["algorithm"], _read_pem(options["public_key"]), options["audience"]
    )
    environment = _environment(options["environment"])
    key = environments.add_issuer(actor=shell_actor(), environment=environment, issuer=issuer)
    return {"key": key.pk}


def _read_pem(path: Path) -> str:
    try:
        return read_text(path.read_bytes())
    except OSError as error:
        raise CommandError(f"Cannot read {path}: {error.strerror}.") from None
    except UserInputError as error:
        raise CommandError(f"{path} is not a PEM file: it {error}.") from None


def _remove_issuer(options: dict[str, Any]) -> dict[str, Any]:
    key = IssuerKey.objects.filter(pk=options["key"]).select_related("environment").first()
    if key is None:
        raise CommandError(f"The issuer key {options['key']} does not exist.")
    environments.remove_issuer(actor=shell_actor(), key=key)
    return {"removed": options["key"]}


def _list_backups(options: dict[str, Any]) -> dict[str, Any]:
    not_stored = Wallet.objects.exclude(root_key="").filter(copy_status=CopyStatus.NOT_STORED)
    has_none = Q(pk__in=wallets_without_backup())
    at_risk = Wallet.objects.filter(has_none | Q(pk__in=second_copies.without_second_copy()))
    wallets = (not_stored if options["not_stored"] else at_risk).annotate(has_none=has_none)
    return {
        "wallets": [
            {
                "wallet_id": str(wallet.pk),
                "environment_id": str(wallet.user.environment_id),
                "user": wallet.user.subject,
                "status": _backup_status(wallet, has_none=wallet.has_none),
            }
            for wallet in wallets.select_related("user").order_by("created_at", "pk")
        ]
    }


def _backup_status(wallet: Wallet, *, has_none: bool) -> str:
    status = second_copies.current_status(wallet)
    # An unreadable copy is still a backup, which the earlier SECRET_KEY brings back.
    return "no_backup" if has_none and status != CopyStatus.UNREADABLE else status


def _token(options: dict[str, Any]) -> dict[str, Any]:
    environment = _environment(options["environment"])
    lifetime_s = options["hours"] * 3600
    return {
        "token": embedded_issuer.issue_token(
            environment=environment, subject=options["user"], lifetime_s=lifetime_s
        )
    }


def _environment(text: str) -> Environment:
    return find_by_id(Environment.objects.all(), text, f"The environment {text} does not exist.")
