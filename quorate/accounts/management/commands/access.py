"""The `access` command, which manages users, roles, node owners, API keys, tokens and the service signer."""

import secrets
from collections.abc import Callable, Iterable
from functools import partial
from typing import Any

from django.contrib.auth.models import User
from django.core.management.base import CommandError, CommandParser

from quorate.accounts.services import login_methods
from vaults import services, signing_keys
from vaults.management.command_helpers import (
    ServiceCommand,
    add_limit_options,
    find_by_id,
    find_member,
    find_user,
    int_in_range,
    print_json,
    read_limit,
    resolve_organisation,
    shell_actor,
)
from vaults.models import ApiKey, Member, Node, ReadToken, Role
from vaults.services.api_keys import normalize_key_hex
from vaults.services.read_tokens import DEFAULT_DAYS, MAX_DAYS


class Command(ServiceCommand):
    help = "Manage access: users, roles, node owners, API keys, tokens and the service signer."

    def add_arguments(self, parser: CommandParser) -> None:
        actions = parser.add_subparsers(dest="act", required=True)
        add = actions.add_parser("add-member", help="add a member; a new user's password is printed once")
        role = actions.add_parser("change-role", help="change a member's role")
        token = actions.add_parser(
            "create-token", help="create a member's read-only token, and print it once"
        )
        limit = actions.add_parser("limit-member", help="limit a member to vaults, or remove the limit")
        for subparser in (add, role, token, limit):
            subparser.add_argument(
                "--organisation", default="", help="the organisation's id (optional if there is only one)"
            )
            subparser.add_argument("--username", required=True, help="the user's login name")
        for subparser in (add, role):
            subparser.add_argument("--role", choices=Role.values, required=True, help="the member's role")
        token.add_argument("--name", required=True, help="the token's name")
        token.add_argument(
            "--expires-days",
            type=int_in_range(1, MAX_DAYS),
            default=DEFAULT_DAYS,
            help=f"the number of days until the token expires (default: {DEFAULT_DAYS})",
        )
        add_limit_options(token)
        add_limit_options(limit)
        limit.add_argument("--all-vaults", action="store_true", help="remove the limit")
        actions.add_parser("revoke-token", help="revoke a read-only token").add_argument(
            "--token-id", required=True, help="the token's id"
        )
        add.add_argument("--name", required=True, help="the member's display name")
        email = actions.add_parser("set-email", help="set or remove a user's e-mail address")
        email.add_argument("--username", required=True, help="the user's login name")
        email.add_argument("--email", default="", help="the new address; omit it to remove the address")
        disable = actions.add_parser(
            "disable-user", help="disable a user; their sessions and API keys stop working immediately"
        )
        for subparser in (disable, actions.add_parser("enable-user", help="enable a disabled user")):
            subparser.add_argument("--username", required=True, help="the user's login name")
        for subparser in (role, limit, disable):
            subparser.add_argument(
                "--force", action="store_true", help="do it even to the last administrator who can log in"
            )
        administrator = actions.add_parser(
            "site-administrator", help="grant or revoke superuser access to the data of all organisations"
        )
        administrator.add_argument("--username", required=True, help="the user's login name")
        administrator.add_argument(
            "--enabled", choices=("yes", "no"), required=True, help="whether the user is a superuser"
        )
        owner = actions.add_parser("own-node", help="set or remove a node's owner")
        owner.add_argument("--node", required=True, help="the node's id")
        owner.add_argument(
            "--owner", help="the username of a member of the node's organisation; omit it to remove the owner"
        )
        revoke = actions.add_parser("revoke-key", help="revoke an API key")
        revoke.add_argument("--public-key", required=True, help="the API key's public key, in hex")
        response = actions.add_parser(
            "response-key", help="choose the key that signs the responses to an API client"
        )
        response.add_argument("--public-key", required=True, help="the API key's public key, in hex")
        response.add_argument(
            "--response-key",
            required=True,
            help="the public key, in hex, that the client verifies responses with",
        )
        service = actions.add_parser(
            "service-signer", help="allow or forbid the service signer in new groups"
        )
        service.add_argument(
            "--organisation", default="", help="the organisation's id (optional if there is only one)"
        )
        service.add_argument(
            "--enabled", choices=("yes", "no"), required=True, help="whether the service signer is allowed"
        )

    def handle(self, *args: Any, **options: Any) -> None:
        actions: dict[str, Callable[[dict[str, Any]], dict[str, Any]]] = {
            "add-member": _add_member,
            "change-role": _change_role,
            "limit-member": _limit_member,
            "set-email": _set_email,
            "disable-user": partial(_set_enabled, enabled=False),
            "enable-user": partial(_set_enabled, enabled=True),
            "site-administrator": _set_site_administrator,
            "own-node": _set_node_owner,
            "revoke-key": _revoke_key,
            "create-token": _create_token,
            "revoke-token": _revoke_token,
            "response-key": _set_response_key,
            "service-signer": _set_service_signer,
        }
        print_json(self.stdout, **actions[options["act"]](options))


def _add_member(options: dict[str, Any]) -> dict[str, Any]:
    organisation = resolve_organisation(options["organisation"])
    user = User.objects.filter(username=User.normalize_username(options["username"])).first()
    secret, password = {}, secrets.token_urlsafe(18)
    if user is None:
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


