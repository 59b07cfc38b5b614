"""Pages for an organisation's webhook endpoints, their events, and the attempts to deliver them."""

import json
from collections.abc import Callable
from datetime import UTC, datetime, timedelta
from functools import partial
from typing import Any

from django import forms
from django.contrib import messages
from django.core.paginator import Page, Paginator
from django.db.models import Q, QuerySet
from django.http import Http404, HttpRequest, HttpResponse, HttpResponseRedirect
from django.template.defaultfilters import pluralize
from django.urls import reverse
from django.utils import timezone
from django.views.decorators.debug import sensitive_post_parameters

from foundation.audit.sequencer import current_rows
from foundation.events import subscriptions
from foundation.events.models import DeliveryStatus, EndpointStatus, WebhookEndpoint
from quorate.console.forms.base import (
    MemberContext,
    add_service_error,
    as_form_errors,
    form_view,
    get_or_404,
    require_member,
)
from quorate.console.forms.edit_form import merge_edit
from quorate.console.organisation.limit_fields import add_limit_fields
from quorate.console.organisation.webhook_forms import EndpointForm, ResendForm, RotateSecretForm
from quorate.webhooks import representation, selectors, services, signing
from vaults import limits
from vaults.errors import ServiceError, wrong_state
from vaults.signing_keys import derive_key, format_public_key

_PAGE_SIZE = 20
_UNDELIVERED = (DeliveryStatus.RETRYING, DeliveryStatus.FAILED)


@form_view
def webhooks(request: HttpRequest, organisation_id: str) -> HttpResponse:
    ctx = require_member(request, organisation_id, "webhook.read", filters_vaults=True)
    endpoints = selectors.endpoints(actor=ctx.actor, organisation=ctx.organisation).order_by(
        "status", "-created_at"
    )
    return ctx.render(
        "webhooks", title="Webhooks", endpoints=endpoints, may_edit=ctx.has_scope("webhook.edit")
    )


@sensitive_post_parameters()
@form_view
def new_webhook(request: HttpRequest, organisation_id: str) -> HttpResponse:
    ctx = require_member(request, organisation_id, "webhook.edit", filters_vaults=True)
    save = partial(services.create_endpoint, organisation=ctx.organisation)
    back = reverse("desk:webhooks", args=[organisation_id])
    add_limit_fields(form := EndpointForm(ctx.post_data), ctx)
    return _edit(ctx, form, save, title="New webhook", button="Add webhook", back=back)


@sensitive_post_parameters()
@form_view
def edit_webhook(request: HttpRequest, endpoint_id: str) -> HttpResponse:
    ctx, endpoint = _load_endpoint(request, endpoint_id, "webhook.edit")
    form, save = EndpointForm(ctx.post_data, endpoint), partial(services.update_endpoint, endpoint=endpoint)
    add_limit_fields(form, ctx, endpoint)
    merge_edit(request, form, together=[name for name in form.fields if name.startswith("header_")])
    back = reverse("desk:webhook", args=[endpoint.pk])
    return _edit(ctx, form, save, title="Edit webhook", button="Save", back=back, endpoint=endpoint)


@form_view
def delete_webhook(request: HttpRequest, endpoint_id: str) -> HttpResponse:
    ctx, endpoint = _load_endpoint(request, endpoint_id, "webhook.edit")
    return ctx.save_or_render(
        forms.Form(ctx.post_data),
        lambda: services.delete_endpoint(actor=ctx.actor, endpoint=endpoint),
        done="The webhook is deleted.",
        then=reverse("desk:webhooks", args=[endpoint.organisation_id]),
        title="Delete webhook",
        about=endpoint.url,
        lead="This deletes the endpoint with its secrets and its list of deliveries, and cannot be undone.",
        button="Delete webhook",
        back=reverse("desk:webhook", args=[endpoint.pk]),
    )


