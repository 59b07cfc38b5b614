"""The calls of benchmarks/interfaces.py: one for each route, page and command in the product's maps.

A parameter, a field or an option gets its value by its name. A call raises `NotRun` if the product refuses
it, so a new interface appears in the report without any change here.
"""

import argparse
import io
import re
import secrets
import time
from collections.abc import Callable, Iterator, Mapping, Set
from contextlib import closing, redirect_stderr, redirect_stdout
from functools import partial
from importlib import import_module
from itertools import accumulate, chain
from typing import Any
from unittest.mock import patch
from urllib.parse import urlencode, urljoin

import click
from asgiref.sync import async_to_sync
from click.testing import CliRunner
from django.contrib import admin
from django.core.management import CommandError, call_command, get_commands, load_command_class
from django.urls import get_resolver

from benchmarks.installation import Installation
from signers.cli import main as signer_program
from signers.coordinator.transport import HttpTransport
from signers.web.app import PageApp, PageRequest
from signers.web.form_routes import FORMS
from signers.workflow.node import SignerNode, open_store
from tests.quorate.cobo.backend import KINDS
from tests.quorate.console.conftest import recently_logged_in
from tests.quorate.console.forms.html_forms import FormReader
from tests.quorate.payments.conftest import RECIPIENT
from tests.signers.world import SECRET
from tests.tss.node_api_client import sync_body
from tests.vaults.api.endpoints import patterns
from tests.vaults.client import Client, SignedApiRequest, _exchange, now_ms
from tests.vaults.openapi_conformance import document
from tests.wire.cobo_bodies import source
from vaults.models import Holder, Vault
from wire.node_api.node_request_signature import sign_request

type Calls = Iterator[tuple[str, Callable[[], object]]]

_PARAMETER = re.compile(r"<(?:\w+:)?(\w+)>")
_SEARCHES = ("invoice", "payroll", "INV-00000042", "nowhere", "treasury signed")
# These queries are tried in addition to the plain address.
_QUERIES = {
    "v2/requests": [
        *(f"text={x}" for x in _SEARCHES),
        "state=Failed",
        "type=KeyGen",
        "sort_by=updated_timestamp",
    ],
    "admin/desk/in/<id:organisation_id>/bulk/change/": ["type=Reshare"],
    "admin/requests/": [*(f"text={x}" for x in _SEARCHES), "stands=failed"],
    "admin/tss/tssrequest/": [*(f"q={x}" for x in _SEARCHES), "q=KeyGen Success", "waiting=me", "p=150"],
}
_DOWNLOAD_BYTES = 50_000
_ROLLBACK = "It cannot be rolled back."
_UNSAFE_COMMANDS = re.compile(
    r"address_allocation stop|backup|changepassword|createsuperuser|migrate|runserver"
    r"|cobo hold-orders|(restored|upgrade) (?!status)"
)
# Each other command of a node changes its store or its machine, or needs a terminal or a network.
_SIGNER_COMMANDS = re.compile(
    r"info|requests|show|pins|policy|keys|addresses|shares|log|evidence|\S+ (list|show|alarms)|anchor export"
)
# The views of a node's page have no map. These are the pages that show no form.
_NODE_PAGES = ("/history", "/log", "/addresses/*")


class NotRun(Exception):
    """The reason why an interface was not measured."""


def list_calls(site: Installation, only: str) -> Calls:
    """Yield the name of each interface that matches the pattern `only`, with a function that calls it."""
    values = _list_values(site.ids)
    node = SignerNode.unlock(open_store(site.node_folder), SECRET, site.node_folder)
    calls = chain(
        _list_routes(site, node, values, only),
        _list_management_commands(values),
        _list_node_pages(site, node),
        _list_signer_commands(site, signer_program, ()),
    )
    offline = patch.object(HttpTransport, "call", side_effect=NotRun("It needs a running coordinator."))
    with closing(node.store), offline:
        yield from ((name, call) for name, call in calls if re.search(only, name))


