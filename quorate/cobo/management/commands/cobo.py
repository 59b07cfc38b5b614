"""The command `manage.py cobo (callback | adopt-addresses)`."""

from typing import Any

from django.core.management.base import BaseCommand, CommandParser

from mpc.xpub import HARDENED
from quorate.cobo import callbacks, selectors, wallets
from quorate.cobo.models import Callback
from vaults.management import command_helpers as helpers
from vaults.models import Organisation
from vaults.scopes import has_scope


class Command(BaseCommand):
    help = "Manage the callback and the wallets of Cobo's API."

    def add_arguments(self, parser: CommandParser) -> None:
        subcommands = parser.add_subparsers(dest="act", required=True)
        callback = subcommands.add_parser("callback", help="show or set the URL that approves transactions")
        change = callback.add_mutually_exclusive_group()
        change.add_argument("--url", help="the new URL")
        change.add_argument("--remove", action="store_true", help="stop asking a callback")
        adopt = subcommands.add_parser("adopt-addresses", help="add a vault's existing addresses to a wallet")
        adopt.add_argument("--wallet", required=True, help="the wallet's id")
        adopt.add_argument(
            "--chain", required=True, help="the chain under which they are listed, such as ETH"
        )
        index = helpers.int_in_range(0, HARDENED - 1)
        for name in ("first", "last"):
            adopt.add_argument(f"--{name}", required=True, type=index, help=f"the {name} address index")
        for subparser in (callback, adopt):
            subparser.add_argument("--organisation", default="", help="its id, if there are several")

    def handle(self, *args: Any, **options: Any) -> None:
        organisation = helpers.resolve_organisation(options["organisation"])
        run = _callback if options["act"] == "callback" else _adopt
        with helpers.as_command_errors():
            helpers.print_json(self.stdout, **run(organisation, options))


def _callback(organisation: Organisation, options: dict[str, Any]) -> dict[str, Any]:
    if options["remove"] or options["url"] is not None:
        callbacks.set_url(actor=helpers.shell_actor(), organisation=organisation, url=options["url"])
    url = Callback.objects.filter(organisation=organisation).values_list("url", flat=True).first()
    keys = organisation.api_keys.filter(revoked_at=None)
    return {
        "url": url,
        "unchecked_keys": [key.name for key in keys if has_scope(key, callbacks.NATIVE_SCOPE)],
    }


def _adopt(organisation: Organisation, options: dict[str, Any]) -> dict[str, Any]:
    wallet, chain_id = (
        selectors.get_wallet(organisation, options["wallet"]),
        selectors.get_chain(options["chain"]),
    )
    wallets.adopt_addresses(
        actor=helpers.shell_actor(),
        wallet=wallet,
        chain_id=chain_id,
        first=options["first"],
        last=options["last"],
    )
    return {"addresses": wallet.addresses.count()}
