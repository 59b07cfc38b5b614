"""Chat endpoints, against a mock on loopback: readable messages, harmless text and a secret URL."""

import json
import re

import pytest
from django.db import connection
from django.test.utils import CaptureQueriesContext

from foundation.events.models import Attempt, OutboxEvent, WebhookEndpoint
from quorate.webhooks import chat
from tests.quorate.console.browsing import database_snapshot
from tests.quorate.webhooks.conftest import deliver, emit
from tests.quorate.webhooks.receiver import ReceiverReply
from vaults.models import SignedRequest

SECRET = "/hooks/tq7Zk2mXw9Lp4RvB8nYc"


def create(tenant, url, **fields):
    body = {"url": url, "subscribed_events": ["*"], "format": "chat"} | fields
    return tenant.client.post("/webhooks/endpoints", body)


def read(receiver):
    deliver(WebhookEndpoint.objects.get())
    bodies = [json.loads(each.body) for each in receiver.received]
    assert all(each.keys() == {"text"} for each in bodies)
    return [each["text"] for each in bodies]


@pytest.mark.core
@pytest.mark.security
@pytest.mark.parametrize(
    "text",
    [
        *("<!channel>", "<@U123>", "@here", "\uff20all", "@ann", "~town-square", "#general", "&lt;!here&gt;"),
        *("<https://evil.example|x>", "[x](https://evil.example)", "![x](//evil.example/a.png)", "a.(b)"),
        *("https://evil.example", "www.evil.example", "evil\u3002example", "evil\uff0eexample", "10.0.0.1"),
        *(
            "mailto:ann",
            "slack://open",
            "http://1",
            "` @here `",
            "```",
            "a\n# b\r> c\u2028d",
            "a\\",
            "\u202ex",
        ),
        *("", " ", "@" * 5000),
    ],
    ids=lambda text: ascii(text[:30]),
)
def test_quoted_text_is_one_code_span_without_a_mention_or_a_link(text):
    quoted = chat.quote(text)
    assert re.fullmatch(r"`[^`<>@~#&\[\]\\]+`", quoted)
    assert quoted.isprintable()
    assert not re.search(r"[.:\u3002\uff0e][\w/]|\uff20", quoted)
    assert len(quoted) < 2000


def test_ordinary_text_stays_readable():
    text = "Pay 1,200.50 USDC to Zoë at 12:30. Reason: rent (May)."
    assert chat.quote(text) == f"`{text}`"


@pytest.mark.core
def test_a_message_names_the_vault_the_requester_and_the_missing_approvers(tenant, receiver):
    vault_id = tenant.vault()
    group_id = tenant.group(vault_id)
    create(tenant, receiver.url)
    request_id = tenant.request(vault_id, group_id)
    tenant.client.post(f"/requests/{request_id}/comments", {"text": "<!channel> see evil.example"})
    shown, (created, commented) = tenant.client.get(f"/requests/{request_id}").json, read(receiver)
    about = [
        f"`{shown['requester_name']}` requested `Generate key` in the vault `{shown['vault_name']}`.",
        f"It waits for {', '.join(f'`{each["name"]}`' for each in shown['missing'])}.",
    ]
    assert created.splitlines()[:3] == ["A new request awaits approval.", *about]
    assert commented.splitlines() == [
        f"`{shown['requester_name']}` commented on a request.",
        *about,
        "Text: `\u2039!channel\u203a see evil(.)example`",
        f"<{shown['url']}|Open the request>",
    ]


def test_a_batch_needs_the_same_queries_for_any_number_of_requests(tenant, receiver):
    create(tenant, receiver.url)
    counts = []
    for _ in range(3):
        tenant.request(vault_id := tenant.vault(), tenant.group(vault_id))
        endpoint, events = WebhookEndpoint.objects.get(), list(OutboxEvent.objects.all())
        with CaptureQueriesContext(connection) as queries:
            chat.build_messages(endpoint, events)
        counts.append(len(queries))
    assert counts[1] == counts[2]


def test_a_test_event_cannot_look_up_a_request(tenant, receiver):
    request_id = tenant.request(vault_id := tenant.vault(), tenant.group(vault_id))
    create(tenant, receiver.url)
    body = {"event_type": "quorate.reminder.sent", "override_data": {"tss_request_id": request_id}}
    tenant.client.post("/webhooks/events/trigger", body)
    assert read(receiver) == ["This is a test.\nThe holders who have not voted were reminded of a request."]


@pytest.mark.security
def test_the_url_is_used_but_neither_stored_nor_shown(tenant, receiver, caplog):
    origin = "/".join(receiver.url.split("/")[:3])
    receiver.answer = lambda request: ReceiverReply(body=f"at {request.path}".encode())
    shown = create(tenant, origin + SECRET).json
    assert (shown["url"], shown["format"]) == (f"{origin}/[secret]", "chat")
    for url in (shown["url"], f"{origin}{SECRET}2"):
        assert tenant.client.put(f"/webhooks/endpoints/{shown['endpoint_id']}", {"url": url}).status == 200
        emit(tenant)
        read(receiver)
    assert [each.path for each in receiver.received] == [SECRET, f"{SECRET}2"]
    assert {each.response_body for each in Attempt.objects.all()} == {"at [secret]"}
    responses = b"".join(bytes(row.body) for row in SignedRequest.objects.all()).decode()
    assert SECRET not in database_snapshot() + responses + caplog.text


def test_a_format_is_honoured_or_refused(tenant, receiver):
    assert create(tenant, receiver.url, format="teams").error == (400, 2006, "format")
    shown = create(tenant, receiver.url).json
    assert create(tenant, shown["url"]).error == (400, 2006, "url")
    path = f"/webhooks/endpoints/{shown['endpoint_id']}"
    assert tenant.client.put(path, {"format": "json"}).error == (400, 2006, "format")