def _list_values(ids: Mapping[str, str]) -> dict[str, Any]:
    """Return the value of each parameter, field and option by its name."""
    values = {name.removesuffix("_id"): value for name, value in ids.items()} | dict(ids)
    for names, value in {
        "key_share_holder_group_id target_key_share_holder_group_id target_group_id": ids["group_id"],
        "tss_request_id": ids["request_id"],
        "node": ids["tss_node_id"],
        "new_tss_node_id": ids["spare_node_id"],
        "name external_id reason text": "benchmark",
        "username": "bob",
        "role": "operator",
        "enabled": "yes",
        "app_label": "tss",
        "type": "Refresh",
        "vault_type wallet_subtype": "Org-Controlled",
        "wallet_type": "MPC",
        "limit": 50,
        "participants": 3,
        "threshold": 2,
        "every_days": 30,
        "index": 900_000,
        "chain_id": 1,
        "chain": "eth",
        "asset": "ETH",
        "amount min_amount": "1",
        "from_block": 0,
        "currency": "EUR",
        "first_day": "2019-01-01",
        "last_day": "2019-12-31",
        "to": RECIPIENT,
        "transfers": [
            {"to": RECIPIENT, "asset": "ETH", "amount": "1", "external_id": f"{x}"} for x in range(20)
        ],
        "url": "https://hooks.example/",
        "events event_type": "mpc_vaults.created",
        "subscribed_events": ["mpc_vaults.created"],
        "since": int(time.time() - 86400) * 1000,
    }.items():
        values |= dict.fromkeys(names.split(), value)
    return values


def _list_own_values(values: Mapping[str, Any]) -> dict[str, dict[str, Any]]:
    """Return the values that a route gets besides, by the end of its path. They make it act on all vaults."""
    leaver, old, new = values["leaver_id"], values["leaver_node_id"], values["spare_node_id"]
    holders = list(Holder.objects.filter(group=values["group_id"]).values_list("node", flat=True))
    names = "\n".join(f"New {number}" for number in range(Vault.objects.count()))
    return {
        "/<id:tss_node_id>/replace/": {"tss_node_id": old},
        "/off-boarding/": {"member_id": leaver, old: new},
        "/offboarding": {"member_id": leaver, "replacements": [{"tss_node_id": old, "new_tss_node_id": new}]},
        "v2/bulk_changes": {"vault_labels": ["all"]},
        "/bulk/change/": {"vault_labels": ["all"]},
        "/bulk/vaults/": {"names": names, "main": holders},
        "v2/members": {"username": "newcomer", "invitation_code": secrets.token_hex(32)},
        "v2/api_keys": {"public_key": Client("5a" * 32).public_key, "scopes": ["mpc_vault.read"]},
        "v2/tokens": {"token": f"quorate_read_{secrets.token_hex(32)}"},
        "v2/enrolment_codes": {"code": secrets.token_hex(20)},
    }


def _refuse(reason: str) -> None:
    raise NotRun(reason)