@form_view
def rotate_webhook_secret(request: HttpRequest, endpoint_id: str) -> HttpResponse:
    ctx, endpoint = _load_endpoint(request, endpoint_id, "webhook.edit")
    form = RotateSecretForm(ctx.post_data, initial={"generation": endpoint.secret_generation})
    back = reverse("desk:webhook", args=[endpoint.pk])
    if form.is_valid():
        # A second rotation from an old page would end the overlap of the secret that the receiver still uses.
        endpoint.secret_generation = form.cleaned_data.pop("generation")
        with as_form_errors(form):
            services.rotate_secret(actor=ctx.actor, endpoint=endpoint, **form.cleaned_data)
            messages.success(request, "The secret is rotated. Copy the new secret under “Verification”.")
            return HttpResponseRedirect(back)
    title = "Rotate the signing secret"
    return ctx.render_form(form, title=title, about=endpoint.url, button="Rotate secret", back=back)


def _edit(
    ctx: MemberContext, form: EndpointForm, save: Callable[..., WebhookEndpoint], **context: Any
) -> HttpResponse:
    if form.is_valid():
        try:
            endpoint = save(actor=ctx.actor, **form.cleaned_data)
        except ServiceError as error:
            if error.field.startswith("headers"):
                form.add_header_error(error)
            else:
                add_service_error(form, error)
        else:
            messages.success(ctx.request, "The webhook is saved.")
            return HttpResponseRedirect(reverse("desk:webhook", args=[endpoint.pk]))
    form.ask_for_values_again()
    return ctx.render_form(form, "webhook_form", **context)


@form_view
def webhook(request: HttpRequest, endpoint_id: str) -> HttpResponse:
    """Show an endpoint with its events. A POST sends a test event, resends events or changes the status."""
    ctx, endpoint = _load_endpoint(request, endpoint_id, "webhook.read")
    is_resending = request.POST.get("act") == "resend"
    period = ResendForm(ctx.post_data if is_resending else None, initial={"since": _suggest_since(endpoint)})
    form = period if is_resending else forms.Form(ctx.post_data)
    if form.is_valid():
        ctx, endpoint = _load_endpoint(
            request, endpoint_id, "webhook.resend" if is_resending else "webhook.edit"
        )
        with as_form_errors(form):
            messages.success(request, _perform_action(ctx, endpoint, form))
            return HttpResponseRedirect(request.path)
    only_undelivered = request.GET.get("show") == "undelivered"
    page = _paginate(
        request, selectors.deliveries(endpoint=endpoint, statuses=_UNDELIVERED * only_undelivered)
    )
    reasons, may_edit = selectors.last_failure_reasons(list(page)), ctx.has_scope("webhook.edit")
    return ctx.render_form(
        form,
        "webhook",
        title="Webhook",
        endpoint=endpoint,
        is_active=endpoint.status == EndpointStatus.ACTIVE,
        may_edit=may_edit,
        may_resend=ctx.has_scope("webhook.resend"),
        keys=signing.valid_secrets(endpoint, timezone.now())[0] if may_edit else None,
        organisation_key=format_public_key(derive_key(ctx.organisation)),
        types=subscriptions.expand(endpoint.subscribed_events),
        period=period,
        zone=timezone.get_current_timezone_name(),
        only_undelivered=only_undelivered,
        page=page,
        deliveries=[(each, reasons.get(each.pk)) for each in page],
    )


def _perform_action(ctx: MemberContext, endpoint: WebhookEndpoint, form: forms.Form) -> str:
    """Do what the pressed button says, and return the confirmation. Raises ServiceError."""
    action = form.data.get("act", "")
    if action == "resend":
        count = services.resend_since(actor=ctx.actor, endpoint=endpoint, **form.cleaned_data)
        sent = f"{count} event{pluralize(count)} will be sent again. Reload this page to see the result."
        return sent if count else "The endpoint has missed no event in this period."
    if action == "test":
        type = form.data.get("type", "")
        services.send_test_event(actor=ctx.actor, organisation=ctx.organisation, type=type, endpoint=endpoint)
        return "The test event is on its way. Reload this page to see the result."
    if action not in EndpointStatus.values:
        raise wrong_state("Nothing was changed. Use one of the buttons on this page.")
    services.update_endpoint(actor=ctx.actor, endpoint=endpoint, status=action)
    if action == EndpointStatus.INACTIVE:
        return "The endpoint is disabled."
    return "The endpoint is enabled. It gets the events that it has missed only if you resend them."


