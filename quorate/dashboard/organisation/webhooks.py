"""Pages for listing, creating and managing an organisation's webhook endpoints."""

from django import forms
from django.http import HttpRequest, HttpResponse, HttpResponseRedirect
from django.urls import reverse
from django.utils import timezone

from foundation.events.catalogue import EVENT_TYPES
from foundation.events.models import EndpointStatus, WebhookEndpoint
from quorate.dashboard.display.labels import humanize_sentence
from quorate.dashboard.forms.base import MemberContext, as_form_errors, form_view, get_or_404, require_member
from quorate.webhooks import selectors, services, signing

_EVENTS = [
    (name, f"{humanize_sentence(text).removesuffix('.')} ({name})") for name, text in EVENT_TYPES.items()
]


@form_view
def webhooks(request: HttpRequest, organisation_id: str) -> HttpResponse:
    ctx = require_member(request, organisation_id, "webhook.read")
    endpoints = selectors.endpoints(organisation=ctx.organisation).order_by("status", "-created_at")
    return ctx.render("webhooks", title="Webhooks", endpoints=endpoints)


class NewWebhookForm(forms.Form):
    url = forms.URLField(
        label="Endpoint URL",
        assume_scheme="https",
        help_text="The URL must start with https:// and be reachable from the internet.",
    )
    description = forms.CharField(label="Description", required=False, max_length=services.MAX_DESCRIPTION)
    subscribed_events = forms.MultipleChoiceField(
        label="Events", choices=_EVENTS, widget=forms.CheckboxSelectMultiple
    )


@form_view
def new_webhook(request: HttpRequest, organisation_id: str) -> HttpResponse:
    ctx = require_member(request, organisation_id, "webhook.edit")
    form = NewWebhookForm(ctx.post_data)
    if form.is_valid():
        with as_form_errors(form):
            endpoint = services.create_endpoint(
                actor=ctx.actor, organisation=ctx.organisation, **form.cleaned_data
            )
            return HttpResponseRedirect(reverse("desk:webhook", args=[endpoint.id]))
    back = reverse("desk:webhooks", args=[organisation_id])
    return ctx.render_form(form, title="New webhook", button="Add webhook", back=back)


@form_view
def webhook(request: HttpRequest, endpoint_id: str) -> HttpResponse:
    """Show an endpoint with its recent deliveries. A POST sends a test event or changes its status."""
    ctx, endpoint = _load_endpoint(request, endpoint_id, "webhook.read")
    form = forms.Form(ctx.post_data)
    if form.is_valid():
        ctx, endpoint = _load_endpoint(request, endpoint_id, "webhook.edit")
        with as_form_errors(form):
            _perform_action(ctx, endpoint, request.POST.get("act", ""))
            return HttpResponseRedirect(request.path)
    may_edit = ctx.has_scope("webhook.edit")
    newest = next(iter(signing.valid_secrets(endpoint, timezone.now())))
    return ctx.render_form(
        form,
        "webhook",
        title="Webhook",
        endpoint=endpoint,
        may_edit=may_edit,
        secret=newest.secret if may_edit else "",
        deliveries=selectors.deliveries(endpoint=endpoint).order_by("-created_at", "-id")[:20],
    )


def _perform_action(ctx: MemberContext, endpoint: WebhookEndpoint, action: str) -> None:
    """Send a test event if `action` is "test", or set the endpoint's status if `action` is a status."""
    if action == "test":
        services.send_test_event(
            actor=ctx.actor, organisation=ctx.organisation, type=endpoint.subscribed_events[0]
        )
    elif action in EndpointStatus.values:
        services.update_endpoint(actor=ctx.actor, endpoint=endpoint, status=action)


def _load_endpoint(
    request: HttpRequest, endpoint_id: str, scope: str
) -> tuple[MemberContext, WebhookEndpoint]:
    """Return the context and the endpoint, after checking that the member's role allows `scope`."""
    endpoint = get_or_404(WebhookEndpoint.objects.all(), endpoint_id)
    return require_member(request, endpoint.organisation_id, scope), endpoint