def _list_routes(site: Installation, node: SignerNode, values: Mapping[str, Any], only: str) -> Calls:
    ann, root = recently_logged_in("ann"), recently_logged_in("root")
    tables = {f"admin/{x._meta.label_lower.replace('.', '/')}/": x for x in admin.site._registry}
    own_values = _list_own_values(values)
    for path, entry in patterns(get_resolver()):
        table = next((each for each in tables if path.startswith(each)), "")
        extra = next((each for end, each in own_values.items() if path.endswith(end)), {})
        own = {**values, **extra}
        if table:
            own["object_id"] = tables[table].objects.values_list("pk", flat=True).last()
        elif path.endswith(("/cancel", "/cancel/")):
            own["request_id"] = own["tss_request_id"] = values["open_request_id"]
        url = "/" + _PARAMETER.sub(lambda x: str(own.get(x[1])), path)  # noqa: B023
        if table and path.removeprefix(table) not in ("", "<path:object_id>/change/"):
            yield path, partial(_refuse, "It only redirects or refuses, because the admin is read-only.")
        elif "(" in path or any(own.get(name) is None for name in _PARAMETER.findall(path)):
            yield path, partial(_refuse, "The installation has no object for a parameter.")
        elif path.endswith(("stream", "logout")):
            yield path, partial(_refuse, "It is an endless stream, or it ends the session.")
        elif path.startswith("node/"):
            yield f"POST {url}", partial(_call_node_api, node, url)
        elif path.startswith("v2/"):
            for method in entry.callback.view_class.operations:
                fields = _fill(path, method, own, extra.keys())
                call = partial(_call_api, Client(site.api_secret), method, url, fields)
                for query in ("", *_QUERIES.get(path, ())):
                    yield f"{method} /{path}{query and '?'}{query}", partial(call, query)
        else:
            # A member's pages filter by organisation, and only a superuser sees all tables.
            browser = root if table and not table.endswith("/tssrequest/") else ann
            for query in ("", *(f"?{each}" for each in _QUERIES.get(path, ()))):
                yield f"GET /{path}{query}", partial(_open_page, browser, url + query)
            if path.startswith("admin/desk/") and re.search(only, f"POST /{path}"):
                yield from _list_forms(ann, path, url, own)


def _read(response: Any) -> None:
    """Raise NotRun for a refusal. Read only the start of a download, whose length grows with its rows."""
    for size in accumulate(map(len, response if response.streaming else ())):
        if size > _DOWNLOAD_BYTES:
            break
    if response.status_code >= 400:
        _refuse(f"Status {response.status_code}.")


def _open_page(browser: Any, url: str) -> None:
    _read(browser.get(url, follow=True))


def _list_forms(browser: Any, path: str, url: str, values: Mapping[str, Any]) -> Calls:
    """Yield the first button of each form on the page. Fields without a default get a value by name."""
    response = browser.get(url)
    for form in FormReader("" if response.streaming else response.text).forms:
        empty = (name for name in form.names & values.keys() if not any(form.values.get(name, ())))
        data = form.values | {name: values[name] for name in empty} | next(iter(form.buttons.values()), {})
        target = urljoin(url, form.action)
        if target.partition("?")[0] == url:
            yield f"POST /{path}", lambda: _read(browser.post(target, data))  # noqa: B023
            return


def _fill(path: str, method: str, values: Mapping[str, Any], optional: Set[str]) -> dict[str, Any]:
    """Return an operation's required query parameters or body fields, and its body fields in `optional`."""
    operation = document()["paths"].get("/" + _PARAMETER.sub(r"{\1}", path), {}).get(method.lower(), {})
    if not path.startswith(("v2/vaults", "v2/wallets/mpc")):
        cobo = {
            "chain_id": "ETH",
            "request_id": "benchmark",
            "source": source(values["wallet"], values["address"]),
        }
        values = {**values, **cobo, **KINDS.get(path.rpartition("/")[2], {})}
    if method == "GET":
        parameters = [x for x in operation.get("parameters", ()) if x.get("in") == "query"]
        wanted = ("limit", "first_day", "last_day")
        names = [x["name"] for x in parameters if x.get("required") or x["name"] in wanted]
    else:
        schema = (
            operation.get("requestBody", {}).get("content", {}).get("application/json", {}).get("schema", {})
        )
        while "$ref" in schema or "anyOf" in schema:
            name = schema.get("$ref", "").rpartition("/")[2]
            schema = document()["components"]["schemas"][name] if name else schema["anyOf"][0]
        names = [*schema.get("required", ()), *(optional & schema.get("properties", {}).keys())]
    return {name: values[name] for name in names if name in values}


def _call_api(client: Client, method: str, url: str, fields: dict[str, Any], query: str) -> None:
    if method == "GET":
        query = "&".join(filter(None, (urlencode(fields), query.replace(" ", "+"))))
    body = None if method == "GET" else fields
    _send(client.sign(method, url.removeprefix("/v2"), query=query, body=body))


