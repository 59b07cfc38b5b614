"""An unknown query parameter is refused, or named in a header by the endpoints that always accepted it."""

import re

import pytest
from django.urls import path

from config.views.openapi import OpenApiView
from tests.vaults.api.endpoints import UNKNOWN
from tests.vaults.client import SignedApiRequest, send
from tests.vaults.conftest import Tenant
from tests.vaults.openapi_conformance import document
from vaults.api import query_names
from vaults.api.views import ProjectListView

HEADER = "x-ignored-parameters"
# These tests put views at other routes, as if they were new endpoints.
urlpatterns = [
    path("v2/wallets/mpc/vaults/<id:vault_id>/key_share_holders", ProjectListView.as_view()),
    path("v2/transfers", OpenApiView.as_view()),
]


def test_every_endpoint_refuses_or_names_an_unknown_parameter(tenant: Tenant) -> None:
    tolerant = {}
    for template, item in document()["paths"].items():
        for method in sorted(set(item) - {"parameters"}):
            # A stream that is let in does not end.
            query = "start=1" + "&types=!" * template.endswith("/stream")
            call = tenant.client.sign(method.upper(), template[3:].format(**UNKNOWN), query=query)
            reply = tenant.client.send(call)
            if re.search("/(transfers|addresses|balances)", template) or HEADER not in reply.headers:
                assert (reply.error, HEADER in reply.headers) == ((400, 2006, "start"), False), template
                known = [each["name"] for each in item[method].get("parameters", ()) if each["in"] == "query"]
                assert reply.json["error_message"].endswith(", ".join(known) or "has none")
            else:
                assert (reply.headers[HEADER], b'"field":"start"' in reply.body) == ("start", False), template
                tolerant.setdefault(re.sub("{.*?}", "*", template), []).append(method.upper())
    assert tolerant == {route: methods.split() for route, methods in query_names._TOLERANT_ROUTES.items()}
    # Release 0.3.0 has this many of them.
    assert sum(map(len, tolerant.values())) == 57


@pytest.mark.urls(__name__)
def test_a_new_method_or_route_refuses_unknown_query_parameters_by_default(
    tenant: Tenant, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr("tests.vaults.client.assert_conforms", lambda *_: None)
    released = f"/wallets/mpc/vaults/{UNKNOWN['vault_id']}/key_share_holders"
    assert tenant.client.get(released, "a=1").status == 200
    assert tenant.client.send(tenant.client.sign("POST", released, query="a=1")).error == (400, 2006, "a")
    assert tenant.client.get("/transfers", "a=1").error == (400, 2006, "a")


@pytest.mark.parametrize(
    ("query", "header"),
    [
        ("limit=1", None),
        ("limit=1&page=2&page=3&Limit", "page, Limit"),
        ("a%0D%0Ab%2C%C3%A4=1", "a%0D%0Ab%2C%C3%A4"),
        ("x" * 5000, "x" * 50),
        ("&".join(f"a{number}=" for number in range(900)), ", ".join(f"a{number}" for number in range(10))),
    ],
    ids=["none", "several", "escaped", "long", "many"],
)
def test_the_header_lists_only_the_ignored_names(tenant: Tenant, query: str, header: str | None) -> None:
    for method in ("GET", "HEAD"):
        reply = tenant.client.send(tenant.client.sign(method, "/wallets/mpc/projects", query=query))
        assert (reply.status, reply.headers.get(HEADER)) == (200, header)


@pytest.mark.parametrize(
    "route", ["/api/v0/sdk/1/users", "/v1/transit/keys/1", f"/rpc/{UNKNOWN['vault_id']}/1"]
)
def test_wallet_transit_and_rpc_apis_list_ignored_parameters_in_a_header(
    transactional_db: None, route: str
) -> None:
    assert send(SignedApiRequest("GET", route, "chain=1", b"", {})).headers[HEADER] == "chain"
