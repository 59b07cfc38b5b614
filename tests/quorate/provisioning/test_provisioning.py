"""A script provisions an organisation through the API, can repeat that, and grants only what its key has."""

import time

import pytest
from django.conf import settings
from django.contrib.auth.models import User
from django.db import connection
from django.test.utils import CaptureQueriesContext
from nacl.signing import SigningKey

from foundation.audit.hash_chain import AuditEntry, entry_hash
from foundation.audit.sequencer import current_rows
from quorate.accounts.models import Invitation, Passkey, RecoveryCode
from quorate.accounts.services import recovery
from tests.quorate.console.conftest import smtp
from tests.tss.request_helpers import create_member
from tests.tss.simulation import SimulatedCoordinator, SimulatedSigner
from tests.vaults.api.callers import make_client, make_key
from tests.vaults.api.tokens import send_bearer
from tests.vaults.client import Client
from tests.vaults.conftest import ACTOR, other_tenant, tenant
from vaults import services
from vaults.models import ApiKey, EnrolmentCode, Member, Node, ReadToken, SignedRequest
from vaults.scopes import ALL_SCOPES, KNOWN_SCOPES, MANAGE_SCOPE, READ_SCOPES

__all__ = ["other_tenant", "smtp", "tenant"]
pytestmark = pytest.mark.security

SEED, INVITATION, TOKEN, CODE = "11" * 32, "22" * 32, f"quorate_read_{'33' * 32}", "44" * 20
PUBLIC_KEY = bytes(SigningKey(bytes.fromhex(SEED)).verify_key).hex()
ANN = {"username": "ann", "name": "Ann", "role": "approver", "invitation_code": INVITATION}
KEY = {"public_key": PUBLIC_KEY, "name": "payouts", "scopes": ["mpc_vault.read"]}


def provision(client, vault_id):
    def put(path, body):
        reply = client.put(path, body)
        assert reply.status == 200, reply.json
        return reply.json

    member = put("/members", ANN | {"may_add_node": True, "vault_labels": ["Europe"]})
    owner = {"member_id": member["member_id"]}
    return [
        member,
        put(f"/vaults/{vault_id}/labels", {"labels": ["europe"]}),
        put("/api_keys", KEY | {"vault_ids": [vault_id], "valid_ips": ["127.0.0.1"]}),
        put("/tokens", {"token": TOKEN, "name": "wall", "days": 7, **owner}),
        put("/enrolment_codes", {"code": CODE, "name": "Ann's laptop", **owner}),
    ]


def snapshot():
    models = (User, Member, Invitation, RecoveryCode, ApiKey, ReadToken, EnrolmentCode)
    return [list(each.objects.order_by("pk").values()) for each in models], current_rows().count()


@pytest.mark.core
def test_a_second_run_of_a_script_changes_nothing_and_every_credential_works(tenant):
    vault_id, _ = tenant.vault(), tenant.vault()
    first = provision(tenant.client, vault_id)
    before = snapshot()
    assert provision(tenant.client, vault_id) == first
    assert snapshot() == before

    assert Client(SEED).get(f"/wallets/mpc/vaults/{vault_id}").status == 200
    assert [each["vault_id"] for each in send_bearer(TOKEN, "GET", "/v2/vaults").json["data"]] == [vault_id]
    assert recovery.was_issued(User.objects.get(username="ann"), INVITATION)
    node = services.enrol_node(code=CODE, holder_card=SimulatedSigner("Ann").card.to_json(), software="")
    assert Node.objects.get(pk=node.pk).owner.name == "Ann"
    assert provision(tenant.client, vault_id)[-1]["tss_node_id"] == node.pk

    lists = [tenant.client.get(f"/{each}").body for each in ("members", "tokens", "enrolment_codes")]
    stored = b"".join([*lists, *map(bytes, SignedRequest.objects.values_list("body", flat=True))]).decode()
    stored += str(list(current_rows().values()))
    assert "wall" in stored
    assert not [each for each in (INVITATION, TOKEN, CODE) if each in stored]


def test_a_repetition_with_other_values_is_refused_and_revives_nothing(tenant, other_tenant):
    member, _, key, token, _ = provision(tenant.client, tenant.vault())
    own_token = {"token": TOKEN, "name": "wall", "days": 7, "member_id": member["member_id"]}
    assert tenant.client.put("/api_keys", KEY).error[1:] == (2040, "public_key")
    assert tenant.client.put("/tokens", own_token | {"days": 8}).error[1:] == (2040, "token")
    assert other_tenant.client.put("/enrolment_codes", {"code": CODE, "name": "x"}).error[1] == 2040
    for _ in range(2):
        assert tenant.client.post(f"/tokens/{token['token_id']}/revoke", {}).json["revoked_timestamp"]
        assert tenant.client.post(f"/api_keys/{key['api_key_id']}/revoke", {}).json["revoked_timestamp"]
    assert tenant.client.put("/tokens", own_token).error[1:] == (2029, "token")
    assert send_bearer(TOKEN, "GET", "/v2/vaults").status == Client(SEED).get("/vaults").status == 401


