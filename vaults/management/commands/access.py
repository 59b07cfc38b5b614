"""The `access` command, which manages users, roles, node owners, API keys and the service signer."""

import secrets
from collections.abc import Callable
from functools import partial
from typing import Any

from django.contrib.auth.models import User
from django.core.management.base import BaseCommand, CommandError, CommandParser

from vaults import services
from vaults.management.command_helpers import (
    as_command_errors,
    find_member,
    print_json,
    resolve_organisation,
    shell_actor,
)
from vaults.models import ApiKey, Node, Role
from vaults.services.api_keys import normalize_key_hex


class Command(BaseCommand):
    help = "Say who may do what: members and roles, owners of nodes, revoked keys, the service's own signer."

    def add_arguments(self, parser: CommandParser) -> None:
        actions = parser.add_subparsers(dest="act", required=True)
        add = actions.add_parser("add-member", help="a new user gets a password, printed once")
        role = actions.add_parser("change-role")
        for subparser in (add, role):
            subparser.add_argument("--organisation", default="", help="its id (default: the only one)")
            subparser.add_argument("--username", required=True)
            subparser.add_argument("--role", choices=Role.values, required=True)
        add.add_argument("--name", required=True, help="how the member is shown")
        email = actions.add_parser("set-email", help="where letters to the user go; without --email nowhere")
        email.add_argument("--username", required=True)
        email.add_argument("--email", default="")
        for action, help_text in (
            ("disable-user", "ends sessions and API keys at once"),
            ("enable-user", ""),
        ):
            actions.add_parser(action, help=help_text).add_argument("--username", required=True)
        administrator = actions.add_parser(
            "site-administrator", help="who sees the tables of every organisation"
        )
        administrator.add_argument("--username", required=True)
        administrator.add_argument("--enabled", choices=("yes", "no"), required=True)
        owner = actions.add_parser("own-node", help="without --owner the node belongs to nobody")
        owner.add_argument("--node", required=True, help="its id")
        owner.add_argument("--owner", help="user name of a member of the node's organisation")
        revoke = actions.add_parser("revoke-key")
        revoke.add_argument("--public-key", required=True)
        response = actions.add_parser(
            "response-key", help="with which key a client verifies the site's answers"
        )
        response.add_argument("--public-key", required=True, help="the API key's")
        response.add_argument("--response-key", required=True, help="hex, as the client has it")
        service = actions.add_parser("service-signer", help="whether new groups may name it")
        service.add_argument("--organisation", default="", help="its id (default: the only one)")
        service.add_argument("--enabled", choices=("yes", "no"), required=True)

    def handle(self, *args: Any, **options: Any) -> None:
        actions: dict[str, Callable[[dict[str, Any]], dict[str, Any]]] = {
            "add-member": _add_member,
            "change-role": _change_role,
            "set-email": _set_email,
            "disable-user": partial(_set_enabled, enabled=False),
            "enable-user": partial(_set_enabled, enabled=True),
            "site-administrator": _set_site_administrator,
            "own-node": _set_node_owner,
            "revoke-key": _revoke_key,
            "response-key": _set_response_key,
            "service-signer": _set_service_signer,
        }
        with as_command_errors():
            print_json(self.stdout, **actions[options["act"]](options))


def _add_member(options: dict[str, Any]) -> dict[str, Any]:
    organisation = resolve_organisation(options["organisation"])
    user = User.objects.filter(username=User.normalize_username(options["username"])).first()
    secret = {}
    if user is None:
        password = secrets.token_urlsafe(18)
        user = services.create_user(actor=shell_actor(), username=options["username"], password=password)
        secret = {"password": password}
    member = services.add_member(
        actor=shell_actor(),
        organisation=organisation,
        user=user,
        role=options["role"],
        name=options["name"],
    )
    return {"member_id": str(member.id), "role": member.role, **secret}


def _change_role(options: dict[str, Any]) -> dict[str, Any]:
    member = find_member(resolve_organisation(options["organisation"]), options["username"])
    services.change_role(actor=shell_actor(), member=member, role=options["role"])
    # The `site_administrator` privilege is shown because it is separate: changing the role does not remove
    # it.
    return {
        "member_id": str(member.id),
        "role": member.role,
        "site_administrator": member.user.is_superuser,
    }


def _set_site_administrator(options: dict[str, Any]) -> dict[str, Any]:
    enabled = options["enabled"] == "yes"
    user = services.set_site_administrator(
        actor=shell_actor(), user=_find_user(options["username"]), enabled=enabled
    )
    return {"username": user.username, "site_administrator": user.is_superuser}


def _set_email(options: dict[str, Any]) -> dict[str, Any]:
    user = services.set_email(
        actor=shell_actor(), user=_find_user(options["username"]), email=options["email"]
    )
    return {"username": user.username, "email": user.email}


def _set_enabled(options: dict[str, Any], *, enabled: bool) -> dict[str, Any]:
    user = services.set_enabled(actor=shell_actor(), user=_find_user(options["username"]), enabled=enabled)
    return {"username": user.username, "enabled": user.is_active}


def _find_user(username: str) -> User:
    user = User.objects.filter(username=User.normalize_username(username)).first()
    if user is None:
        raise CommandError(f"there is no user {username}")
    return user


def _set_node_owner(options: dict[str, Any]) -> dict[str, Any]:
    node = Node.objects.filter(pk=options["node"]).select_related("organisation").first()
    if node is None or node.organisation is None:
        raise CommandError(f"no organisation has a node {options['node']}")
    owner = find_member(node.organisation, options["owner"]) if options["owner"] else None
    services.assign_node_owner(actor=shell_actor(), node=node, owner=owner)
    return {"tss_node_id": node.tss_node_id, "owner": str(owner.id) if owner else None}


def _find_api_key(public_key: str) -> ApiKey:
    api_key = ApiKey.objects.filter(public_key=normalize_key_hex(public_key)).first()
    if api_key is None:
        raise CommandError(f"there is no API key {public_key}")
    return api_key


def _set_response_key(options: dict[str, Any]) -> dict[str, Any]:
    api_key = services.set_response_key(
        actor=shell_actor(),
        api_key=_find_api_key(options["public_key"]),
        response_key=normalize_key_hex(options["response_key"]),
    )
    usable = ApiKey.objects.filter(revoked_at__isnull=True)
    others = usable.exclude(response_key=api_key.response_key).order_by("name")
    return {
        "api_key_id": str(api_key.id),
        "response_key": api_key.response_key,
        "not_moved_yet": list(others.values_list("name", flat=True)),
    }


def _revoke_key(options: dict[str, Any]) -> dict[str, Any]:
    api_key = _find_api_key(options["public_key"])
    services.revoke_api_key(actor=shell_actor(), api_key=api_key)
    return {"api_key_id": str(api_key.id), "revoked": True}


def _set_service_signer(options: dict[str, Any]) -> dict[str, Any]:
    organisation = resolve_organisation(options["organisation"])
    enabled = options["enabled"] == "yes"
    services.set_service_signer(actor=shell_actor(), organisation=organisation, enabled=enabled)
    return {"organisation_id": str(organisation.id), "service_signer_enabled": enabled}
