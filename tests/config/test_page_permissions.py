"""Access to every page that is not part of an API.

Each path is tried by an anonymous visitor, an auditor, an administrator of another organisation, an
administrator of this organisation and a superuser. A new path fails the test until it is listed here.
"""

import re
import time
from collections.abc import Iterator
from typing import Any

import pytest
from django.contrib import admin
from django.contrib.auth.models import User
from django.test import Client, RequestFactory
from django.urls import get_resolver, reverse

from quorate.accounts.models import Passkey
from tests.quorate.accounts.authenticator import Authenticator
from tests.vaults.api.endpoints import ids_of, patterns
from tests.vaults.conftest import ACTOR, Tenant
from vaults import services

ALL = (200, 200, 200, 200, 200)
PEOPLE = (302, 200, 200, 200, 200)
# Of a request or vault of the organisation: who is elsewhere learns nothing.
HERE = (302, 200, 404, 200, 200)
GONE = (404, 404, 404, 404, 404)
DENIED = (403, 403, 403, 403, 403)
AWAY = (302, 302, 302, 302, 302)
_VOTE = {"decision": "approve", "node_id": "x", "time": 0, "credential": {}}
_VOTES = ("/vote", "/vote/options", "/freeze")
BODIES = {"/code": {"code": "482913"}, "/freeze/options": {"decision": "approve"}} | dict.fromkeys(
    _VOTES, _VOTE
)
# Statuses: nobody, reader, stranger, administrator, root.
PAGES: dict[str, tuple[int, ...]] = {
    "GET ": AWAY,
    "GET account/": PEOPLE,
    "GET account/login": ALL,
    "POST account/login/options": ALL,
    "POST account/login/passkey": (400, 400, 400, 400, 400),
    # None is set up.
    "POST account/login/confirm": (403, 403, 403, 403, 403),
    "GET account/provider": GONE,
    "POST account/provider/invitation": GONE,
    "POST account/provider/link": GONE,
    "GET account/provider/back": GONE,
    "POST account/provider/logout": GONE,
    "GET account/recover": ALL,
    "POST account/recover/check": (400, 400, 400, 400, 400),
    "GET account/password": PEOPLE,
    "POST account/password": (302, 403, 403, 403, 403),
    "GET account/passkeys": PEOPLE,
    "POST account/passkeys/options": (403, 200, 200, 200, 200),
    "POST account/passkeys/register": (403, 400, 400, 400, 400),
    "GET account/passkeys/<int:passkey_id>/credential": (302, 404, 404, 200, 404),
    "POST account/passkeys/<int:passkey_id>/remove": (302, 404, 404, 409, 404),
    "GET account/totp": PEOPLE,
    "POST account/totp": (302, 400, 400, 400, 400),
    "POST account/vaults/<id:vault_id>/freeze/options": (403, 404, 404, 404, 404),
    "POST account/vaults/<id:vault_id>/freeze": (403, 404, 404, 404, 404),
    # Readers have no vote, and this administrator owns no holder.
    "POST account/requests/<id:request_id>/vote/options": (403, 404, 404, 403, 404),
    "POST account/requests/<id:request_id>/vote": (403, 404, 404, 403, 404),
    "POST account/requests/<id:request_id>/code": (403, 404, 404, 403, 404),
    "GET account/requests/<id:request_id>/receipt": (403, 404, 404, 403, 404),
    "GET admin/": PEOPLE,
    "GET admin/live/": PEOPLE,
    "GET admin/inbox/": PEOPLE,
    "GET admin/setup/": PEOPLE,
    "GET admin/setup/live/": PEOPLE,
    "GET admin/requests/": PEOPLE,
    "GET admin/request/<id:request_id>/": HERE,
    "GET admin/request/<id:request_id>/live/": HERE,
    "GET admin/request/<id:request_id>/address-book/": HERE,
    "GET admin/request/<id:request_id>/ceremony/": HERE,
    "GET admin/request/<id:request_id>/ceremony/live/": HERE,
    "GET admin/request/<id:request_id>/intent.json": HERE,
    "GET admin/request/<id:request_id>/audit.json": HERE,
    # It has signed no payment: tests/quorate/console/payments/test_bitcoin_payments.py.
    "GET admin/request/<id:request_id>/signed-<int:number>.<str:form>": (302, 404, 404, 404, 404),
    "GET admin/vault/": PEOPLE,
    "GET admin/vault/<id:vault_id>/": HERE,
    "GET admin/vault/<id:vault_id>/receive/": HERE,
    "GET admin/vault/<id:vault_id>/holders/": HERE,
    "GET admin/vault/<id:vault_id>/policy/": HERE,
    "GET admin/vault/<id:vault_id>/recovery/": HERE,
    "GET admin/vault/<id:vault_id>/group/<id:group_id>/": HERE,
    # It has no key yet.
    "GET admin/vault/<id:vault_id>/addresses.json": (302, 404, 404, 404, 404),
    "GET admin/vault/<id:vault_id>/transfers/": HERE,
    "GET admin/vault/<id:vault_id>/statement/": HERE,
    "GET admin/vault/<id:vault_id>/statement.csv": HERE,
    "GET admin/vault/<id:vault_id>/balances/": HERE,
    "GET admin/deposit/<id:deposit_id>/": HERE,
    # There is no such transfer. tests/quorate/console/payments/test_transfers.py tries an existing one.
    "GET admin/transfer/<id:transfer_id>/": (302, 404, 404, 404, 404),
    "GET admin/transfer/<id:transfer_id>/live/": (302, 404, 404, 404, 404),
    "GET admin/nodes/": PEOPLE,
    "GET admin/states/": PEOPLE,
    "GET admin/login/": AWAY,
    "GET admin/logout/": (302, 307, 307, 307, 307),
    "POST admin/password_change/": AWAY,
    "POST admin/password_change/done/": AWAY,
    "GET admin/jsi18n/": PEOPLE,
    "GET admin/<app_label>/": (302, 404, 200, 200, 200),
    "GET admin/<url>": (302, 404, 404, 404, 404),
    "GET .well-known/quorate-response-key": ALL,
    "GET docs/api": ALL,
    "GET livez": ALL,
    "GET readyz": ALL,
    "GET metrics": ALL,
    # Nodes and rooms: a browser's session counts for nothing.
    "POST node/v1/enrol": (401, 401, 401, 401, 401),
    "POST node/v1/attachment": (401, 401, 401, 401, 401),
    "POST node/v1/anchor": (401, 401, 401, 401, 401),
    "POST node/v1/entries": (401, 401, 401, 401, 401),
    "POST node/v1/freeze": (401, 401, 401, 401, 401),
    "POST node/v1/history": (401, 401, 401, 401, 401),
    "POST node/v1/introductions": (401, 401, 401, 401, 401),
    "POST node/v1/items": (401, 401, 401, 401, 401),
    "POST node/v1/not-frozen": (401, 401, 401, 401, 401),
    "POST node/v1/pair": (401, 401, 401, 401, 401),
    "POST node/v1/passkeys": (401, 401, 401, 401, 401),
    "POST node/v1/peers": (401, 401, 401, 401, 401),
    "POST node/v1/policies": (401, 401, 401, 401, 401),
    "POST node/v1/proposals": (401, 401, 401, 401, 401),
    "POST node/v1/vault-names": (401, 401, 401, 401, 401),
    "POST node/v1/setup": (401, 401, 401, 401, 401),
    "POST node/v1/signed": (401, 401, 401, 401, 401),
    "POST node/v1/stream": (401, 401, 401, 401, 401),
    "POST node/v1/sync": (401, 401, 401, 401, 401),
    "POST node/v1/wallets": (401, 401, 401, 401, 401),
    "POST node/v1/wallets/copies": (401, 401, 401, 401, 401),
    "POST node/v1/wallets/states": (401, 401, 401, 401, 401),
    "POST relay/v1/rooms": (401, 401, 401, 401, 401),
    # Signed by a party of the room; and for whoever knows its id.
    "POST relay/v1/rooms/<uuid:room_id>": (400, 400, 400, 400, 400),
    "POST relay/v1/rooms/<uuid:room_id>/purpose": (404, 404, 404, 404, 404),
    "GET relay/v1/health": ALL,
    # Says in its body that the key is missing: tests/quorate/rpc/.
    "POST rpc/<uuid:vault_id>/<int:chain_id>": ALL,
    # As that API says it.
    "GET v1/transit/keys/<str:name>": DENIED,
    "POST v1/transit/sign/<str:name>": DENIED,
    "POST v1/transit/sign/<str:name>/<str:hash_algorithm>": DENIED,
    # This ends the sessions, but first asks the users who have no passkey.
    "POST account/logout": (302, 200, 200, 302, 200),
}
# Database tables by app: those that an organisation's administrators see, and those only for superusers.
ORGANISATION = {
    "accounts": "invitation",
    "bitcoin": "bitcoinaccount bitcoinaddress bitcoinattempt bitcoindeposit bitcointransfer coin"
    " bitcoindaytotals frozencoin minedtransaction outputid psbtinput",
    "cobo": "callback entry optin order wallet walletaddress",
    "deposits": "addressbalance adjustment balancereading daytotals deposit outflow rate tracegap vaultscan",
    "audit": "auditrow",
    "dashboard": "bulkchange bulkitem deletionletter freezeletter keyplan letter",
    "tss": "approval ceremony erasure evidence freeze historyentry introduction message nodebacklog nodeepoch"
    " nodereport nodesetup notfrozenmessage pairingslot participant"
    " objection policystatement provedset refusal reportedset requestevent setstatement sharebackup shareset"
    " ban comment offeredkey reminder signingresult tssrequest unconfirmedupload voter",
    "vaults": "apikey enrolmentcode group holder keysharegroup member node organisation"
    " policyattachment project readtoken rootkey vault vaultlabel",
    "payments": "account addresscounter attempt balancesnapshot nodeanswer reportedrequest sweep sweepsender"
    " restartwait transfer vaultrestore watchedaddress",
    "rpc": "asked rpckey",
    "waas": "backup ceremony environment issuerkey shareset storedshare wallet walletuser",
    "webhooks": "attempt delivery outboxevent webhookendpoint",
}
SITE = {
    "accounts": "onetimecodes passkey provideraccount providersession recoverycode submission",
    "bitcoin": "networkcursor scannedblock",
    "deposits": "chaincursor",
    "payments": "accesscheck chainfinality commitcounter",
    "audit": "auditcheckpoint checkpointwitness pendingevent",
    "auth": "user",
    "dashboard": "policydraft searchprogress searchterm",
    "tss": "compactionprogress sharedtext",
    "vaults": "accesschange releaseupgrade rowcount signedrequest upgrade",
    "webhooks": "eventtemplate nodepresence",
}


