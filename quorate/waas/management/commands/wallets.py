"""The management command `wallets`, which manages wallet environments and their token issuers.

manage.py wallets (create-environment | add-issuer | remove-issuer | token) ...
"""

from pathlib import Path
from typing import Any

from django.core.management.base import BaseCommand, CommandError, CommandParser

from quorate.waas import embedded_issuer
from quorate.waas.models import Environment, IssuerKey
from quorate.waas.services import environments
from vaults.management.command_helpers import (
    as_command_errors,
    find_organisation,
    int_in_range,
    parse_typed_id,
    print_json,
    shell_actor,
)
from vaults.models import Node
from wire.user_token import ALGORITHMS


class Command(BaseCommand):
    help = "Environments of wallets, and who signs the tokens of their users."

    def add_arguments(self, parser: CommandParser) -> None:
        subcommands = parser.add_subparsers(dest="act", required=True)
        create = subcommands.add_parser("create-environment")
        create.add_argument("--organisation", required=True, help="its id")
        create.add_argument("--name", required=True)
        create.add_argument("--signer", required=True, help="id of the node that runs `wallet-signer`")
        create.add_argument("--custodial", action="store_true", help="take backups without a user's password")
        create.add_argument("--user", help="with --test-issuer: print a token of this user as well")
        create.add_argument(
            "--test-issuer", action="store_true", help="let this site sign tokens; embedded only"
        )
        add = subcommands.add_parser("add-issuer")
        add.add_argument("--environment", required=True, help="its id")
        add.add_argument("--issuer", required=True, help="the tokens' claim iss")
        add.add_argument("--algorithm", choices=ALGORITHMS, required=True)
        add.add_argument("--public-key", type=Path, required=True, help="a file in PEM")
        add.add_argument("--audience", default="", help="the claim aud, where it is to be checked")
        remove = subcommands.add_parser("remove-issuer")
        remove.add_argument("--key", type=int_in_range(1, 2**63 - 1), required=True, help="its number")
        token = subcommands.add_parser("token", help="a token of the test issuer; embedded only")
        token.add_argument("--environment", required=True, help="its id")
        token.add_argument("--user", required=True, help="any name")
        token.add_argument("--hours", type=int_in_range(1, 1_000_000), default=24)

    def handle(self, *args: Any, **options: Any) -> None:
        handlers = {
            "create-environment": _create,
            "add-issuer": _add_issuer,
            "remove-issuer": _remove_issuer,
            "token": _token,
        }
        with as_command_errors():
            print_json(self.stdout, **handlers[options["act"]](options))


def _create(options: dict[str, Any]) -> dict[str, Any]:
    signer = Node.objects.filter(pk=options["signer"]).first()
    if signer is None:
        raise CommandError(f"there is no node {options['signer']}")
    environment = environments.create_environment(
        actor=shell_actor(),
        organisation=find_organisation(options["organisation"]),
        name=options["name"],
        signer=signer,
        custodial=options["custodial"],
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
        options["issuer"], options["algorithm"], options["public_key"].read_text(), options["audience"]
    )
    environment = _environment(options["environment"])
    key = environments.add_issuer(actor=shell_actor(), environment=environment, issuer=issuer)
    return {"key": key.pk}


def _remove_issuer(options: dict[str, Any]) -> dict[str, Any]:
    key = IssuerKey.objects.filter(pk=options["key"]).select_related("environment").first()
    if key is None:
        raise CommandError(f"there is no issuer's key {options['key']}")
    environments.remove_issuer(actor=shell_actor(), key=key)
    return {"removed": options["key"]}


def _token(options: dict[str, Any]) -> dict[str, Any]:
    environment = _environment(options["environment"])
    lifetime_s = options["hours"] * 3600
    return {
        "token": embedded_issuer.issue_token(
            environment=environment, subject=options["user"], lifetime_s=lifetime_s
        )
    }


def _environment(text: str) -> Environment:
    key = parse_typed_id(text)
    environment = Environment.objects.filter(pk=key).first() if key else None
    if environment is None:
        raise CommandError(f"there is no environment {text}")
    return environment
