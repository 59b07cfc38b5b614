"""The command `manage.py webhooks (list | secret | rotate-secret | resend | test)`."""

from datetime import datetime
from typing import Any

from django.core.management.base import CommandError, CommandParser
from django.utils import timezone
from django.utils.dateparse import parse_datetime

from foundation.events.models import WebhookEndpoint
from foundation.runtime.commands import QuorateCommand
from quorate.webhooks import representation, selectors, services, signing
from vaults.management.command_helpers import as_command_errors, find_organisation, print_json, shell_actor


class Command(QuorateCommand):
    help = "Manage webhook endpoints: list them, show or rotate secrets, resend events and send test events."

    def add_arguments(self, parser: CommandParser) -> None:
        subcommands = parser.add_subparsers(dest="act", required=True)
        listing = subcommands.add_parser("list", help="list the organisation's webhook endpoints")
        secret = subcommands.add_parser(
            "secret", help="print the secret and the public key that verify deliveries"
        )
        rotate = subcommands.add_parser("rotate-secret", help="rotate an endpoint's signing secrets")
        resend = subcommands.add_parser("resend", help="resend the events that an endpoint missed")
        test = subcommands.add_parser(
            "test", help="send a test event to the endpoints that subscribe to its type"
        )
        for subparser in (listing, secret, rotate, resend, test):
            subparser.add_argument("--organisation", required=True, help="the organisation's id")
        for subparser in (secret, rotate, resend):
            subparser.add_argument("--endpoint", required=True, help="the endpoint's id")
        rotate.add_argument(
            "--overlap-hours", type=int, default=24, help="how long the old secrets stay valid (default: 24)"
        )
        resend.add_argument("--since", required=True, help="the start time in ISO 8601, with a time zone")
        resend.add_argument("--delivered", action="store_true", help="also resend events that were delivered")
        test.add_argument("--type", required=True, help="the event type")

    def handle(self, *args: Any, **options: Any) -> None:
        handlers = {
            "list": _list,
            "secret": _secret,
            "rotate-secret": _rotate_secret,
            "resend": _resend,
            "test": _test,
        }
        with as_command_errors():
            print_json(self.stdout, **handlers[options["act"]](options))


def _list(options: dict[str, Any]) -> dict[str, Any]:
    rows = selectors.endpoints(organisation=find_organisation(options["organisation"]))
    return {"endpoints": [representation.endpoint(row) for row in rows.order_by("created_at")]}


def _secret(options: dict[str, Any]) -> dict[str, Any]:
    secrets = signing.build_signer(_get_endpoint(options), timezone.now()).secrets[0]
    return {"secret": secrets.secret, "public_key": secrets.public_key}


def _rotate_secret(options: dict[str, Any]) -> dict[str, Any]:
    rotated = services.rotate_secret(
        actor=shell_actor(), endpoint=_get_endpoint(options), overlap_hours=options["overlap_hours"]
    )
    return dict(representation.endpoint(rotated))


def _resend(options: dict[str, Any]) -> dict[str, Any]:
    count = services.resend_since(
        actor=shell_actor(),
        endpoint=_get_endpoint(options),
        since=_parse_time(options["since"]),
        delivered=options["delivered"],
    )
    return {"resent": count}


def _test(options: dict[str, Any]) -> dict[str, Any]:
    organisation = find_organisation(options["organisation"])
    event = services.send_test_event(actor=shell_actor(), organisation=organisation, type=options["type"])
    return {"event_id": str(event.event_id)}


def _get_endpoint(options: dict[str, Any]) -> WebhookEndpoint:
    organisation = find_organisation(options["organisation"])
    return selectors.get_endpoint(organisation=organisation, endpoint_id=options["endpoint"])


def _parse_time(text: str) -> datetime:
    try:
        moment = parse_datetime(text)
    except ValueError:
        moment = None
    if moment is None or moment.tzinfo is None:
        raise CommandError("--since must be a time with a time zone, such as 2026-11-27T10:00:00Z.")
    return moment