def labels(tables: dict[str, str]) -> list[str]:
    return [f"{app}.{name}" for app, names in tables.items() for name in names.split()]


def page_paths() -> Iterator[str]:
    """Yield the path of every page, except those that other tests cover.

    These are the two APIs (test_scopes.py, tests/quorate/waas/test_endpoint_permissions.py), the forms
    (tests/quorate/console/forms/test_permissions.py) and the admin's model pages.
    """
    tables = tuple(f"admin/{model._meta.label_lower.replace('.', '/')}/" for model in admin.site._registry)
    for path, _ in patterns(get_resolver()):
        if not path.startswith(("v2/", "api/v0/", "admin/desk/", *tables)):
            yield re.sub(r"\^?\(\?P(<\w+>)[^)]*\)(/?)\$$", r"\1\2", path)


def test_the_permission_matrix_lists_every_page_and_admin_table() -> None:
    assert {call.split(" ")[1] for call in PAGES} == set(page_paths())
    tables = sorted(model._meta.label_lower for model in admin.site._registry)
    assert sorted(labels(SITE) + labels(ORGANISATION)) == tables


def browser(user: User) -> Client:
    """Return the client of a user who has just logged in."""
    client = Client()
    client.force_login(user)
    session = client.session
    session["authenticated_at"] = int(time.time())
    session.save()
    return client