def _send(request: SignedApiRequest) -> None:
    """Send the request without the checks that the tests' client makes on the response."""
    reply = async_to_sync(_exchange)(request, "127.0.0.1", "127.0.0.1", False)
    if reply.status >= 400:
        _refuse(f"Status {reply.status}. {reply.json['error_message']}")


def _call_node_api(node: SignerNode, url: str) -> None:
    body = sync_body() if url.endswith("sync") else b"{}"
    identity, now = node.identity, now_ms()
    headers = sign_request(
        identity.sign, node_id=identity.node_id, method="POST", path=url, time=now, body=body
    )
    _send(SignedApiRequest("POST", url, "", body, headers | {"Content-Type": "application/json"}))


def _list_management_commands(values: Mapping[str, Any]) -> Calls:
    def walk(words: tuple[str, ...], parser: argparse.ArgumentParser) -> Calls:
        name = " ".join(("manage", *words))
        if groups := [x for x in parser._actions if isinstance(x, argparse._SubParsersAction)]:
            for word, subparser in groups[0].choices.items():
                yield from walk((*words, word), subparser)
        elif _UNSAFE_COMMANDS.match(" ".join(words)):
            yield name, partial(_refuse, _ROLLBACK)
        else:
            required = (x for x in parser._actions if x.required and x.dest in values)
            options = [each for x in required for each in (*x.option_strings[:1], str(values[x.dest]))]
            yield name, partial(_manage, *words, *options)

    for command, app in sorted(get_commands().items()):
        if "site-packages" not in str(import_module(app).__file__):
            yield from walk((command,), load_command_class(app, command).create_parser("", command))


def _manage(*arguments: str) -> None:
    with redirect_stdout(io.StringIO()) as output, redirect_stderr(output):
        try:
            call_command(*arguments)
        except (CommandError, SystemExit) as error:
            _refuse(str(error))


def _list_node_pages(site: Installation, node: SignerNode) -> Calls:
    app = PageApp(node, ("http://localhost",))
    headers = {"Host": "localhost", "Origin": "http://localhost", "Sec-Fetch-Site": "", "Sec-Fetch-Mode": ""}
    opened = app.respond(PageRequest("POST", "/open", headers, f"code={app.access_code}".encode())).headers
    headers["Cookie"] = opened["Set-Cookie"].partition(";")[0]

    def open_page(page: str) -> None:
        path = page.replace("*", site.ids["digest" if page.startswith("/request") else "vault_id"])
        if (status := app.respond(PageRequest("GET", opened["Location"][:-1] + path, headers)).status) >= 400:
            _refuse(f"Status {status}.")

    for page in sorted({*_NODE_PAGES, *(each.page for each in FORMS.values())}):
        yield f"node GET {page}", partial(open_page, page)
    yield from ((f"node POST {path}", partial(_refuse, _ROLLBACK)) for path in FORMS)


def _list_signer_commands(site: Installation, command: click.Command, words: tuple[str, ...]) -> Calls:
    name, context = " ".join(words), click.Context(command)
    if isinstance(command, click.Group):
        for word in command.list_commands(context):
            yield from _list_signer_commands(site, command.get_command(context, word), (*words, word))
    elif not _SIGNER_COMMANDS.fullmatch(name):
        yield f"quorate-signer {name}", partial(_refuse, _ROLLBACK)
    else:
        arguments = {"show": [site.ids["digest"]], "addresses": [site.ids["vault_id"], "--chain=eth"]}
        arguments["anchor export"] = [site.ids["vault_id"]]
        yield f"quorate-signer {name}", partial(_run_signer, site, *words, *arguments.get(name, ()))


def _run_signer(site: Installation, *arguments: str) -> None:
    options = f"--state={site.node_folder}", f"--password-file={site.node_folder.with_name('password')}"
    if (result := CliRunner().invoke(signer_program, [*options, *arguments])).exit_code:
        _refuse(result.stderr.strip() or repr(result.exception))
