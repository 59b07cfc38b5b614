"""The `create_api_key` command, which registers a public key as an API key or generates a new key pair."""

from datetime import timedelta
from typing import Any

from django.core.management.base import CommandParser
from django.utils import timezone

from vaults import services
from vaults.management.command_helpers import (
    ServiceCommand,
    add_limit_options,
    find_member,
    int_in_range,
    print_json,
    read_limit,
    resolve_organisation,
    shell_actor,
)
from vaults.models import KeyCurve
from vaults.scopes import ALL_SCOPES
from vaults.text_validation import split_commas

# The limit keeps the expiry date below the year 9999, the maximum of a datetime.
_MAX_DAYS = 1_000_000


class Command(ServiceCommand):
    help = "Create an API key. Without --public-key, generate a key pair and print its secret once."

    def add_arguments(self, parser: CommandParser) -> None:
        parser.add_argument(
            "--organisation", default="", help="the organisation's id (optional if there is only one)"
        )
        parser.add_argument("--name", required=True, help="the API key's name")
        parser.add_argument(
            "--public-key", help="the public key to register: 64 (ED25519) or 66 (SECP256K1) hex digits"
        )
        parser.add_argument(
            "--curve",
            choices=KeyCurve.values,
            default=KeyCurve.ED25519.value,
            help="the curve of a generated key pair (default: ED25519)",
        )
        parser.add_argument(
            "--scopes",
            default=",".join(ALL_SCOPES),
            help="comma-separated scopes (default: all but organisation.manage and audit.read)",
        )
        parser.add_argument(
            "--member", help="the username of the member who owns the key (default: a service account)"
        )
        parser.add_argument(
            "--expires-days",
            type=int_in_range(0, _MAX_DAYS),
            help="the number of days until the key expires (default: valid until revoked)",
        )
        parser.add_argument(
            "--valid-ips",
            default="",
            help="comma-separated IP addresses and CIDR ranges that may use the key (default: any)",
        )
        add_limit_options(parser)

    def handle(self, *args: Any, **options: Any) -> None:
        organisation = resolve_organisation(options["organisation"])
        days = options["expires_days"]
        arguments: dict[str, Any] = {
            "actor": shell_actor(),
            "organisation": organisation,
            "name": options["name"],
            "scopes": split_commas(options["scopes"]),
            "member": find_member(organisation, options["member"]) if options["member"] else None,
            "valid_ips": split_commas(options["valid_ips"]),
            "expires_at": None if days is None else timezone.now() + timedelta(days=days),
            **read_limit(organisation, options),
        }
        secret = None
        if options["public_key"]:
            api_key = services.register_api_key(public_key=options["public_key"], **arguments)
        else:
            generated = services.generate_api_key(curve=options["curve"], **arguments)
            api_key, secret = generated.api_key, generated.secret
        print_json(
            self.stdout,
            api_key_id=str(api_key.id),
            api_public_key=api_key.public_key,
            curve=api_key.curve,
            scopes=api_key.scopes,
            **({"api_secret": secret} if secret else {}),
        )