def _check_administrator_remains(members: Iterable[Member], options: dict[str, Any]) -> None:
    """Raise CommandError if one of the members is the only administrator who can log in, unless forced."""
    for member in () if options["force"] else members:
        can_log_in = member.user.is_active and login_methods.list_methods(member.user)
        if can_log_in and login_methods.is_last_administrator(member):
            raise CommandError(
                f"{member.name} is the last administrator of {member.organisation.name} who can log in. "
                "Appoint another administrator first, or add --force, for example to lock out a thief."
            )


def _change_role(options: dict[str, Any]) -> dict[str, Any]:
    member = find_member(resolve_organisation(options["organisation"]), options["username"])
    if options["role"] != Role.ADMIN:
        _check_administrator_remains([member], options)
    services.change_role(actor=shell_actor(), member=member, role=options["role"])
    # The `site_administrator` privilege is shown because it is separate: changing the role does not remove
    # it.
    return {
        "member_id": str(member.id),
        "role": member.role,
        "site_administrator": member.user.is_superuser,
    }


def _limit_member(options: dict[str, Any]) -> dict[str, Any]:
    member = find_member(resolve_organisation(options["organisation"]), options["username"])
    if options["all_vaults"] == bool(options["vault"] or options["label"]):
        raise CommandError("Give either --all-vaults, or at least one --vault or --label.")
    if not options["all_vaults"]:
        _check_administrator_remains([member], options)
    limit = read_limit(member.organisation, options) | {"all_vaults": options["all_vaults"]}
    services.limit_member(actor=shell_actor(), member=member, **limit)
    return {"member_id": str(member.id), "vault_ids": member.vault_ids, "vault_labels": member.vault_labels}


def _set_site_administrator(options: dict[str, Any]) -> dict[str, Any]:
    enabled = options["enabled"] == "yes"
    user = services.set_site_administrator(
        actor=shell_actor(), user=find_user(options["username"]), enabled=enabled
    )
    return {"username": user.username, "site_administrator": user.is_superuser}


def _set_email(options: dict[str, Any]) -> dict[str, Any]:
    user = services.set_email(
        actor=shell_actor(), user=find_user(options["username"]), email=options["email"]
    )
    return {"username": user.username, "email": user.email}


def _set_enabled(options: dict[str, Any], *, enabled: bool) -> dict[str, Any]:
    user = find_user(options["username"])
    if not enabled:
        _check_administrator_remains(user.memberships.all(), options)
    services.set_enabled(actor=shell_actor(), user=user, enabled=enabled)
    return {"username": user.username, "enabled": user.is_active}


def _set_node_owner(options: dict[str, Any]) -> dict[str, Any]:
    node = Node.objects.filter(pk=options["node"]).select_related("organisation").first()
    if node is None or node.organisation is None:
        raise CommandError(f"The node {options['node']} does not exist or belongs to no organisation.")
    owner = find_member(node.organisation, options["owner"]) if options["owner"] else None
    services.assign_node_owner(actor=shell_actor(), node=node, owner=owner)
    return {"tss_node_id": node.tss_node_id, "owner": str(owner.id) if owner else None}


def _find_api_key(public_key: str) -> ApiKey:
    api_key = ApiKey.objects.filter(public_key=normalize_key_hex(public_key)).first()
    if api_key is None:
        raise CommandError(f"The API key {public_key} is not registered.")
    return api_key


def _set_response_key(options: dict[str, Any]) -> dict[str, Any]:
    api_key = services.set_response_key(
        actor=shell_actor(),
        api_key=_find_api_key(options["public_key"]),
        response_key=normalize_key_hex(options["response_key"]),
    )
    usable = ApiKey.objects.filter(revoked_at=None).select_related("organisation").order_by("name")
    chosen = signing_keys.find_client_key(api_key)
    others = [
        each.name
        for each in usable
        if signing_keys.uses_next_key(each) != signing_keys.uses_next_key(api_key)
        or (each.organisation_id == api_key.organisation_id and signing_keys.find_client_key(each) != chosen)
    ]
    return {
        "api_key_id": str(api_key.id),
        "response_key": api_key.response_key,
        "not_moved_yet": others,
    }


def _revoke_key(options: dict[str, Any]) -> dict[str, Any]:
    api_key = _find_api_key(options["public_key"])
    services.revoke_api_key(actor=shell_actor(), api_key=api_key)
    return {"api_key_id": str(api_key.id), "revoked": True}


def _create_token(options: dict[str, Any]) -> dict[str, Any]:
    member = find_member(resolve_organisation(options["organisation"]), options["username"])
    made = services.create_read_token(
        actor=shell_actor(),
        member=member,
        name=options["name"],
        days=options["expires_days"],
        **read_limit(member.organisation, options),
    )
    return {"token_id": str(made.token.pk), "token": made.secret}


def _revoke_token(options: dict[str, Any]) -> dict[str, Any]:
    # The message does not repeat the argument, which may be the token itself.
    token = find_by_id(ReadToken.objects.all(), options["token_id"], "No read-only token has this id.")
    services.revoke_read_token(actor=shell_actor(), token=token)
    return {"token_id": str(token.pk), "revoked": True}


def _set_service_signer(options: dict[str, Any]) -> dict[str, Any]:
    organisation = resolve_organisation(options["organisation"])
    enabled = options["enabled"] == "yes"
    services.set_service_signer(actor=shell_actor(), organisation=organisation, enabled=enabled)
    return {"organisation_id": str(organisation.id), "service_signer_enabled": enabled}