@form_view
def webhook_event(request: HttpRequest, endpoint_id: str, event_id: str) -> HttpResponse:
    """Show an event with the attempts to deliver it. A POST resends the event."""
    scope = "webhook.resend" if request.method == "POST" else "webhook.read"
    ctx, endpoint = _load_endpoint(request, endpoint_id, scope)
    delivery, form = selectors.get_delivery(endpoint=endpoint, event_id=event_id), forms.Form(ctx.post_data)
    if form.is_valid():
        with as_form_errors(form):
            services.resend(actor=ctx.actor, delivery=delivery, delivered=True)
            messages.success(request, "The event will be sent again. Reload this page to see the result.")
            return HttpResponseRedirect(request.path)
    page = _paginate(request, selectors.attempts(delivery))
    payload = representation.payload(delivery.event, representation.show_url(endpoint.url, ctx.member))
    return ctx.render_form(
        form,
        "webhook_event",
        title="Webhook event",
        endpoint=endpoint,
        delivery=delivery,
        may_resend=ctx.has_scope("webhook.resend"),
        payload=json.dumps(payload, indent=2, ensure_ascii=False),
        page=page,
        attempts=[
            (each, sorted(each.request_headers.items()), representation.show_response(each, ctx.member))
            for each in page
        ],
    )


def _suggest_since(endpoint: WebhookEndpoint) -> datetime:
    """Return the time from which the endpoint may have missed events, or else a day ago."""
    # With one status in each query, the index has the oldest delivery first.
    failed = (selectors.deliveries(endpoint=endpoint, statuses=[each]) for each in _UNDELIVERED)
    times = [rows.order_by("created_at").values_list("created_at", flat=True).first() for rows in failed]
    oldest = min(filter(None, [*times, _find_start_of_gap(endpoint)]), default=None)
    return oldest or max(endpoint.created_at, timezone.now() - timedelta(days=1))


def _find_start_of_gap(endpoint: WebhookEndpoint) -> datetime | None:
    """Return when the endpoint was first disabled after the last resend of a period.

    A disabled endpoint gets no deliveries, so only the audit log has this time.
    """
    log = current_rows().filter(subject=f"webhook_endpoint:{endpoint.pk}")
    resends = log.filter(act="webhook_endpoint.resent", detail__contains='"since":')
    disabled = Q(act="webhook_endpoint.disabled") | Q(
        detail__contains=f'"status":"{EndpointStatus.INACTIVE}"'
    )
    last_resend = max(resends.values_list("sequence", flat=True), default=0)
    first = min(log.filter(disabled, sequence__gt=last_resend).values_list("time", flat=True), default=None)
    return None if first is None else datetime.fromtimestamp(first / 1000, UTC)


def _paginate(request: HttpRequest, rows: QuerySet[Any]) -> Page[Any]:
    newest = rows.order_by("-created_at", "-id")[: selectors.MAX_TOTAL]
    return Paginator(newest, _PAGE_SIZE).get_page(request.GET.get("page"))


def _load_endpoint(
    request: HttpRequest, endpoint_id: str, scope: str
) -> tuple[MemberContext, WebhookEndpoint]:
    """Return the context and the endpoint, after checking that the member's role allows `scope`."""
    endpoint = get_or_404(WebhookEndpoint.objects.all(), endpoint_id)
    ctx = require_member(request, endpoint.organisation_id, scope, filters_vaults=True)
    if not limits.is_within(endpoint, ctx.actor):
        raise Http404("item")
    return ctx, endpoint