def member(tenant: Tenant, username: str, role: str) -> User:
    user = services.create_user(actor=ACTOR, username=username, password="a long password")
    services.add_member(actor=ACTOR, organisation=tenant.organisation, user=user, role=role, name=username)
    return user


@pytest.fixture
def browsers(tenant: Tenant, other_tenant: Tenant) -> dict[str, Client]:
    root = User.objects.create(username="root", is_staff=True, is_superuser=True)
    return {
        "nobody": Client(),
        "reader": browser(member(tenant, "reader", "auditor")),
        "stranger": browser(member(other_tenant, "stranger", "admin")),
        "administrator": browser(member(tenant, "administrator", "admin")),
        "root": browser(root),
    }


def statuses(people: dict[str, Client], method: str, address: str) -> tuple[int, ...]:
    body = next((BODIES[end] for end in BODIES if method != "GET" and address.endswith(end)), None)
    options: dict[str, Any] = {"content_type": "application/json", "data": body} if body else {}
    return tuple(getattr(each, method.lower())(address, **options).status_code for each in people.values())


def test_every_page_returns_the_expected_status_for_each_role(
    tenant: Tenant, browsers: dict[str, Client]
) -> None:
    ids = ids_of(tenant)
    device = Authenticator().credential("key")
    owner = User.objects.get(username="administrator")
    passkey = Passkey.objects.create(user=owner, credential_id=device.id.hex(), credential=device.to_json())
    values = {
        "id:request_id": ids["tss_request_id"],
        "id:vault_id": ids["vault_id"],
        "id:group_id": ids["key_share_holder_group_id"],
        "id:deposit_id": ids["deposit_id"],
        "id:transfer_id": "00000000-0000-4000-8000-000000000001",
        "int:passkey_id": str(passkey.pk),
        "uuid:room_id": "00000000-0000-4000-8000-000000000001",
        "uuid:vault_id": ids["vault_id"],
        "int:chain_id": "1",
        "str:name": ids["vault_id"],
        "str:hash_algorithm": "sha2-256",
        "int:number": "1",
        "str:form": "psbt",
        "app_label": "vaults",
        "url": "nowhere",
    }
    wrong = {}
    for call, expected in PAGES.items():
        method, path = call.split(" ")
        address = re.sub(r"<([\w:]+)>", lambda match: values[match[1]], f"/{path}")
        found = statuses(browsers, method, address)
        if found != expected:
            wrong[call] = found
    assert wrong == {}