def test_no_call_takes_over_an_existing_account(tenant, other_tenant):
    create_member(other_tenant, "bob", "admin")
    create_member(tenant, "ann", "approver")
    shared = create_member(tenant, "eve", "approver")
    services.add_member(
        actor=ACTOR, organisation=other_tenant.organisation, user=shared.user, role="admin", name="Eve"
    )
    before = snapshot()[0]
    ann = {"username": "ann", "name": "ann", "role": "approver"}
    for body, code in (
        (ANN | {"username": "bob"}, 2040),
        (ANN | {"username": "ANN"}, 2040),
        (ann | {"invitation_code": INVITATION}, 2029),
        (ann | {"email": "thief@example.com"}, 2029),
        ({"username": "eve", "name": "eve", "role": "approver", "enabled": False}, 2025),
    ):
        assert tenant.client.put("/members", body).error[1] == code, body
    assert tenant.client.post(f"/members/{shared.pk}/invitation", {}).error[1] == 2025
    assert snapshot()[0] == before


def test_an_invitation_is_mailed_once_and_again_only_after_it_has_ended(tenant, smtp):
    body = {"username": "ann", "name": "Ann", "role": "auditor"}
    assert tenant.client.put("/members", body).error[1] == 2029
    member = tenant.client.put("/members", body | {"email": "ann@example.com"}).json
    path, first = f"/members/{member['member_id']}/invitation", Invitation.objects.get()
    assert first.email == "ann@example.com"
    assert tenant.client.post(path, {}).json == member
    assert Invitation.objects.get() == first
    assert tenant.client.post(f"{path}/revoke", {}).json["invitation_expires_timestamp"] is None
    assert tenant.client.post(path, {}).json["invitation_expires_timestamp"]


def test_a_key_grants_nothing_that_it_does_not_have(tenant):
    admin = create_member(tenant, "ada", "admin")
    token = {"token": TOKEN, "name": "wall", "member_id": str(admin.pk)}
    weak = make_client(tenant, [MANAGE_SCOPE, "mpc_vault.read"])
    assert weak.put("/api_keys", KEY | {"scopes": ["payment.create"]}).error == (403, 2025, "scopes")
    assert weak.put("/tokens", token).error == (403, 2025, "token")
    reader = make_client(tenant, [MANAGE_SCOPE, "audit.read", "request.comment", *READ_SCOPES])
    assert reader.put("/members", ANN | {"role": "operator"}).error == (403, 2025, "role")
    assert reader.put("/members", {"username": "ada", "name": "ada", "role": "auditor"}).error[1] == 2025
    assert reader.put("/api_keys", KEY | {"member_id": str(admin.pk)}).error == (403, 2025, "role")
    assert reader.post(f"/members/{admin.pk}/offboarding", {}).status == 403
    assert reader.put("/members", ANN).status == 200

    key = make_key(tenant, KNOWN_SCOPES, valid_ips=["127.0.0.0/24"])
    tomorrow = int(time.time() + 86_400) * 1000
    assert Client(key.secret).put("/api_keys", KEY).error == (403, 2025, "valid_ips")
    assert Client(key.secret).put("/api_keys", KEY | {"valid_ips": ["127.0.0.0/8"]}).error[2] == "valid_ips"
    brief = KEY | {"scopes": list(KNOWN_SCOPES), "expires_timestamp": tomorrow}
    assert tenant.client.put("/api_keys", brief).status == 200
    another = KEY | {"public_key": bytes(SigningKey.generate().verify_key).hex()}
    assert Client(SEED).put("/api_keys", another).error == (403, 2025, "expires_timestamp")
    assert Client(SEED).put("/tokens", token).error == (403, 2025, "days")
    assert not ReadToken.objects.exists()


def test_removing_a_members_last_vault_does_not_grant_all_vaults(tenant):
    assert tenant.client.put("/members", ANN | {"vault_ids": [tenant.vault()]}).status == 200
    for limit in ({"vault_ids": []}, {"vault_labels": ["europe"], "all_vaults": True}):
        assert tenant.client.put("/members", ANN | limit).error == (400, 2006, "all_vaults")
    assert Member.objects.get().is_limited
    assert tenant.client.put("/members", ANN | {"all_vaults": True}).json["vault_ids"] == []


