"""API views for webhook endpoints, events and delivery attempts."""

from functools import partial

from django.utils import timezone

from foundation.events.catalogue import COBO_EVENT_TYPES, EVENT_TYPES
from foundation.events.models import Delivery, DeliveryStatus, EndpointStatus, WebhookEndpoint
from quorate.webhooks import representation, responses, selectors, services, signing
from quorate.webhooks.api import schemas
from quorate.webhooks.api.schemas import DELIVERY_STATUS, ENDPOINT_STATUS, EVENT_TYPE
from vaults import limits
from vaults.api.base import ApiRequest, ApiView
from vaults.api.declared import Body
from vaults.api.operations import ApiOperation, QueryParameter, choice
from vaults.api.pagination import paginate
from vaults.api.schemas import LIMIT_FIELDS, PAGE_PARAMETERS
from vaults.api.timestamps import parse_timestamp
from vaults.errors import bad_status, invalid
from vaults.responses import Page
from vaults.selectors import find_by_uuid

_TAG = "Webhooks"
_DEFAULT_OVERLAP_HOURS = 24


class EndpointListView(ApiView):
    @ApiOperation(
        "webhook.read",
        "List webhook endpoints",
        _TAG,
        (
            QueryParameter("status", ENDPOINT_STATUS, "Filter by status"),
            QueryParameter("event_type", EVENT_TYPE, "Filter by subscribed event type"),
            *PAGE_PARAMETERS,
        ),
    )
    def handle_get(self, call: ApiRequest, **ids: str) -> Page[responses.WebhookEndpoint]:
        rows = selectors.endpoints(
            actor=call.actor,
            organisation=call.organisation,
            statuses=_parse_statuses(call, EndpointStatus.values),
            event_types=call.query_choices("event_type", EVENT_TYPES),
        )
        shape = partial(representation.endpoint, reader=call.actor.member)
        return paginate(rows, call, total=selectors.capped_count(rows), shape=shape)

    @ApiOperation(
        "webhook.edit",
        "Create a webhook endpoint",
        _TAG,
        body=schemas.NEW_ENDPOINT,
        description="The URL must start with https:// and resolve to a public address.",
    )
    def handle_post(self, call: ApiRequest, **ids: str) -> responses.WebhookEndpoint:
        body = Body(call.body(), schemas.NEW_ENDPOINT)
        limits.check_all_vaults(call.actor, *map(body.get, LIMIT_FIELDS))
        fields = body.read_all()
        del fields["all_vaults"]
        fields["subscribed_events"] = fields["subscribed_events"] or ()
        endpoint = services.create_endpoint(actor=call.actor, organisation=call.organisation, **fields)
        return representation.endpoint(endpoint)


class EndpointDetailView(ApiView):
    @ApiOperation("webhook.read", "Get a webhook endpoint", _TAG)
    def handle_get(self, call: ApiRequest, **ids: str) -> responses.WebhookEndpoint:
        return representation.endpoint(_get_endpoint(call, ids), call.actor.member)

    @ApiOperation(
        "webhook.edit",
        "Update a webhook endpoint",
        _TAG,
        body=schemas.ENDPOINT_CHANGE,
        description="`headers` replaces all headers. The value `[secret]` keeps a stored value, unless the "
        "URL's scheme, host or port changes.",
    )
    def handle_put(self, call: ApiRequest, **ids: str) -> responses.WebhookEndpoint:
        endpoint = _get_endpoint(call, ids)
        body = Body(call.body(), schemas.ENDPOINT_CHANGE)
        changed = services.update_endpoint(
            actor=call.actor,
            endpoint=endpoint,
            subscribed_events=body["subscribed_events"],
            status=body["status"],
            # An empty string clears the description; null leaves it unchanged.
            description=body.get("description"),
            # Clients of releases that ignored this field may send it empty.
            url=body["url"] or None,
            format=body["format"],
            headers=body["headers"],
            vault_ids=body["vault_ids"],
            vault_labels=body["vault_labels"],
            all_vaults=body.get("all_vaults"),
        )
        return representation.endpoint(changed)


class EndpointSecretView(ApiView):
    """The keys that verify deliveries. Not part of Cobo's API.

    POST responses never contain them, because those responses are stored for repeated requests.
    """

    @ApiOperation("webhook.edit", "Get the keys that verify deliveries", _TAG)
    def handle_get(self, call: ApiRequest, **ids: str) -> responses.WebhookSecret:
        endpoint = _get_endpoint(call, ids)
        current, *previous = signing.valid_secrets(endpoint, timezone.now())
        result: responses.WebhookSecret = {
            "secret": current.secret,
            "public_key": current.public_key,
            "previous": [_serialize_keys(secrets) for secrets in previous],
        }
        if upcoming := signing.upcoming_secrets(endpoint):
            result["next"] = _serialize_keys(upcoming)
        return result


class RotateSecretView(ApiView):
    """Secret rotation; the old secrets stay valid for an overlap period. Not part of Cobo's API."""

    @ApiOperation(
        "webhook.edit",
        "Rotate an endpoint's secrets",
        _TAG,
        body=schemas.ROTATION,
        body_required=False,
        description=("The old secrets also sign for `overlap_hours`, or until the next rotation."),
    )
    def handle_post(self, call: ApiRequest, **ids: str) -> responses.WebhookEndpoint:
        endpoint = _get_endpoint(call, ids)
        hours = Body(call.optional_body(), schemas.ROTATION)["overlap_hours"]
        rotated = services.rotate_secret(
            actor=call.actor,
            endpoint=endpoint,
            overlap_hours=_DEFAULT_OVERLAP_HOURS if hours is None else hours,
        )
        return representation.endpoint(rotated)


