"""Pages for listing, creating and managing an organisation's webhook endpoints."""

from django import forms
from django.http import HttpRequest, HttpResponse
from django.urls import reverse
from django.utils import timezone

from quorate.dashboard.forms.base import Desk, at_desk, done, found, page, refuse
from quorate.dashboard.labels import plain
from quorate.webhooks import selectors, services, signing
from quorate.webhooks.catalogue import ALL
from quorate.webhooks.models import EndpointStatus, WebhookEndpoint
from vaults.errors import ServiceError

_EVENTS = [(name, f"{plain(words)[:-1]} ({name})") for name, words in ALL.items()]


@page
def webhooks(request: HttpRequest, organisation_id: str) -> HttpResponse:
    ctx = at_desk(request, organisation_id, "webhook.read")
    endpoints = selectors.endpoints(organisation=ctx.organisation).order_by("status", "-created_at")
    return ctx.show("webhooks", title="Webhooks", endpoints=endpoints)


class NewEndpoint(forms.Form):
    url = forms.URLField(
        label="Address", assume_scheme="https", help_text="https://, and open to the internet."
    )
    description = forms.CharField(
        label="What listens there", required=False, max_length=services.MAX_DESCRIPTION
    )
    subscribed_events = forms.MultipleChoiceField(
        label="It is told", choices=_EVENTS, widget=forms.CheckboxSelectMultiple
    )


@page
def new_webhook(request: HttpRequest, organisation_id: str) -> HttpResponse:
    ctx = at_desk(request, organisation_id, "webhook.edit")
    form = NewEndpoint(ctx.posted)
    if form.is_valid():
        try:
            endpoint = services.create_endpoint(
                actor=ctx.actor, organisation=ctx.organisation, **form.cleaned_data
            )
            return done(reverse("desk:webhook", args=[endpoint.id]))
        except ServiceError as error:
            refuse(form, error)
    back = reverse("desk:webhooks", args=[organisation_id])
    return ctx.ask(form, title="New webhook", button="Add it", back=back)


@page
def webhook(request: HttpRequest, endpoint_id: str) -> HttpResponse:
    """Show an endpoint with its recent deliveries. A POST sends a test event or changes its status."""
    ctx, endpoint = _endpoint(request, endpoint_id, "webhook.read")
    form = forms.Form(ctx.posted)
    if form.is_valid():
        ctx, endpoint = _endpoint(request, endpoint_id, "webhook.edit")
        try:
            _act(ctx, endpoint, request.POST.get("act", ""))
            return done(request.path)
        except ServiceError as error:
            refuse(form, error)
    may_edit = ctx.may("webhook.edit")
    newest = next(iter(signing.valid_secrets(endpoint, timezone.now())))
    return ctx.show(
        "webhook",
        title="Webhook",
        form=form,
        endpoint=endpoint,
        may_edit=may_edit,
        secret=newest.secret if may_edit else "",
        deliveries=selectors.deliveries(endpoint=endpoint).order_by("-created_at", "-id")[:20],
        status=400 if form.errors else 200,
    )


def _act(ctx: Desk, endpoint: WebhookEndpoint, action: str) -> None:
    if action == "test":
        services.send_test(actor=ctx.actor, organisation=ctx.organisation, type=endpoint.subscribed_events[0])
    elif action in EndpointStatus.values:
        services.update_endpoint(actor=ctx.actor, endpoint=endpoint, status=action)


def _endpoint(request: HttpRequest, endpoint_id: str, scope: str) -> tuple[Desk, WebhookEndpoint]:
    """Return the context and the endpoint, after checking that the member's role allows `scope`."""
    endpoint = found(WebhookEndpoint.objects.all(), endpoint_id)
    return at_desk(request, endpoint.organisation_id, scope), endpoint
