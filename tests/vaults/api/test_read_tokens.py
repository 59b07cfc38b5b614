"""Read-only tokens: the routes and the vaults that they reach, and when they stop working."""

import io
import json
import re
from dataclasses import replace

import pytest
from django.core.management import CommandError, call_command
from django.urls import get_resolver

from foundation.audit.sequencer import current_rows
from product import VERSION
from tests.vaults.api.callers import exhaust_limit
from tests.vaults.api.endpoints import UNKNOWN, ids_of, patterns
from tests.vaults.api.tokens import Reader, send_bearer
from tests.vaults.client import send
from tests.vaults.conftest import ACTOR, enrol
from tests.vaults.openapi_conformance import document, resolve_reference
from vaults import scopes, services
from vaults.api import read_tokens
from vaults.errors import ServiceError
from vaults.models import ReadToken, Vault

# This list is independent of the product's.
OPEN = re.compile(
    r"/v2/((deposits|transfers|requests|nodes|vaults)(/\*)?|groups|sweeps/\*|nodes/\*/requests"
    r"|requests/\*/(abilities|explain|timeline)|vaults/\*/(coins|statement(/movements)?)"
    r"|vaults/\*/(addresses/allocated|backups|balances(/total|/addresses)?|deposits|policy|requests|transfers)"
    r"|wallets/mpc/vaults(/\*(/(key_share_holder_groups|key_share_holders|tss_requests)(/\*)?)?)?)"
)
QUERIES = {
    "mpc/vaults": "vault_type=Org-Controlled",
    **dict.fromkeys(("statement", "movements"), "first_day=2026-01-01&last_day=2026-01-31"),
    "tss_requests": "key_share_holder_group_id={key_share_holder_group_id}",
}
ROUTES = {
    "/" + re.sub(r"<\w+:(\w+)>", r"{\1}", path): entry.callback.view_class.operations
    for path, entry in patterns(get_resolver())
    if path.startswith("v2/") and path != "v2/openapi.json"
}
OPEN_ROUTES = [route for route in ROUTES if OPEN.fullmatch(re.sub(r"{\w+}", "*", route))]


def fill(route, ids):
    query = next((text for end, text in QUERIES.items() if route.endswith(end)), "")
    return route.format(**ids), query.format(**ids)


@pytest.fixture
def no_rate_limit(monkeypatch):
    monkeypatch.setattr(read_tokens, "RATE", 0)


def test_every_api_route_with_a_valid_an_expired_and_a_foreign_token(tenant, other_tenant, no_rate_limit):
    """tests/quorate/status/api/test_tokens_elsewhere.py tries the routes outside /v2."""
    ids, own = ids_of(tenant), tenant.organisation
    readers = Reader(own), Reader(own).expire(), Reader(other_tenant.organisation)
    for route, operations in ROUTES.items():
        path, query = fill(route, ids)
        # A method that a route lacks is refused before authentication.
        assert send_bearer(readers[0].secret, "DELETE", path).status == 405
        for method in operations:
            valid, expired, foreign = (send_bearer(each.secret, method, path, query) for each in readers)
            if route == "/v2/events/stream":
                expected = 401, 401, 401
            elif route.endswith("/coins"):
                # This needs a connected network, as in tests/quorate/bitcoin/test_coin_control.py.
                expected = 400, 401, 404
            elif method == "GET" and route in OPEN_ROUTES:
                expected = 200, 401, 404 if "{" in route else 200
            else:
                expected = 403, 401, 403
            assert (valid.status, expired.status, foreign.status) == expected, (method, route)
            if method == "GET" and valid.status != 401:
                assert send_bearer(readers[0].secret, "HEAD", path, query).status == valid.status
            if valid.status == 200:
                assert not [each for each in ids.values() if each.encode() in foreign.body], route
                # Nothing is signed here, so there is nothing to withhold.
                assert valid.json == tenant.client.get(path.removeprefix("/v2"), query).json, route


def test_a_token_for_one_vault_learns_nothing_of_another(tenant, no_rate_limit):
    mine = ids_of(tenant)
    tenant.node_ids[0] = enrol("only in the other vault", tenant.organisation).pk
    # An open KeyGen names all outdated nodes of the organisation, because any of them prevents a proof.
    tenant.organisation.nodes.filter(pk=tenant.node_ids[0]).update(software=VERSION)
    hidden = ids_of(tenant)
    del hidden["member_id"], hidden["api_key_id"]  # These belong to no vault.
    reader = Reader(tenant.organisation, Vault.objects.get(pk=mine["vault_id"]))
    for route in OPEN_ROUTES:
        shown = send_bearer(reader.secret, "GET", *fill(route, mine))
        assert shown.status == (400 if route.endswith("/coins") else 200), route
        assert not [each for each in hidden.values() if each.encode() in shown.body], route
        for name in re.findall(r"{(\w+)}", route):
            other, unknown = (
                send_bearer(reader.secret, "GET", *fill(route, mine | {name: ids[name]}))
                for ids in (hidden, UNKNOWN)
            )
            assert (other.status, other.json.get("error_message")) == (404, unknown.json["error_message"]), (
                route
            )
    for path in (
        "/requests",
        "/transfers",
        "/deposits",
        "/vaults",
        "/groups",
        f"/nodes/{tenant.node_ids[1]}/requests",
    ):
        assert [row["vault_id"] for row in reader.read(path)["data"]] == [mine["vault_id"]], path
    for path in ("/requests", "/transfers", "/deposits"):
        assert reader.get(path, f"vault_id={hidden['vault_id']}").status == 404
    assert reader.read("/wallets/mpc/vaults", QUERIES["mpc/vaults"])["pagination"]["total_count"] == 1