@pytest.mark.story
def test_every_admin_table_returns_the_expected_status_for_each_role(
    tenant: Tenant, browsers: dict[str, Client], rf: RequestFactory
) -> None:
    ids_of(tenant)
    request = rf.get("/")
    request.user = User.objects.get(username="administrator")
    rows = 0
    for model, table in admin.site._registry.items():
        name = model._meta.label_lower
        own = name in labels(ORGANISATION)
        page = f"admin:{name.replace('.', '_')}"
        # Every member may read the table of requests.
        reader, history = (200, 200) if name == "tss.tssrequest" else (403, 302)
        seen = statuses(browsers, "GET", reverse(f"{page}_changelist"))
        assert seen == ((302, reader, 200, 200, 200) if own else (302, 403, 403, 403, 200)), name
        row = table.get_queryset(request).first() if own else model._default_manager.first()
        if row is None:
            continue
        rows += 1
        # The framework leads away from a row that is not there, and so from one of somebody else.
        seen = statuses(browsers, "GET", reverse(f"{page}_change", args=[row.pk]))
        assert seen == ((302, reader, 302, 200, 200) if own else (302, 403, 403, 403, 200)), name
        seen = statuses(browsers, "GET", reverse(f"{page}_history", args=[row.pk]))
        assert seen == ((302, history, 302, 200, 200) if own else (302, 302, 302, 302, 200)), name
    assert rows >= 15
