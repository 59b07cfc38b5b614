"""Native endpoints refuse unknown fields and parameters, and Cobo's accept what its SDKs may send."""

import pytest

from tests.vaults.api.endpoints import UNKNOWN
from tests.vaults.conftest import Tenant
from tests.vaults.openapi_conformance import document, resolve_reference

pytestmark = pytest.mark.security

_ENDPOINT = "/webhooks/endpoints/{endpoint_id}"
COBO_WEBHOOKS = {
    "/webhooks/endpoints",
    *(f"/webhooks/events/{each}" for each in ("definitions", "trigger")),
    *(_ENDPOINT + each for each in ("", "/events")),
    *(_ENDPOINT + "/events/{event_id}" + each for each in ("", "/logs", "/retry")),
}


def list_operations(*, tolerant):
    """Yield the method, path and OpenAPI operation of the routes in the URL map."""
    for template, item in document()["paths"].items():
        path = template.removeprefix("/v2")
        if tolerant == (path.startswith(("/wallets/mpc/", "/developers/")) or path in COBO_WEBHOOKS):
            for method in sorted(set(item) - {"parameters"}):
                yield method.upper(), path.format(**UNKNOWN), item[method]


def misspell(schema, path=""):
    """Yield a value with one unknown field for each object in a schema, its path, and the intended name."""
    schema = resolve_reference(schema)
    for each in schema.get("anyOf", ()):
        yield from misspell(each, path)
    if "items" in schema:
        yield from (([value], *rest) for value, *rest in misspell(schema["items"], f"{path}[0]"))
    prefix, required = path and f"{path}.", dict.fromkeys(schema.get("required", ()), "")
    for position, (name, field) in enumerate(schema.get("properties", {}).items()):
        if position == 0:
            yield required | {name: "", f"{name}x": 1}, f"{prefix}{name}x", name
        yield from ((required | {name: value}, *rest) for value, *rest in misspell(field, prefix + name))


def test_every_native_endpoint_refuses_an_unknown_parameter(tenant: Tenant) -> None:
    for method, path, operation in list_operations(tolerant=False):
        known = [each["name"] for each in operation.get("parameters", ()) if each["in"] == "query"]
        cases = {"zzz": ", ".join(known) or "has none"} | {f"{each}x": f"mean {each}?" for each in known[:1]}
        for name, advice in cases.items():
            # A stream that is let in does not end.
            query = f"{name}=1" + "&types=!" * path.endswith("/stream")
            reply = tenant.client.send(tenant.client.sign(method, path, query=query))
            assert reply.error == (400, 2006, name), path
            assert reply.json["error_message"].endswith(advice), path


def test_every_native_endpoint_refuses_an_unknown_field_at_every_depth(tenant: Tenant) -> None:
    refused = set()
    for method, path, operation in list_operations(tolerant=False):
        if method == "GET" or path.startswith(("/wallets", "/transactions")):
            continue
        send = tenant.client.post if method == "POST" else tenant.client.put
        if "requestBody" not in operation:
            assert send(path, {"reason": "x"}).error == (400, 2006, "reason"), path
            continue
        for body, field, name in misspell(operation["requestBody"]["content"]["application/json"]["schema"]):
            reply = send(path, body)
            assert reply.error == (400, 2006, field), (path, body)
            assert reply.json["error_message"].endswith(f"unknown field; did you mean {name}?"), (path, body)
            refused.add(field)
    assert {"typex", "transfers[0].tox", "policy.book.payees[0].namex", "outputs[0].tox"} <= refused


def test_the_error_names_the_closest_field_whatever_the_value(tenant: Tenant) -> None:
    path = f"/vaults/{tenant.vault()}/requests"
    for name, meant in (("treshold", "threshold"), ("externalId", "external_id")):
        reply = tenant.client.post(path, {"type": "Refresh", name: 2})
        assert reply.json["error_message"] == f"{name}: unknown field; did you mean {meant}?"
    assert tenant.client.post(path, {"type": "Refresh", "x" * 9000: 2}).error == (400, 2006, "x" * 64)
    assert tenant.client.post(path, {"type": "Refresh", "treshold": None}).error[2] == "treshold"
    assert tenant.client.post(path, {"type": "Refresh", "threshold": None}).error[2] == "target_group_id"


def test_null_may_stand_for_a_field_of_another_network(tenant: Tenant) -> None:
    path, body = f"/vaults/{tenant.vault()}/transfers", {"chain_id": 1, "asset": "ETH", "from": "", "to": ""}
    plain = tenant.client.post(path, body).error
    assert tenant.client.post(path, body | {"fee_rate": None, "network": None}).error == plain
    assert tenant.client.post(path, body | {"fee_rat": None}).error == (400, 2006, "fee_rat")


def test_cobos_endpoints_ignore_unknown_input(tenant: Tenant) -> None:
    for method, path, _ in list_operations(tolerant=True):
        body = b"" if method == "GET" else b'{"zzz":1}'
        reply = tenant.client.send(tenant.client.sign(method, path, query="zzz=1", body=body))
        assert (reply.status < 500, b"zzz" in reply.body) == (True, False), path
