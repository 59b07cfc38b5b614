"""The management command `rpc`, which creates, revokes and lists RPC keys.

manage.py rpc add --vault VAULT --name NAME [--chain N] [--owner USER] [--expires-days N]
manage.py rpc revoke --key ID
manage.py rpc list
"""

from datetime import timedelta
from typing import Any

from django.core.management.base import BaseCommand, CommandError, CommandParser
from django.utils import timezone

from quorate.rpc.models import RpcKey
from quorate.rpc.rpc_keys import create_key, revoke_key
from vaults.management.command_helpers import (
    as_command_errors,
    find_member,
    int_in_range,
    parse_typed_id,
    print_json,
    shell_actor,
)
from vaults.models import Vault

_MAX_CHAIN = 2**53 - 1
_MAX_DAYS = 1_000_000


class Command(BaseCommand):
    help = "Keys by which tools ask a vault to pay (docs/api/ethereum.md, docs/api/solana.md)."

    def add_arguments(self, parser: CommandParser) -> None:
        subcommands = parser.add_subparsers(dest="act", required=True)
        add = subcommands.add_parser("add", help="print a new key, once: a URL, and a token for Solana")
        add.add_argument("--vault", required=True, help="its id")
        add.add_argument("--name", required=True, help="of who will have it")
        add.add_argument("--chain", type=int_in_range(1, _MAX_CHAIN), default=1, help="default: %(default)s")
        add.add_argument(
            "--owner",
            default="",
            help="username of the member with whose account the key ends; default: the first administrator",
        )
        add.add_argument("--expires-days", type=int_in_range(1, _MAX_DAYS), help="default: no expiry")
        subcommands.add_parser("revoke").add_argument(
            "--key", required=True, help="the part before the colon"
        )
        subcommands.add_parser("list")

    def handle(self, *args: Any, **options: Any) -> None:
        handlers = {"add": _add, "revoke": _revoke, "list": _list}
        with as_command_errors():
            print_json(self.stdout, **handlers[options["act"]](options))


def _add(options: dict[str, Any]) -> dict[str, Any]:
    id = parse_typed_id(options["vault"])
    vault = Vault.objects.filter(pk=id).first() if id else None
    if vault is None:
        raise CommandError(f"there is no vault {options['vault']}")
    days = options["expires_days"]
    new_key = create_key(
        actor=shell_actor(),
        vault=vault,
        name=options["name"],
        owner=find_member(vault.organisation, options["owner"]) if options["owner"] else None,
        expires_at=timezone.now() + timedelta(days=days) if days else None,
    )
    return {
        "key": str(new_key.key.id),
        "url": new_key.url(options["chain"]),
        "token": new_key.token,
        **_owner_and_expiry(new_key.key),
    }


def _owner_and_expiry(key: RpcKey) -> dict[str, str | None]:
    """Return the key's owner and expiry, either of which can end the key without a revocation."""
    return {
        "owner": key.owner.user.get_username() if key.owner else None,
        "expires_at": key.expires_at.isoformat() if key.expires_at else None,
    }


def _revoke(options: dict[str, Any]) -> dict[str, Any]:
    id = parse_typed_id(options["key"])
    key = RpcKey.objects.select_related("vault").filter(pk=id).first() if id else None
    if key is None:
        raise CommandError(f"there is no key {options['key']}")
    revoke_key(actor=shell_actor(), key=key)
    return {"key": str(key.id), "revoked": True}


def _list(_: dict[str, Any]) -> dict[str, Any]:
    rows = RpcKey.objects.select_related("vault", "owner__user").order_by("created_at")
    return {
        "keys": [
            {
                "key": str(key.id),
                "name": key.name,
                "vault": str(key.vault_id),
                "revoked": bool(key.revoked_at),
                **_owner_and_expiry(key),
            }
            for key in rows
        ]
    }