class ResendSinceView(ApiView):
    """Redelivery of all events that an endpoint missed in a period. Not part of Cobo's API."""

    @ApiOperation(
        "webhook.resend",
        "Resend the events missed in a period",
        _TAG,
        body=schemas.REPLAY,
        description=(
            "This includes the events from while the endpoint was inactive, if it was subscribed to them"
            " then. They keep their ids, and get a new series of attempts. A period with more than 10,000"
            " such events gets error 2006, and nothing is sent, so add `until`. With `delivered`, the"
            " endpoint gets all events of the period to which it subscribes now."
        ),
    )
    def handle_post(self, call: ApiRequest, **ids: str) -> responses.ResendResult:
        endpoint = _get_endpoint(call, ids)
        body = Body(call.body(), schemas.REPLAY)
        until = body["until"]
        count = services.resend_since(
            actor=call.actor,
            endpoint=endpoint,
            since=parse_timestamp("since", body["since"]),
            until=None if until is None else parse_timestamp("until", until),
            delivered=body["delivered"],
        )
        return {"resent": count}


class EventListView(ApiView):
    @ApiOperation(
        "webhook.read",
        "List an endpoint's events",
        _TAG,
        (
            QueryParameter("status", DELIVERY_STATUS, "Filter by status"),
            QueryParameter("type", EVENT_TYPE, "Filter by type"),
            *PAGE_PARAMETERS,
        ),
    )
    def handle_get(self, call: ApiRequest, **ids: str) -> Page[responses.WebhookEvent]:
        rows = selectors.deliveries(
            endpoint=_get_endpoint(call, ids),
            statuses=_parse_statuses(call, DeliveryStatus.values),
            types=call.query_choices("type", EVENT_TYPES),
        )
        shape = partial(representation.event, reader=call.actor.member)
        return paginate(rows, call, total=selectors.capped_count(rows), shape=shape)


class EventDetailView(ApiView):
    @ApiOperation("webhook.read", "Get an event of an endpoint", _TAG)
    def handle_get(self, call: ApiRequest, **ids: str) -> responses.WebhookEvent:
        return representation.event(_get_delivery(call, ids), call.actor.member)


class AttemptListView(ApiView):
    @ApiOperation("webhook.read", "List an event's delivery attempts", _TAG, PAGE_PARAMETERS)
    def handle_get(self, call: ApiRequest, **ids: str) -> Page[responses.WebhookAttempt]:
        rows = selectors.attempts(_get_delivery(call, ids))
        shape = partial(representation.attempt, reader=call.actor.member)
        return paginate(rows, call, total=selectors.capped_count(rows), shape=shape)


class EventRetryView(ApiView):
    @ApiOperation("webhook.resend", "Retry an undelivered event", _TAG)
    def handle_post(self, call: ApiRequest, **ids: str) -> responses.RetryResult:
        services.resend(actor=call.actor, delivery=_get_delivery(call, ids))
        return {"retried": True}


class EventResendView(ApiView):
    """Redelivery of one event, even if it was already delivered. Not part of Cobo's API."""

    @ApiOperation("webhook.resend", "Resend an event", _TAG)
    def handle_post(self, call: ApiRequest, **ids: str) -> responses.WebhookEvent:
        delivery = services.resend(actor=call.actor, delivery=_get_delivery(call, ids), delivered=True)
        return representation.event(delivery, call.actor.member)


class EventTypeListView(ApiView):
    """The event types. As in Cobo's API, the response is a plain array."""

    @ApiOperation(
        None,
        "List event types",
        _TAG,
        (QueryParameter("native", choice("true", "false"), "Include the types that Cobo does not have"),),
    )
    def handle_get(self, call: ApiRequest, **ids: str) -> responses.WebhookDefinitions:
        types = EVENT_TYPES if call.query_value("native") == "true" else COBO_EVENT_TYPES
        return [{"event_type": type, "description": text} for type, text in types.items()]


class TestEventView(ApiView):
    @ApiOperation(
        "webhook.edit",
        "Send a test event",
        _TAG,
        body=schemas.TEST_EVENT,
        description=(
            'The event\'s `data` has `"test":true`. Without `endpoint_id`, every subscriber gets it. For'
            " Cobo's transactions, `override_data` may contain only `type`, `status`, `sub_status`,"
            " `failed_reason`, `chain_id` and `token_id`."
        ),
    )
    def handle_post(self, call: ApiRequest, **ids: str) -> responses.TriggerResult:
        body, endpoint = Body(call.body(), schemas.TEST_EVENT), None
        if body["endpoint_id"]:
            rows = selectors.endpoints(actor=call.actor, organisation=call.organisation)
            if (endpoint := find_by_uuid(rows, body["endpoint_id"])) is None:
                raise invalid("endpoint_id", "is not a webhook endpoint of this organisation")
        services.send_test_event(
            actor=call.actor,
            organisation=call.organisation,
            type=body["event_type"],
            override=body["override_data"],
            endpoint=endpoint,
        )
        return {"triggered": True}


def _serialize_keys(secrets: signing.EndpointSecrets) -> responses.WebhookKeys:
    return {"secret": secrets.secret, "public_key": secrets.public_key}


def _get_endpoint(call: ApiRequest, ids: dict[str, str]) -> WebhookEndpoint:
    return selectors.get_endpoint(
        actor=call.actor, organisation=call.organisation, endpoint_id=ids["endpoint_id"]
    )


def _get_delivery(call: ApiRequest, ids: dict[str, str]) -> Delivery:
    return selectors.get_delivery(endpoint=_get_endpoint(call, ids), event_id=ids["event_id"])


def _parse_statuses(call: ApiRequest, choices: list[str]) -> list[str]:
    values = call.query_values("status")
    if not set(values) <= set(choices):
        raise bad_status(choices)
    return values
