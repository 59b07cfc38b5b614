"""Outside /v2, a read-only token opens nothing."""

import re

import pytest
from django.contrib import admin
from django.urls import get_resolver

from quorate.waas.api import ceremony_responses
from quorate.waas.models import Environment, Wallet
from signers.vertex_api.app import VertexApp
from signers.vertex_api.errors import VertexError
from tests.quorate.console.forms.form_urls import ids_of_objects
from tests.quorate.payments.conftest import pipeline
from tests.quorate.waas.wallet_environment import WalletTestEnvironment
from tests.signers.vertex_api.nodes import make_service
from tests.tss.request_helpers import create_member
from tests.tss.simulation import SYSTEM
from tests.vaults.api.endpoints import patterns
from tests.vaults.api.tokens import Reader, send_bearer
from tss.models import TssRequest
from vaults import services
from vaults.models import ReadToken

__all__ = ["pipeline"]

PARAMETER = re.compile(r"\^?\(\?P<(\w+)>[^)]*\)|<(?:\w+:)?(\w+)>")
# These routes need no login, or only a room's secret id. JSON-RPC reports a missing key in its body.
PUBLIC = re.compile(
    r"/(account/(login.*|recover)|\.well-known/.*|docs/api|livez|readyz"
    r"|relay/v1/(health|rooms/.*/purpose)|rpc/.*)"
)


def make_tokens(organisation):
    """Return a superuser's token, an expired token, and a token of another organisation."""
    valid = Reader(organisation)
    services.change_role(actor=SYSTEM, member=valid.member, role="admin")
    services.set_site_administrator(actor=SYSTEM, user=valid.member.user, enabled=True)
    foreign = Reader(services.create_organisation(actor=SYSTEM, name="Foreign"))
    return valid.secret, Reader(organisation).expire().secret, foreign.secret


@pytest.mark.parametrize(
    "all_tables",
    [False, pytest.param(True, marks=pytest.mark.story)],
)
def test_no_other_route_of_the_coordinator_accepts_a_token(pipeline, monkeypatch, settings, all_tables):
    """Django generates the same six routes for each table of the admin, so one table can stand for all."""
    settings.QUORATE = settings.QUORATE | {"METRICS_TOKEN": "for Prometheus"}
    monkeypatch.setattr(ceremony_responses, "_SIGNER_WAIT_S", 0)
    site, wallets = pipeline.coordinator, WalletTestEnvironment.make()
    create_member(site, "ann", "approver")
    wallet = Wallet.objects.get(pk=wallets.wallet())
    ids = ids_of_objects(site, TssRequest.objects.get()) | {
        "environment_id": wallets.environment.pk,
        "wallet_id": wallet.pk,
        "wallet_address": wallet.address,
        "room_id": wallets.opened(f"{wallet.pk}/refresh")["roomId"],
        "name": site.vault.pk,
        "app_label": "vaults",
    }
    Environment.objects.update(organisation=site.organisation)
    tokens = make_tokens(site.organisation)
    tables = {f"admin/{each._meta.label_lower.replace('.', '/')}": each for each in admin.site._registry}
    for route, entry in patterns(get_resolver()):
        if route.startswith("v2/"):
            continue
        methods = getattr(entry.callback, "view_initkwargs", {}).get("handlers", ("GET", "POST"))
        if model := tables.get("/".join(route.split("/")[:3])):
            if not all_tables and model is not ReadToken:
                continue
            ids["object_id"] = model._default_manager.values_list("pk", flat=True).first()
            methods = ["POST" if route.endswith(("add/", "delete/")) else "GET"]
        path = "/" + PARAMETER.sub(lambda match: str(ids.get(match[1] or match[2]) or 1), route).rstrip("$")
        for method in methods:
            replies = [send_bearer(secret, method, path) for secret in tokens]
            assert len({(each.status, each.headers.get("location")) for each in replies}) == 1, (method, path)
            assert replies[0].status in (302, 400, 401, 403, 404, 405) or PUBLIC.fullmatch(path), (
                method,
                path,
            )
            if path.startswith("/admin/") and replies[0].status == 302:
                assert re.search("login|/account/|^/admin/$", replies[0].headers["location"]), path
    body = b'{"jsonrpc": "2.0", "id": 1, "method": "eth_accounts"}'
    for secret in tokens:
        assert (
            "key"
            in send_bearer(secret, "POST", f"/rpc/{site.vault.pk}/1", body=body).json["error"]["message"]
        )


def test_no_endpoint_of_a_nodes_vertex_api_accepts_a_token(coordinator, tmp_path):
    api = VertexApp(service := make_service(tmp_path))
    public = "/health", "/identity-pubkey", "/openapi.json", "/version"
    for secret in make_tokens(coordinator.organisation):
        for endpoint in (each for each in api.endpoints if each.path not in public):
            with pytest.raises(VertexError, match="does not contain a valid API key"):
                api._dispatch(endpoint, {}, f"Bearer {secret}", wait=True)
    service.database.close()
