"""The command `manage.py webhooks (list | create | update | secret | rotate-secret | resend | test)`."""

import json
from datetime import UTC, datetime
from pathlib import Path
from typing import Any

from django.core.management.base import CommandError, CommandParser
from django.utils import timezone
from django.utils.dateparse import parse_datetime

from foundation.events.models import EndpointFormat, EndpointStatus, WebhookEndpoint
from quorate.webhooks import representation, selectors, services, signing
from vaults.management.command_helpers import ServiceCommand, find_organisation, print_json, shell_actor
from vaults.text_validation import split_commas


class Command(ServiceCommand):
    help = "Manage webhook endpoints: create, update and list them, rotate secrets, resend and test events."

    def add_arguments(self, parser: CommandParser) -> None:
        subcommands = parser.add_subparsers(dest="act", required=True)
        listing = subcommands.add_parser("list", help="list the organisation's webhook endpoints")
        create = subcommands.add_parser("create", help="create an endpoint")
        update = subcommands.add_parser("update", help="change the given settings of an endpoint")
        secret = subcommands.add_parser(
            "secret", help="print the secret and the public key that verify deliveries"
        )
        rotate = subcommands.add_parser("rotate-secret", help="rotate an endpoint's signing secrets")
        resend = subcommands.add_parser("resend", help="resend the events that an endpoint missed")
        test = subcommands.add_parser(
            "test", help="send a test event to the endpoints that subscribe to its type"
        )
        for subparser in (listing, create, update, secret, rotate, resend, test):
            subparser.add_argument("--organisation", required=True, help="the organisation's id")
        for subparser in (update, secret, rotate, resend):
            subparser.add_argument("--endpoint", required=True, help="the endpoint's id")
        for subparser in (create, update):
            is_new = subparser is create
            subparser.add_argument("--url", required=is_new, help="the URL that receives the events")
            subparser.add_argument(
                "--events", required=is_new, help="types and patterns, separated by commas"
            )
            subparser.add_argument("--description")
            # Other users of the machine can read a command line, so the values come from a file.
            subparser.add_argument("--headers-file", help="a file with a JSON object of all its own headers")
        create.add_argument(
            "--format", choices=EndpointFormat.values, help="chat is for Slack and Mattermost"
        )
        update.add_argument("--status", choices=EndpointStatus.values)
        rotate.add_argument(
            "--overlap-hours", type=int, default=24, help="how long the old secrets stay valid (default: 24)"
        )
        resend.add_argument("--since", required=True, help="the start time in ISO 8601, with a time zone")
        resend.add_argument("--delivered", action="store_true", help="also resend events that were delivered")
        test.add_argument("--type", required=True, help="the event type")
        test.add_argument("--endpoint", help="the id of the only endpoint that gets the event")

    def handle(self, *args: Any, **options: Any) -> None:
        handlers = {
            "list": _list,
            "create": _create,
            "update": _update,
            "secret": _secret,
            "rotate-secret": _rotate_secret,
            "resend": _resend,
            "test": _test,
        }
        print_json(self.stdout, **handlers[options["act"]](options))


def _list(options: dict[str, Any]) -> dict[str, Any]:
    rows = selectors.endpoints(actor=shell_actor(), organisation=find_organisation(options["organisation"]))
    return {"endpoints": [representation.endpoint(row) for row in rows.order_by("created_at")]}


def _create(options: dict[str, Any]) -> dict[str, Any]:
    organisation, values = find_organisation(options["organisation"]), _read_settings(options)
    created = services.create_endpoint(actor=shell_actor(), organisation=organisation, **values)
    return dict(representation.endpoint(created))


def _update(options: dict[str, Any]) -> dict[str, Any]:
    endpoint, values = _get_endpoint(options), _read_settings(options)
    return dict(
        representation.endpoint(services.update_endpoint(actor=shell_actor(), endpoint=endpoint, **values))
    )


def _read_settings(options: dict[str, Any]) -> dict[str, Any]:
    """Return the given options as arguments of the services."""
    values = {
        name: options[name]
        for name in ("url", "description", "status", "format")
        if options.get(name) is not None
    }
    if options["events"] is not None:
        values["subscribed_events"] = split_commas(options["events"])
    if options["headers_file"] is not None:
        try:
            values["headers"] = json.loads(Path(options["headers_file"]).read_bytes())
        except OSError, ValueError:
            values["headers"] = None
        if not isinstance(values["headers"], dict):
            raise CommandError(
                '--headers-file must be a readable file such as {"Authorization": "Bearer ..."}.'
            )
    return values


def _secret(options: dict[str, Any]) -> dict[str, Any]:
    secrets = signing.valid_secrets(_get_endpoint(options), timezone.now())[0]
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
    endpoint = None if options["endpoint"] is None else _get_endpoint(options)
    event = services.send_test_event(
        actor=shell_actor(), organisation=organisation, type=options["type"], endpoint=endpoint
    )
    return {"event_id": str(event.event_id)}


def _get_endpoint(options: dict[str, Any]) -> WebhookEndpoint:
    organisation = find_organisation(options["organisation"])
    return selectors.get_endpoint(
        actor=shell_actor(), organisation=organisation, endpoint_id=options["endpoint"]
    )


def _parse_time(text: str) -> datetime:
    try:
        moment = parse_datetime(text)
    except ValueError:
        moment = None
    if moment is None or moment.tzinfo is None or not 1 < moment.year < 9999:
        raise CommandError("--since must be a time with a time zone, such as 2026-11-27T10:00:00Z.")
    return moment.astimezone(UTC)  # Postgres refuses some offsets that Python accepts.
