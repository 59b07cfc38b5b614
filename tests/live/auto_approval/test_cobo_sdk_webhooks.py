"""Cobo's Python SDK creates webhook endpoints on a live stack and reads the status of their events."""

import json
from dataclasses import dataclass
from typing import Any

import pytest
from nacl.signing import VerifyKey

from tests.live.sdk_runner import (
    VERSIONS,
    SdkOutput,
    assert_documented,
    assert_error,
    python_sdk,
    run_on_stack,
)
from tests.live.stack import Stack
from tests.quorate.webhooks.receiver import ReceivedWebhook, running_receivers
from tests.vaults.client import double_sha256

pytestmark = [pytest.mark.story, pytest.mark.timeout(600)]


@dataclass(frozen=True)
class WebhookRun:
    """The SDK's results, and the webhooks that its receiver got."""

    seen: SdkOutput
    url: str
    received: list[ReceivedWebhook]

    @property
    def results(self) -> dict[str, Any]:
        return self.seen.results


@pytest.fixture(scope="module", params=VERSIONS)
def webhook_run(stack: Stack, request: pytest.FixtureRequest) -> WebhookRun:
    with running_receivers(2) as (receiver, closed):
        nobody = closed.url
        closed.close()
        seen = run_on_stack(
            stack, python_sdk(request.param, "webhooks"), receiver=receiver.url, nobody=nobody
        )
        return WebhookRun(seen, receiver.url, receiver.wait(3))


def test_every_response_has_its_documented_type(webhook_run: WebhookRun) -> None:
    assert_documented(webhook_run.seen)
    expected = {
        "definitions": "list of ListWebhookEventDefinitions200ResponseInner",
        "callback_messages": "ListCallbackMessages200Response",
        "endpoint": "WebhookEndpoint",
        "endpoint_read": "WebhookEndpoint",
        "endpoint_updated": "WebhookEndpoint",
        "endpoints": "ListWebhookEndpoints200Response",
        "events": "ListWebhookEvents200Response",
        "event": "WebhookEvent",
        "logs": "ListWebhookEventLogs200Response",
        "triggered": "TriggerTestWebhookEvent201Response",
        "retried": "RetryWebhookEventById201Response",
    }
    assert expected.items() <= webhook_run.seen.types.items()


def test_a_webhook_endpoint_can_be_created_read_updated_and_deactivated(webhook_run: WebhookRun) -> None:
    endpoint = webhook_run.results["endpoint"]
    assert (endpoint["url"], endpoint["status"]) == (webhook_run.url, "STATUS_ACTIVE")
    assert webhook_run.results["endpoint_read"] == endpoint
    assert endpoint in webhook_run.results["endpoints"]["data"]
    updated = webhook_run.results["endpoint_updated"]
    assert updated == endpoint | {"description": "changed", "subscribed_events": ["mpc_vaults.created"]}
    assert webhook_run.results["deactivated"] == updated | {"status": "STATUS_INACTIVE"}
    assert webhook_run.results["callback_messages"]["data"] == []


def test_a_delivered_event_is_signed_and_listed_with_its_delivery_log(
    stack: Stack, webhook_run: WebhookRun
) -> None:
    (event,) = webhook_run.results["events"]["data"]
    assert webhook_run.results["event"] == event
    assert event["status"] == "Success"
    assert event["data"]["vault_id"] == webhook_run.results["vault"]["vault_id"]
    (attempt,) = webhook_run.results["logs"]["data"]
    assert (attempt["success"], attempt["response_status_code"], attempt["response_body"]) == (
        True,
        200,
        "ok",
    )
    first, test, _ = webhook_run.received
    assert json.loads(first.body)["event_id"] == event["event_id"] == first.webhook_id
    assert attempt["request_headers"]["webhook-signature"] == first.headers["webhook-signature"]
    assert json.loads(test.body)["data"]["name"] == "override"
    # Verify the signature as receivers of Cobo's webhooks do.
    digest = double_sha256(first.body + b"|" + first.headers["BIZ-TIMESTAMP"].encode())
    signature = bytes.fromhex(first.headers["BIZ-RESP-SIGNATURE"])
    VerifyKey(bytes.fromhex(stack.response_key)).verify(digest, signature)


def test_an_undeliverable_event_is_retried_and_finally_marked_failed(webhook_run: WebhookRun) -> None:
    (event,) = webhook_run.results["retrying"]["data"]
    assert event["retries_left"] == 10
    assert event["next_retry_timestamp"] > event["created_timestamp"]
    assert webhook_run.results["retried"] == {"retried": True}
    assert webhook_run.results["given_up"]["status"] == "Failed"


@pytest.mark.parametrize(
    ("step", "kind", "code"),
    [
        ("retried_delivered", "BadRequestException", 2029),
        ("forbidden_url", "BadRequestException", 2006),
        ("no_body", "BadRequestException", 2003),
        ("unknown_endpoint", "NotFoundException", 2028),
        ("unknown_event", "NotFoundException", 2028),
    ],
)
def test_errors_raise_the_matching_sdk_exception_with_their_code(
    webhook_run: WebhookRun, step: str, kind: str, code: int
) -> None:
    assert_error(webhook_run.seen, step, kind, code)
