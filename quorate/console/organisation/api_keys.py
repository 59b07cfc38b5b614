"""Pages for listing, creating and revoking API keys and read-only tokens."""

from typing import Any

from django import forms
from django.db.models import QuerySet
from django.http import HttpRequest, HttpResponse, HttpResponseRedirect
from django.urls import reverse

from quorate.accounts.views.submit_once import show_once
from quorate.console.forms.base import (
    MemberContext,
    as_form_errors,
    check_recent_login,
    form_view,
    get_or_404,
    require_member,
)
from quorate.console.forms.date_range import end_of_day
from quorate.console.organisation.limit_fields import add_limit_fields, name_limits
from quorate.console.organisation.member_fields import label_members, name_choices
from vaults import services
from vaults.models import ApiKey, Member, ReadToken
from vaults.scopes import (
    ALL_SCOPES,
    AUDIT_SCOPE,
    CANCEL_SCOPE,
    KEY_CHANGE_SCOPE,
    KNOWN_SCOPES,
    PAY_SCOPE,
    READ_SCOPES,
    SWEEP_SCOPE,
    WALLET_SCOPES,
    has_scope,
)
from vaults.services.read_tokens import DEFAULT_DAYS, MAX_DAYS
from vaults.signing_keys import derive_key, find_client_key, format_public_key
from vaults.text_validation import split_commas

_SCOPES = {
    "read": READ_SCOPES,
    "wallets": WALLET_SCOPES,
    "sweeps": (*READ_SCOPES, SWEEP_SCOPE),
    "wallets_and_sweeps": (*WALLET_SCOPES, SWEEP_SCOPE),
    "payments": (*READ_SCOPES, PAY_SCOPE, CANCEL_SCOPE),
    "key_changes": (*READ_SCOPES, KEY_CHANGE_SCOPE, CANCEL_SCOPE),
    "audit": (*READ_SCOPES, AUDIT_SCOPE),
    "provisioning": KNOWN_SCOPES,
    "all": ALL_SCOPES,
}


@form_view
def api_keys(request: HttpRequest, organisation_id: str) -> HttpResponse:
    ctx = require_member(request, organisation_id)
    keys = ApiKey.objects.filter(organisation=ctx.organisation).select_related("member__user")
    keys = keys.order_by("revoked_at", "-created_at")
    writers = {key for key in keys if any(has_scope(key, x) for x in key.scopes if not x.endswith(".read"))}
    rows = ReadToken.objects.filter(member__organisation=ctx.organisation).select_related("member__user")
    tokens, named = (
        name_limits(ctx.organisation, rows.order_by("-created_at")),
        name_limits(ctx.organisation, keys),
    )
    return ctx.render("api_keys", title="API keys", keys=named, writers=writers, tokens=tokens)


class NewApiKeyForm(forms.Form):
    """The form for a new API key.

    `member` is "" for a service account, whose requests do not exclude any member's vote (R14).
    """

    name = forms.CharField(label="Name", max_length=30, help_text="The API client that will use this key.")
    member = forms.ChoiceField(
        label="Owner",
        required=False,
        help_text="A member's key is limited by the member's role. The member's own approval may not count "
        "for requests that the key creates.",
    )
    scopes = forms.ChoiceField(
        label="Permissions",
        choices=(
            ("read", "Read only"),
            ("audit", "Read only, including the audit log"),
            ("wallets", "Read, and use Cobo's wallets and transactions"),
            ("sweeps", "Read, and start sweeps"),
            ("wallets_and_sweeps", "Read, use Cobo's wallets and transactions, and start sweeps"),
            ("payments", "Read, and request or cancel payments and signatures"),
            ("key_changes", "Read, and request or cancel changes of keys, holders and policies"),
            ("all", "Everything that the owner's role allows, except managing members and keys"),
            ("provisioning", "Everything, including managing members and keys"),
        ),
        widget=forms.RadioSelect,
        initial="read",
    )
    public_key = forms.CharField(
        label="Public key",
        required=False,
        max_length=80,
        help_text="Recommended: generate a key pair on the API client and paste the public key (64 or 66 "
        "hex digits). If you leave this empty, the coordinator generates a pair and shows the secret once.",
    )
    valid_ips = forms.CharField(
        label="Allowed IP addresses",
        required=False,
        help_text="IP addresses and ranges, separated by commas. Leave empty to allow any address.",
    )
    expires_at = forms.DateField(
        label="Valid until", required=False, widget=forms.DateInput(attrs={"type": "date"})
    )


def _select_owners(ctx: MemberContext) -> QuerySet[Member]:
    """Select the members who can get a key or a token. That of a disabled member would not work."""
    return ctx.organisation.members.filter(user__is_active=True).select_related("user")