def test_an_empty_list_creates_no_right_to_all_vaults(tenant):
    member_id = tenant.client.put("/members", ANN).json["member_id"]
    bodies = {
        "/members": ANN | {"username": "bob", "invitation_code": "55" * 32},
        "/api_keys": KEY,
        "/tokens": {"token": TOKEN, "name": "wall", "member_id": member_id},
    }
    for path, body in bodies.items():
        for limit in ({"vault_ids": []}, {"all_vaults": False}, {"vault_labels": ["x"], "all_vaults": True}):
            assert tenant.client.put(path, body | limit).error == (400, 2006, "all_vaults")
        assert tenant.client.put(path, body | {"vault_ids": [], "all_vaults": True}).status == 200


def test_after_a_restore_a_script_brings_back_nothing_that_had_ended(tenant):
    member, _, key, token, _ = provision(tenant.client, tenant.vault())
    tenant.client.post(f"/tokens/{token['token_id']}/revoke", {})
    tenant.client.post(f"/api_keys/{key['api_key_id']}/revoke", {})
    tenant.client.post(f"/members/{member['member_id']}/invitation/revoke", {})
    # A restore loses these rows, and gets the record of withdrawn access back from Redis.
    for rows in (ReadToken.objects, EnrolmentCode.objects, RecoveryCode.objects):
        rows.all().delete()
    ApiKey.objects.filter(public_key=PUBLIC_KEY).delete()
    for path, body, field in (
        ("/api_keys", KEY, "public_key"),
        ("/tokens", {"token": TOKEN, "name": "wall", "member_id": member["member_id"]}, "token"),
        ("/enrolment_codes", {"code": CODE, "name": "laptop"}, "code"),
        ("/members", ANN | {"username": "ann2"}, "invitation_code"),
    ):
        assert tenant.client.put(path, body).error[2] == field


def test_neither_a_default_key_nor_a_limited_key_provisions(tenant):
    limited = make_client(tenant, KNOWN_SCOPES, vault_ids=[tenant.vault()])
    for client in (make_client(tenant, ALL_SCOPES), limited):
        for path in ("/members", "/api_keys", "/tokens", "/enrolment_codes", "/audit_events"):
            assert client.get(path).status == 403, path
        assert client.put("/members", ANN).status == 403


@pytest.mark.parametrize("change", [{"role": "operator"}, {"enabled": False}, {"vault_labels": ["europe"]}])
def test_the_last_administrator_who_can_log_in_stays_one(tenant, change):
    for number, name in enumerate(("ada", "bob")):
        user = create_member(tenant, name, "admin").user
        Passkey.objects.create(
            user=user, credential_id=f"0{number}", credential={"rp_id": settings.WEBAUTHN_RP_ID}
        )
    ada, bob = ({"username": each, "name": each, "role": "admin"} | change for each in ("ada", "bob"))
    assert tenant.client.put("/members", ada).json.items() >= change.items()
    assert "last administrator" in tenant.client.put("/members", bob).json["error_message"]


def test_the_audit_log_can_be_followed_and_its_hashes_checked(tenant, other_tenant):
    events = tenant.client.get("/audit_events", "limit=50").json["data"]
    assert {each["organisation_id"] for each in events} == {str(tenant.organisation.pk)}
    assert all(entry_hash(AuditEntry(**each)) == each["hash"] for each in events)
    other_tenant.vault()
    tenant.vault()
    later = tenant.client.get("/audit_events", f"min_sequence={events[-1]['sequence'] + 1}").json["data"]
    assert [each["act"] for each in later] == ["vault.created"]


def test_a_dashboard_needs_no_call_and_no_query_for_each_vault(tenant):
    site = SimulatedCoordinator.with_key()
    client, counts = make_client(site), []
    for size in (1, 5):
        for _ in range(size):
            name = f"Vault {site.organisation.vaults.count()}"
            vault = services.create_vault(
                actor=ACTOR, organisation=site.organisation, name=name, type="Org-Controlled"
            )
            request = site.request(site.new_group(vault=vault))
        site.signers[0].decide(request)
        with CaptureQueriesContext(connection) as queries:
            groups, requests = (client.get(path).json["data"] for path in ("/groups", "/requests"))
        counts.append(len(queries))
    assert counts[0] == counts[1]
    assert [bool(each["shares_timestamp"]) for each in groups] == [*[False] * 6, True]
    assert (groups[0]["vault_name"], requests[0]["vault_name"]) == ("Vault 6", "Vault 6")
    assert requests[0]["requester_name"] == "robot"
    assert [each["name"] for each in requests[0]["missing"]] == ["Holder B", "Holder C"]
    assert requests[-1]["missing"] == []
    [spare] = site.join("Spare")
    assert client.get("/groups", f"tss_node_id={spare.node_id}").json["data"] == []
