"""Validation of every response that a test receives in-process against the OpenAPI document."""

import json
import re
from functools import cache
from typing import Any
from urllib.parse import unquote

import jsonschema_rs

from config.views import openapi

_PARAMETER = re.compile(r"\{\w+\}")


def assert_conforms(method: str, path: str, status: int, headers: dict[str, str], body: bytes) -> None:
    """Assert that the document describes the response's status, headers and body."""
    template = _template(unquote(path))
    # Below these two paths, a word is not an id but one of Cobo's other operations.
    if template and re.match(r"/v2/(wallets|transactions)/\{", template):
        template = None if re.fullmatch("[a-z_]{3,}", path.split("/")[3]) else template
    if template is None:
        assert status in (400, 404), f"{method} {path}: the document has no such path"
        return
    shown = "get" if method == "HEAD" else method.lower()
    operation = document()["paths"][template].get(shown)
    if operation is None:
        assert status == 405, f"{method} {path}: the document has no such method"
        return
    where = f"{method} {path}: {status}"
    assert str(status) in operation["responses"], f"{where} is not in the document"
    response = resolve_reference(operation["responses"][str(status)])
    missing = [name for name in response.get("headers", {}) if name.lower() not in headers]
    assert not missing, f"{where}: without {missing}"
    if "application/json" in response.get("content", {}) and method != "HEAD":
        assert headers["content-type"] == "application/json", where
        _validator(template, shown, status).validate(json.loads(body))


@cache
def document() -> dict[str, Any]:
    """Return the OpenAPI document, cached."""
    return openapi.document()


@cache
def _patterns() -> list[tuple[re.Pattern[str], str]]:
    return [
        (re.compile(_PARAMETER.sub("[0-9A-Za-z_-]{1,64}", path)), path)
        # A literal path takes precedence over a path whose parameter would also match.
        for path in sorted(document()["paths"], key=lambda path: path.count("{"))
    ]


def _template(path: str) -> str | None:
    return next((template for pattern, template in _patterns() if pattern.fullmatch(path)), None)


def resolve_reference(node: dict[str, Any]) -> dict[str, Any]:
    if "$ref" not in node:
        return node
    found: Any = document()
    for key in node["$ref"].removeprefix("#/").split("/"):
        found = found[key]
    return dict(found)


@cache
def _validator(template: str, method: str, status: int) -> Any:
    response = resolve_reference(document()["paths"][template][method]["responses"][str(status)])
    schema = response["content"]["application/json"]["schema"]
    # With all of the document's schemas, building the validators would take a hundredth of the tests' time.
    used, pending = {}, [schema]
    while pending:
        for name in (
            set(re.findall(r'"#/components/schemas/([^"/]+)', json.dumps(pending.pop()))) - used.keys()
        ):
            used[name] = document()["components"]["schemas"][name]
            pending.append(used[name])
    return jsonschema_rs.Draft202012Validator(
        {**schema, "components": {"schemas": used}}, validate_formats=True
    )
