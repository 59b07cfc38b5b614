"""The command `manage.py cobo (values | callback | adopt-addresses | restore-wallet | hold-orders)`."""

from argparse import ArgumentTypeError
from contextlib import suppress
from datetime import datetime
from typing import Any
from uuid import UUID

from django.core.management.base import CommandParser

from mpc.xpub import HARDENED
from quorate.cobo import callbacks, opt_in, publishing, selectors, wallets
from quorate.cobo.models import Callback
from quorate.cobo.networks.adapter import choose_adapter, list_adapters
from quorate.cobo.restore import select_waiting
from quorate.payments.models import RestoreCause
from quorate.restore.state import enter_all
from tss.nodes import key_risk
from vaults.management import command_helpers as helpers
from vaults.models import Organisation, Vault
from vaults.scopes import PAY_SCOPE, has_scope


class Command(helpers.ServiceCommand):
    help = "Manage the values, the callback and the wallets of Cobo's API."

    def add_arguments(self, parser: CommandParser) -> None:
        subcommands = parser.add_subparsers(dest="act", required=True)
        values = subcommands.add_parser("values", help="show or set whether statuses and errors are Cobo's")
        values.add_argument("state", nargs="?", choices=("on", "off"), help="the new choice")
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
        adopt.add_argument(
            "--deposits-since", type=_parse_time, help="also report the deposits mined since this time"
        )
        restore = subcommands.add_parser("restore-wallet", help="create a lost wallet again with its old id")
        restore.add_argument("--wallet", required=True, type=UUID, help="the wallet's id")
        restore.add_argument("--vault", required=True, help="the vault's id")
        restore.add_argument("--name", required=True, help="the wallet's name")
        subcommands.add_parser(
            "hold-orders", help="do the same as `restored enter`, which holds open transactions"
        )
        for subparser in (values, callback, adopt, restore):
            subparser.add_argument("--organisation", default="", help="its id, if there are several")

    def handle(self, *args: Any, **options: Any) -> None:
        if options["act"] == "hold-orders":
            enter_all(helpers.shell_actor(), RestoreCause.COMMAND)
            helpers.print_json(self.stdout, held=select_waiting().count())
            return
        organisation = helpers.resolve_organisation(options["organisation"])
        acts = {
            "values": _values,
            "callback": _callback,
            "adopt-addresses": _adopt,
            "restore-wallet": _restore,
        }
        helpers.print_json(self.stdout, **acts[options["act"]](organisation, options))


def _parse_time(text: str) -> datetime:
    with suppress(ValueError):
        if (time := datetime.fromisoformat(text)).tzinfo:
            return time
    raise ArgumentTypeError("must be a time with a time zone, such as 2026-11-27T10:00:00Z")


def _restore(organisation: Organisation, options: dict[str, Any]) -> dict[str, Any]:
    vaults = Vault.objects.filter(organisation=organisation)
    vault = helpers.find_by_id(vaults, options["vault"], f"The vault {options['vault']} does not exist.")
    wallet = wallets.create_wallet(
        actor=helpers.shell_actor(), vault=vault, name=options["name"], lost_id=str(options["wallet"])
    )
    return {"wallet_id": str(wallet.pk)}


def _values(organisation: Organisation, options: dict[str, Any]) -> dict[str, Any]:
    if options["state"]:
        opt_in.set_enabled(helpers.shell_actor(), organisation.pk, enabled=options["state"] == "on")
    return {"cobo_values": opt_in.is_enabled(organisation.pk)}


def _callback(organisation: Organisation, options: dict[str, Any]) -> dict[str, Any]:
    if options["remove"] or options["url"] is not None:
        callbacks.set_url(actor=helpers.shell_actor(), organisation=organisation, url=options["url"])
    url = Callback.objects.filter(organisation=organisation).values_list("url", flat=True).first()
    keys = organisation.api_keys.filter(revoked_at=None)
    return {
        "url": url,
        "unchecked_keys": [key.name for key in keys if has_scope(key, PAY_SCOPE)],
    }


def _adopt(organisation: Organisation, options: dict[str, Any]) -> dict[str, Any]:
    wallet = selectors.get_wallet(organisation, options["wallet"], None)
    chain, first, last, since = (options[name] for name in ("chain", "first", "last", "deposits_since"))
    key_risk.release_addresses(wallet.vault)
    choose_adapter(chain).adopt_addresses(helpers.shell_actor(), wallet, chain, first, last)
    reported = publishing.publish_missed_deposits(wallet, chain, first, last, since) if since else 0
    return {
        "addresses": sum(each.select_addresses(wallet, None, None).count() for each in list_adapters()),
        "reported_deposits": reported,
    }
