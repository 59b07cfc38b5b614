"""The management command `rpc`, which creates, revokes and lists RPC keys.

manage.py rpc add --vault VAULT --name NAME [--chain N] [--group ID] [--owner USER] [--expires-days N]
manage.py rpc revoke --key ID
manage.py rpc list
"""

from argparse import ArgumentTypeError
from datetime import timedelta
from typing import Any

from django.core.management.base import CommandParser
from django.utils import timezone

from chains.evm_networks import evm_chain_id
from quorate.rpc.models import RpcKey
from quorate.rpc.rpc_keys import create_key, revoke_key
from vaults.management.command_helpers import (
    ServiceCommand,
    find_by_id,
    find_member,
    int_in_range,
    print_json,
    shell_actor,
)
from vaults.models import Vault
from wire.typed_input import parse_chain
from wire.user_input import UserInputError

_MAX_DAYS = 1_000_000


def _parse_evm_chain(text: str) -> int:
    try:
        chain_id = evm_chain_id(parse_chain(text))
    except UserInputError as error:
        raise ArgumentTypeError(str(error)) from None
    if chain_id is None:
        raise ArgumentTypeError("must be an EVM chain, such as Ethereum or 137")
    return chain_id


class Command(ServiceCommand):
    help = (
        "Manage the RPC keys with which Ethereum and Solana clients request signatures from a vault"
        " (docs/api/wallet-software.md)."
    )

    def add_arguments(self, parser: CommandParser) -> None:
        subcommands = parser.add_subparsers(dest="act", required=True)
        add = subcommands.add_parser(
            "add", help="Create an RPC key. Its URL and its token for Solana are printed only once."
        )
        add.add_argument("--vault", required=True, help="The vault's id.")
        add.add_argument(
            "--name", required=True, help="A name for the key, such as the client that will use it."
        )
        add.add_argument(
            "--chain",
            type=_parse_evm_chain,
            default=1,
            help="The name or id of the EVM chain to put in the URL. Default: %(default)s.",
        )
        add.add_argument(
            "--owner",
            default="",
            help=(
                "The username of the key's owner. The key stops working if the owner's account is disabled."
                " Default: the first administrator."
            ),
        )
        add.add_argument(
            "--group",
            default="",
            help="The id of the Signing group that signs. Default: the vault's oldest Signing group.",
        )
        add.add_argument(
            "--expires-days",
            type=int_in_range(1, _MAX_DAYS),
            help="The number of days until the key expires. Default: no expiry.",
        )
        subcommands.add_parser("revoke", help="Revoke an RPC key.").add_argument(
            "--key", required=True, help="The key's id, which is the part of the token before the colon."
        )
        subcommands.add_parser("list", help="List all RPC keys.")

    def handle(self, *args: Any, **options: Any) -> None:
        handlers = {"add": _add, "revoke": _revoke, "list": _list}
        print_json(self.stdout, **handlers[options["act"]](options))


def _add(options: dict[str, Any]) -> dict[str, Any]:
    vault = find_by_id(
        Vault.objects.all(), options["vault"], f"There is no vault with the id {options['vault']}."
    )
    days = options["expires_days"]
    new_key = create_key(
        actor=shell_actor(),
        vault=vault,
        name=options["name"],
        signing_group_id=options["group"].strip(),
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
    key = find_by_id(
        RpcKey.objects.select_related("vault"),
        options["key"],
        f"There is no RPC key with the id {options['key']}.",
    )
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
                "group": str(key.signing_group_id) if key.signing_group_id else None,
                "revoked": bool(key.revoked_at),
                **_owner_and_expiry(key),
            }
            for key in rows
        ]
    }
