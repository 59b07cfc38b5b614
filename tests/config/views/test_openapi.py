"""The OpenAPI document is complete, and a browser can display it.

Every response that a test receives is validated against it (tests/vaults/openapi_conformance.py), and
tests/config/test_fuzz.py generates requests from it.
"""

import json
import re
from pathlib import Path
from typing import Any

import jsonschema_rs
import pytest
from django.contrib.staticfiles import finders
from django.urls import get_resolver

from config.views import openapi
from tests.vaults.api.endpoints import patterns, routes
from tests.vaults.client import ApiReply, SignedApiRequest, send
from tests.vaults.openapi_conformance import assert_conforms
from vaults.api.base import ApiRequest, ApiView
from vaults.api.operations import ApiOperation

# Responses are signed with a key that may come from the database.
pytestmark = pytest.mark.django_db(transaction=True)


def get(path: str, **headers: str) -> ApiReply:
    return send(SignedApiRequest("GET", path, "", b"", headers))


def path_template(path: str) -> str:
    return re.sub(r"<(?:\w+:)?(\w+)>", r"{\1}", f"/{path}")


def test_the_openapi_document_lists_exactly_the_routed_paths() -> None:
    """The test reads the URL patterns independently of the code that builds the document."""
    paths = openapi.document()["paths"]
    routed = {path_template(path) for path, _ in patterns(get_resolver()) if path.startswith("v2/")}
    assert routed == set(paths)
    for method, path in routes():
        assert method.lower() in paths[path_template(f"v2{path}")], (method, path)


def test_every_operation_documents_its_summary_security_and_responses() -> None:
    names = set()
    for path, item in openapi.document()["paths"].items():
        for method in set(item) - {"parameters"}:
            operation = item[method]
            names.add(operation["operationId"])
            success = next(each for status, each in operation["responses"].items() if status.startswith("2"))
            [content] = success["content"].values()
            assert content["schema"], f"{method} {path}: annotate the method with its response type"
            assert operation["summary"]
            assert "security" in operation
            assert {"400", "500"} <= set(operation["responses"])
            signed = {"Signature", "ApiKey", "Nonce"}
            if operation["security"]:
                assert set(operation["security"][0]) == signed
                assert {"401", "429"} <= set(operation["responses"])
    assert len(names) == sum(len(set(item) - {"parameters"}) for item in openapi.document()["paths"].values())


def test_a_handler_without_an_api_operation_decorator_is_not_an_allowed_method() -> None:
    class Undescribed(ApiView):
        def handle_post(self, call: ApiRequest, **ids: str) -> Any:
            raise NotImplementedError

    class Described(Undescribed):
        @ApiOperation("webhook.edit", "Say more")
        def handle_post(self, call: ApiRequest, **ids: str) -> Any:
            raise NotImplementedError

    assert (Undescribed().allowed_methods, Described().allowed_methods) == ([], ["POST"])


def references(node: Any) -> set[str]:
    if isinstance(node, dict):
        own = {node["$ref"]} if "$ref" in node else set()
        return own.union(*map(references, node.values()))
    return set().union(*map(references, node)) if isinstance(node, list) else set()


def test_all_references_resolve_and_all_schemas_are_valid_and_used() -> None:
    document = openapi.document()
    assert document["openapi"] == "3.1.0"
    for reference in references(document):
        found: Any = document
        for key in reference.removeprefix("#/").split("/"):
            found = found[key]
        assert found
    for name, schema in document["components"]["schemas"].items():
        assert jsonschema_rs.meta.is_valid(schema), name
    unused = set(document["components"]["schemas"]) - {each.split("/")[-1] for each in references(document)}
    assert not unused


# Generated clients name their classes after the components, so renaming a response type would break them.
RELEASED_RESPONSES = """
    AddressList ApiKey Approvals Error Evidence Explanation ExportPackage GroupBackups IntentDossier
    KeyShareHolder KeyShareHolderGroup MadeKeyShareHolderGroup Policy Project Receipt RequestPage Signature
    Signed TSSRequest Timeline Vault WebhookAttempt WebhookDefinitions WebhookEndpoint WebhookEvent
    WebhookPayload WebhookSecret
"""


@pytest.mark.core
def test_released_component_names_stay() -> None:
    assert set(RELEASED_RESPONSES.split()) <= set(openapi.document()["components"]["schemas"])


def test_a_response_that_differs_from_its_type_fails_the_conformance_check() -> None:
    def check(body: dict[str, Any]) -> None:
        headers = dict.fromkeys(("biz-timestamp", "biz-resp-signature", "etag"), "")
        headers["content-type"] = "application/json"
        assert_conforms("GET", "/v2/developers/callback_messages", 200, headers, json.dumps(body).encode())

    cursors = {"before": "", "after": ""}
    check({"data": [], "pagination": cursors | {"total_count": 0}})
    for pagination in (cursors, cursors | {"total_count": None}, cursors | {"total_count": 0, "extra": 0}):
        with pytest.raises(jsonschema_rs.ValidationError):
            check({"data": [], "pagination": pagination})


def test_the_openapi_document_is_served_without_authentication_and_with_an_etag() -> None:
    reply = get("/v2/openapi.json")
    assert reply.status == 200
    assert reply.json == json.loads(json.dumps(openapi.document()))
    assert get("/v2/openapi.json", **{"If-None-Match": reply.headers["etag"]}).status == 304
    assert send(SignedApiRequest("POST", "/v2/openapi.json", "", b"{}", {})).error == (405, 2002, "")


@pytest.mark.core
def test_the_api_docs_page_uses_no_inline_or_external_resources() -> None:
    reply = get("/docs/api")
    assert reply.status == 200
    policy = reply.headers["content-security-policy"]
    assert "script-src 'self';" in policy
    assert "unsafe" not in policy
    html = reply.body.decode()
    # No script, style or handler in the page itself: the policy would refuse them.
    assert not re.search(r"<script(?![^>]* src=)|<style|\son\w+=|\sstyle=", html)
    for path in re.findall(r'(?:src|href)="([^"]+)"', html):
        assert path.startswith("/"), path
        assert get(path).status == 200, path
    script = Path(str(finders.find("api_docs/page.js"))).read_text()
    assert not re.search(r"innerHTML|insertAdjacentHTML|document\.write|eval\(|https?://", script)


def test_every_enum_has_only_values_of_one_scalar_type() -> None:
    """openapi-python-client leaves out each endpoint that has any other enum."""
    enums: list[list[Any]] = []

    def collect(value: dict[str, Any]) -> None:
        if isinstance(value.get("enum"), list):
            enums.append(value["enum"])

    json.loads(json.dumps(openapi.document()), object_hook=collect)
    assert len(enums) > 50
    types = [({type(value) for value in each if value is not None}, each) for each in enums]
    assert [each for found, each in types if found not in ({str}, {int}, {bool})] == []