@form_view
def new_key(request: HttpRequest, organisation_id: str) -> HttpResponse:
    """Register the API client's public key, or generate a key pair and show its secret once."""
    ctx = require_member(request, organisation_id)
    members = {str(member.pk): member for member in _select_owners(ctx)}
    form = NewApiKeyForm(ctx.post_data)
    add_limit_fields(form, ctx)
    field: Any = form.fields["member"]
    field.choices = [("", "No member (service account)"), *label_members(members.values()).items()]
    if form.is_valid() and check_recent_login(request, form):
        values = form.cleaned_data
        arguments: dict[str, Any] = {
            "actor": ctx.actor,
            "organisation": ctx.organisation,
            "name": values["name"],
            "scopes": _SCOPES[values["scopes"]],
            "member": members.get(values["member"]),
            "valid_ips": split_commas(values["valid_ips"]),
            "expires_at": values["expires_at"] and end_of_day(values["expires_at"]),
            "vault_ids": values["vault_ids"],
            "vault_labels": values["vault_labels"],
            "uses_organisation_key": True,
        }
        with as_form_errors(form):
            if values["public_key"]:
                key = services.register_api_key(public_key=values["public_key"], **arguments)
                return HttpResponseRedirect(reverse("desk:api_key", args=[key.pk]))
            generated = services.generate_api_key(**arguments)
            advice = "The secret is shown only once. If you have lost it, revoke the key and create another."
            location = reverse("desk:api_key", args=[generated.api_key.pk])
            return show_once(_render_key(ctx, generated.api_key, generated.secret), location, advice)
    return ctx.render_form(
        form,
        title="New API key",
        button="Create API key",
        back=reverse("desk:api_keys", args=[organisation_id]),
        needs_recent=True,
    )


@form_view
def show_key(request: HttpRequest, key_id: str) -> HttpResponse:
    """Show everything that an API client needs, except for the secret."""
    api_key = get_or_404(ApiKey.objects.all(), key_id)
    return _render_key(require_member(request, api_key.organisation_id), api_key)


def _render_key(ctx: MemberContext, key: ApiKey, secret: str = "") -> HttpResponse:
    title = f"API key {key.name}"
    blocked = [scope for scope in key.scopes if not has_scope(key, scope)]
    return ctx.render(
        "api_key",
        title=title,
        key=key,
        secret=secret,
        response_key=format_public_key(find_client_key(key)),
        organisation_key=format_public_key(derive_key(key.organisation)),
        blocked=blocked,
    )


@form_view
def revoke_key(request: HttpRequest, key_id: str) -> HttpResponse:
    api_key = get_or_404(ApiKey.objects.select_related("member"), key_id)
    ctx = require_member(request, api_key.organisation_id)
    owner = api_key.member.name if api_key.member else "a service account"
    return ctx.save_or_render(
        forms.Form(ctx.post_data),
        lambda: services.revoke_api_key(actor=ctx.actor, api_key=api_key),
        title=f"Revoke {api_key.name}",
        about=f"The key of {owner} with the public key {api_key.public_key[:12]}…",
        lead="API clients that use this key lose access immediately. This cannot be undone.",
        button="Revoke key",
        back=reverse("desk:api_keys", args=[api_key.organisation_id]),
    )


class NewTokenForm(forms.Form):
    """The form for a new read-only token."""

    name = forms.CharField(label="Name", max_length=30, help_text="The dashboard that will use this token.")
    days = forms.IntegerField(
        label="Days until it expires", min_value=1, max_value=MAX_DAYS, initial=DEFAULT_DAYS
    )

    def __init__(self, ctx: MemberContext) -> None:
        super().__init__(ctx.post_data)
        self.fields["member"] = owner = forms.ModelChoiceField(
            Member.objects.none(),
            label="Owner",
            initial=ctx.member,
            help_text="The token does not work while this member is disabled.",
        )
        name_choices(owner, _select_owners(ctx))
        add_limit_fields(self, ctx)


@form_view
def new_token(request: HttpRequest, organisation_id: str) -> HttpResponse:
    """Create a read-only token, and show it once."""
    ctx = require_member(request, organisation_id)
    form, back = NewTokenForm(ctx), reverse("desk:api_keys", args=[organisation_id])
    if form.is_valid() and check_recent_login(request, form):
        with as_form_errors(form):
            made = services.create_read_token(actor=ctx.actor, **form.cleaned_data)
            return ctx.render_secret(
                "read_token",
                back,
                "revoke the token and create another",
                title=f"Read-only token {made.token.name}",
                made=made,
            )
    return ctx.render_form(
        form, title="New read-only token", button="Create token", back=back, needs_recent=True
    )


@form_view
def revoke_token(request: HttpRequest, token_id: str) -> HttpResponse:
    token = get_or_404(ReadToken.objects.all(), token_id)
    ctx = require_member(request, token.member.organisation_id)
    return ctx.save_or_render(
        forms.Form(ctx.post_data),
        lambda: services.revoke_read_token(actor=ctx.actor, token=token),
        title=f"Revoke {token.name}",
        lead="Dashboards that use this token lose access immediately. This cannot be undone.",
        button="Revoke token",
        back=reverse("desk:api_keys", args=[ctx.organisation.pk]),
    )
