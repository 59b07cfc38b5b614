"""The management commands as scripts use them, with JSON output."""

import io
import json
from typing import Any

import pytest
from django.contrib.auth import authenticate
from django.core.management import CommandError, call_command

from foundation.audit.sequencer import current_rows
from tests.vaults.client import Client, now_ms
from tests.vaults.conftest import Tenant
from tests.wire.builders import card
from vaults import services
from vaults.models import ApiKey, Member, Node, Organisation


def run_command(*arguments: str) -> Any:
    out = io.StringIO()
    call_command(*arguments, stdout=out)
    return json.loads(out.getvalue())


@pytest.mark.core
def test_commands_create_an_organisation_working_api_keys_and_enrolment_codes(transactional_db: None) -> None:
    made = run_command("create_organisation", "--name", "Acme", "--admin-username", "root")
    organisation = made["organisation_id"]
    admin = authenticate(username="root", password=made["admin_password"])
    assert admin is not None
    assert admin.is_superuser
    key = run_command("create_api_key", "--organisation", organisation, "--name", "robot")
    info = Client(key["api_secret"]).get("/developers/api_key_info").json
    assert info["key"] == key["api_public_key"]
    mine = run_command(
        *("create_api_key", "--organisation", organisation, "--name", "mine", "--member", "root"),
        *("--public-key", "03a107bff3ce10be1d70dd18e74bc09967e4d6309ba50d5f1ddc8664125531b8"),
        *("--scopes", "mpc_vault.read"),
    )
    assert mine["scopes"] == ["mpc_vault.read"]
    assert "api_secret" not in mine
    code = run_command(
        "create_enrolment_code", "--organisation", organisation, "--name", "alice", "--owner", "root"
    )["code"]
    node = services.enrol_node(code=code, holder_card=card("alice").to_json(), software="0.1.0")
    assert str(node.owner_id) == made["member_id"]
    code = run_command("create_enrolment_code", "--service", "--name", "service")["code"]
    service = card("service", kind="service").to_json()
    assert services.enrol_node(code=code, holder_card=service, software="0.1.0").organisation is None
    assert run_command("audit", "verify")["rows"] > 5


def test_administrator_of_a_second_organisation_is_not_a_superuser(transactional_db: None) -> None:
    run_command("create_organisation", "--name", "Acme", "--admin-username", "root")
    made = run_command("create_organisation", "--name", "Globex", "--admin-username", "second")
    admin = authenticate(username="second", password=made["admin_password"])
    assert admin is not None
    assert (admin.is_staff, admin.is_superuser) == (True, False)


@pytest.mark.core
def test_invalid_arguments_give_a_clear_error_and_create_no_organisation(transactional_db: None) -> None:
    run_command("create_organisation", "--name", "Acme", "--admin-username", "root")
    with pytest.raises(CommandError, match="root is already taken"):
        run_command("create_organisation", "--name", "Globex", "--admin-username", "root")
    assert Organisation.objects.count() == 1
    with pytest.raises(CommandError, match="The organisation nowhere does not exist"):
        run_command("create_api_key", "--organisation", "nowhere", "--name", "x")
    with pytest.raises(CommandError, match="hex digits"):
        run_command(
            *("create_api_key", "--organisation", str(Organisation.objects.get().id)),
            *("--name", "x", "--public-key", "abc"),
        )


@pytest.mark.core
def test_loosely_typed_lists_are_normalised_and_invalid_numbers_are_refused(tenant: Tenant) -> None:
    key = ("create_api_key", "--name", "x")
    made = run_command(
        *key, "--scopes", "mpc_vault.read, mpc_project.read,", "--valid-ips", "192.0.2.1, 10.0.0.0/8"
    )
    assert made["scopes"] == ["mpc_project.read", "mpc_vault.read"]
    assert ApiKey.objects.get(pk=made["api_key_id"]).valid_ips == ["192.0.2.1/32", "10.0.0.0/8"]
    revoked = run_command("access", "revoke-key", "--public-key", f" 0x{made['api_public_key'].upper()}")
    assert revoked["api_key_id"] == made["api_key_id"]
    for days in ("99999999999", "9" * 5000, "-1", "soon"):
        with pytest.raises(CommandError, match="--expires-days: must be a whole number from 0 to 1000000"):
            run_command(*key, f"--expires-days={days}")
    with pytest.raises(CommandError, match="--hours: must be a whole number"):
        run_command("wallets", "token", "--environment", "x", "--user", "x", "--hours", "99999999999")


@pytest.mark.core
def test_the_access_command_changes_members_nodes_and_keys_and_audits_each_change(tenant: Tenant) -> None:
    organisation = ("--organisation", str(tenant.organisation.id))
    added = run_command(
        "access", "add-member", *organisation, *("--username", "ann", "--name", "Ann", "--role", "approver")
    )
    assert authenticate(username="ann", password=added["password"]) is not None
    run_command("access", "change-role", *organisation, *("--username", "ann", "--role", "operator"))
    assert Member.objects.get().role == "operator"
    node_id = tenant.node_ids[0]
    assert (
        run_command("access", "own-node", "--node", node_id, "--owner", "ann")["owner"] == added["member_id"]
    )
    assert str(Node.objects.get(pk=node_id).owner_id) == added["member_id"]
    assert run_command("access", "own-node", "--node", node_id)["owner"] is None
    run_command("access", "service-signer", *organisation, *("--enabled", "no"))
    assert not Organisation.objects.get().service_signer_enabled
    assert run_command("access", "disable-user", "--username", "ann")["enabled"] is False
    assert authenticate(username="ann", password=added["password"]) is None
    assert run_command("access", "enable-user", "--username", "ann")["enabled"] is True
    run_command("access", "revoke-key", "--public-key", tenant.client.public_key)
    assert tenant.client.get("/developers/api_key_info").error == (401, 2024, "")
    acts = current_rows().order_by("-sequence").values_list("act", flat=True)
    assert set(acts) >= {
        "member.added",
        "member.role_changed",
        "node.owner_assigned",
        "user.disabled",
        "user.enabled",
        "organisation.service_signer_set",
        "api_key.revoked",
    }
    with pytest.raises(CommandError, match="has already been revoked"):
        run_command("access", "revoke-key", "--public-key", tenant.client.public_key)


def test_expires_days_sets_the_key_expiry_and_must_be_positive(tenant: Tenant) -> None:
    arguments = ("create_api_key", "--organisation", str(tenant.organisation.id), "--name", "short")
    key = run_command(*arguments, "--expires-days", "1")
    info = Client(key["api_secret"]).get("/developers/api_key_info").json
    assert 0 < info["expired_timestamp"] - now_ms() <= 24 * 3600 * 1000
    with pytest.raises(CommandError, match="must be in the future"):
        run_command(*arguments, "--expires-days", "0")