def list_withheld(schema):
    schema = resolve_reference(schema)
    for inner in (*schema.get("anyOf", ()), *filter(None, [schema.get("items")])):
        yield from list_withheld(inner)
    for name, inner in schema.get("properties", {}).items():
        yield from list_withheld(inner) if read_tokens.filter_response({name: 1}) == {name: 1} else [name]


def test_only_signed_data_is_withheld_from_the_documented_responses():
    """Name a new field here, or add it to the allowlist in `vaults.api.read_tokens`."""
    operations = {
        (method, path): item[method]
        for path, item in document()["paths"].items()
        for method in set(item) - {"parameters"}
        if {"ReadToken": []} in item[method]["security"]
    }
    assert set(operations) == {("get", route) for route in OPEN_ROUTES}
    bodies = (each["responses"]["200"]["content"]["application/json"] for each in operations.values())
    withheld = {name for body in bodies for name in list_withheld(body["schema"])}
    assert withheld == {"signatures", "signed", "signed_transaction"}


def test_an_unlisted_field_is_withheld_at_any_depth():
    value = {"entries": [{"detail": {"node": "a", "signature": "b", "new_field": "c"}}]}
    assert read_tokens.filter_response(value) == {"entries": [{"detail": {"node": "a"}}]}


@pytest.mark.core
def test_a_token_follows_its_members_current_rights_and_has_its_own_rate_limit(tenant, monkeypatch, settings):
    reader, other = Reader(tenant.organisation), Reader(tenant.organisation)
    services.set_enabled(actor=ACTOR, user=reader.member.user, enabled=False)
    assert reader.get("/vaults").error == reader.get("/nodes").error == (401, 2024, "")
    assert current_rows().filter(act="api.denied", actor=f"read_token:{reader.token.pk}").count() == 1
    services.set_enabled(actor=ACTOR, user=reader.member.user, enabled=True)
    assert reader.get("/vaults").status == 200
    # Every real role may read.
    monkeypatch.setitem(scopes._SCOPES_BY_ROLE, "approver", ())
    services.change_role(actor=ACTOR, member=reader.member, role="approver")
    assert reader.get("/vaults").error == (403, 2025, "")
    exhaust_limit(str(reader.token.pk), settings)
    assert (reader.get("/vaults").status, other.get("/vaults").status) == (429, 200)


@pytest.mark.core
def test_a_malformed_token_is_refused_and_a_signed_request_keeps_its_proxys_header(tenant):
    reader = Reader(tenant.organisation)
    for text in ("", "é\0", reader.secret[:-1], reader.token.secret_hash):
        assert send_bearer(text, "GET", "/v2/vaults").error == (401, 2024, "")
    call = tenant.client.sign("GET", "/developers/api_key_info")
    assert send(replace(call, headers=call.headers | {"Authorization": "Bearer for-a-proxy"})).status == 200


def access(*arguments):
    call_command("access", *arguments, stdout=(out := io.StringIO()))
    return json.loads(out.getvalue())


@pytest.mark.core
def test_the_access_command_creates_and_revokes_a_token(tenant):
    vault_id, _ = tenant.vault(), tenant.vault()
    create = "create-token", "--username", Reader(tenant.organisation).member.user.username, "--name", "curl"
    made = access(*create, "--vault", vault_id)
    [vault] = send_bearer(made["token"], "GET", "/v2/vaults").json["data"]
    assert vault["vault_id"] == vault_id
    access("revoke-token", "--token-id", made["token_id"])
    assert send_bearer(made["token"], "GET", "/v2/vaults").error == (401, 2024, "")
    with pytest.raises(CommandError, match="already been revoked"):
        access("revoke-token", "--token-id", made["token_id"])
    with pytest.raises(CommandError, match="has no vault"):
        access(*create, "--vault", "")


def test_an_unusable_token_is_not_created(tenant, other_tenant):
    member = Reader(tenant.organisation).member

    def refuse(message, **changes):
        with pytest.raises(ServiceError, match=message):
            services.create_read_token(actor=ACTOR, member=member, name="x", **changes)

    refuse("from 1 to 365", days=0)
    refuse("from 1 to 365", days=366)
    refuse("only vaults and labels of the organisation", vault_ids=[other_tenant.vault()])
    services.set_enabled(actor=ACTOR, user=member.user, enabled=False)
    refuse("is disabled")
    assert ReadToken.objects.count() == 1


def test_live_balances_have_a_lower_rate_limit(tenant, monkeypatch):
    monkeypatch.setattr("vaults.api.read_tokens._BALANCE_RATE", 0.0001)
    monkeypatch.setattr("vaults.api.read_tokens._BALANCE_BURST", 1)
    reader, path = Reader(tenant.organisation), f"/vaults/{ids_of(tenant)['vault_id']}"
    assert [reader.get(path + each).status for each in ("/balances", "/balances", "")] == [200, 429, 200]
