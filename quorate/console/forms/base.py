"""Shared helpers of the form views: permission checks, rendering, and service errors shown as field errors.

A GET shows a form and a POST performs the action. All views use the session, CSRF protection and the Content
Security Policy. A submission is carried out once (`submit_once`), does what its page has shown (`review`),
and saves only its own changes (`edit_form`).
"""

import re
from collections.abc import Callable, Mapping
from contextlib import AbstractContextManager
from dataclasses import dataclass
from functools import wraps
from typing import Any
from urllib.parse import urlencode
from uuid import UUID

from django import forms
from django.contrib import admin, messages
from django.core.exceptions import PermissionDenied
from django.db.models import Model, QuerySet
from django.http import Http404, HttpRequest, HttpResponse, HttpResponseRedirect
from django.template.response import TemplateResponse
from django.utils.datastructures import MultiValueDict
from django.views.decorators.http import require_http_methods

from quorate.accounts import sessions
from quorate.accounts.views.submit_once import CSRF_FIELD, show_once
from quorate.console.account_urls import LOGIN
from quorate.console.permissions import Viewer, get_viewer
from tss.builders import RequestParams
from tss.models import TssRequest
from tss.reports.labels import as_sentence, humanize_sentence
from tss.services import create_request
from vaults import limits
from vaults.actors import Actor
from vaults.errors import ErrorCode, ServiceError
from vaults.models import Member, Organisation, Role, Vault
from vaults.scopes import READ_SCOPES, role_allows
from vaults.selectors import find_by_uuid

View = Callable[..., HttpResponse]
_TYPED_SESSION_ENTRY = "typed"
# A service's message that starts like this needs the field as its subject.
_PREDICATE = re.compile(r"(?:must|is|are|has|have|does|may|can|cannot|lists|makes|contains|needs|would)\b")


@dataclass(frozen=True)
class MemberContext:
    """The context of a form view: the HTTP request, and the user's membership in one organisation."""

    request: HttpRequest
    viewer: Viewer
    member: Member

    @property
    def organisation(self) -> Organisation:
        return self.member.organisation

    @property
    def actor(self) -> Actor:
        return Actor.of_member(self.member)

    @property
    def vaults(self) -> QuerySet[Vault]:
        """Select the organisation's vaults that the member sees."""
        return self.organisation.vaults.filter(limits.in_vaults(limits.find_visible(self.member), "pk"))

    def has_scope(self, scope: str) -> bool:
        """Return whether the member's role allows the API scope."""
        return role_allows(self.member.role, scope)

    @property
    def post_data(self) -> Mapping[str, Any] | None:
        """Return the data to bind a form to: the POST data, or None for a GET."""
        return self.request.POST if self.request.method == "POST" else None

    @property
    def base_url(self) -> str:
        """Return the coordinator's URL as the browser sees it, without a trailing slash."""
        return self.request.build_absolute_uri("/").rstrip("/")

    @property
    def login_url_unless_recent(self) -> str:
        """Return the URL of a login that leads back to this page, or "" if the user logged in recently."""
        is_recent = sessions.is_recent_login(self.request)
        return "" if is_recent else f"{LOGIN}?{urlencode({'next': self.request.get_full_path()})}"

    def create_request(self, vault: Vault, type: str, **params: Any) -> TssRequest:
        """Create a request in the member's name. `params` are further fields of `RequestParams`."""
        return create_request(RequestParams(actor=self.actor, vault=vault, type=type, **params))

    def request_creator(
        self, vault: Vault, type: str, **fixed: Any
    ) -> Callable[[dict[str, Any]], TssRequest]:
        """Return the `create` of `preview_or_submit` for a form whose fields are those of `RequestParams`."""
        return lambda values: self.create_request(vault, type, **fixed, **values)

    def render(self, template: str, *, status: int = 200, **context: Any) -> HttpResponse:
        """Render one of the forms' templates with the admin site's context."""
        site_context = admin.site.each_context(self.request)
        return TemplateResponse(
            self.request,
            f"console/forms/{template}.html",
            {**site_context, "ctx": self, **context},
            status=status,
        )

    def render_secret(self, template: str, location: str, if_lost: str, **context: Any) -> HttpResponse:
        """Render the only page that shows a new secret. Reloading it leads to `location`."""
        advice = f"What it showed cannot be shown again. If you have lost that, {if_lost}."
        return show_once(self.render(template, **context), location, advice)

    def render_form(self, form: forms.Form, template: str = "form", **context: Any) -> HttpResponse:
        """Render the generic page for one form.

        In `context`, `title` and `lead` introduce the form and `button` labels its submit button.
        `needs_recent` marks a form that requires a recent login.
        """
        login = self.login_url_unless_recent
        recent = not (context.get("needs_recent") and login)
        if context.get("needs_recent"):
            self._keep_across_login(form, recent)
        status = 400 if form.errors else 200
        return self.render(template, form=form, status=status, recent=recent, login_url=login, **context)

    def save_or_render(
        self, form: forms.Form, save: Callable[[], object], *, done: str = "", then: str = "", **context: Any
    ) -> HttpResponse:
        """Call `save` if the form is valid, and redirect to `then`, or else to the page `back` of `context`.

        `done` is the message of success. A GET, an invalid form and a ServiceError lead to `render_form`.
        """
        if form.is_valid():
            with as_form_errors(form):
                save()
                if done:
                    messages.success(self.request, done)
                return HttpResponseRedirect(then or context["back"])
        return self.render_form(form, **context)

    def _keep_across_login(self, form: forms.Form, is_recent: bool) -> None:
        """Store what was typed if the user must log in again, and fill it in when they come back."""
        session, path = self.request.session, self.request.get_full_path()
        if form.is_bound and not is_recent:
            typed = {name: values for name, values in self.request.POST.lists() if name != CSRF_FIELD}
            session[_TYPED_SESSION_ENTRY] = {path: typed}
        elif is_recent and path in session.get(_TYPED_SESSION_ENTRY, ()):
            data = MultiValueDict[str, str](session.pop(_TYPED_SESSION_ENTRY)[path])
            form.initial = {
                name: field.widget.value_from_datadict(data, MultiValueDict(), name)
                for name, field in form.fields.items()
            }


def require_member(
    request: HttpRequest,
    organisation_id: Any,
    scope: str = "",
    *,
    vault_id: UUID | None = None,
    filters_vaults: bool = False,
) -> MemberContext:
    """Check that the user is a member of the organisation with the given permission, and return the context.

    `scope` is the scope of the equivalent API endpoint, or "" to allow only administrators. Raises Http404 if
    the user cannot see the organisation, or PermissionDenied if their role is insufficient.

    A member who is limited to vaults is refused, unless the page names its `vault_id`, or says with
    `filters_vaults` that it applies the limit itself.
    """
    viewer = get_viewer(request)
    members = Member.objects.select_related("organisation", "user")
    member = members.filter(organisation=organisation_id, user=request.user.pk).first()
    if viewer is None or (member is None and not viewer.is_superuser):
        raise Http404("organisation")
    if member and vault_id and not limits.sees(member, vault_id):
        raise Http404("item")
    if member is None or not (role_allows(member.role, scope) if scope else member.role == Role.ADMIN):
        raise PermissionDenied
    is_read = vault_id is not None and scope in READ_SCOPES
    if not (filters_vaults or is_read or limits.includes(limits.find_managed(member), vault_id)):
        raise PermissionDenied
    return MemberContext(request, viewer, member)


def get_or_404[M: Model](rows: QuerySet[M], text: str, what: str = "item") -> M:
    """Return the row whose primary key is the UUID in `text`. Raises Http404."""
    row = find_by_uuid(rows, text)
    if row is None:
        raise Http404(what)
    return row


def form_view(view: View) -> View:
    """Decorate a form view: require a login, allow only GET and POST, and disable caching.

    A service's "not found" error becomes a 404 response.
    """

    @wraps(view)
    @require_http_methods(["GET", "POST"])
    def show(request: HttpRequest, **ids: str) -> HttpResponse:
        try:
            return view(request, **ids)
        except ServiceError as error:
            if error.code == ErrorCode.NOT_FOUND:
                raise Http404 from None
            raise

    return admin.site.admin_view(show)


class as_form_errors(AbstractContextManager[object]):
    """A block that a ServiceError ends. The error is added to the form, and the view continues.

    This is a class, because mypy assumes that a generator-based context manager suppresses nothing.
    """

    def __init__(self, form: forms.Form) -> None:
        self._form = form

    def __exit__(self, kind: object, error: BaseException | None, trace: object) -> bool:
        if isinstance(error, ServiceError):
            add_service_error(self._form, error)
        return isinstance(error, ServiceError)


def add_service_error(form: forms.Form, error: ServiceError) -> None:
    """Add a service's error to the form, on the field that caused it if the form has that field."""
    names = (error.field, error.field.split("[")[0], error.field.rpartition(".")[2])
    field = next((name for name in names if name in form.fields), None)
    label = str(form[field].label) if field else ""
    form.add_error(field, as_sentence(humanize_sentence(_without_internal_name(error, label))))


def _without_internal_name(error: ServiceError, label: str) -> str:
    """Return the error's message without the API's name of the field. `label` is the form's name, if any."""
    message = error.message.removeprefix("software_too_old: ")
    clause = message.removeprefix(f"{error.field}:").removeprefix(f"{error.field} ").lstrip()
    if not error.field or clause == message or not _PREDICATE.match(clause):
        return clause
    name = label or re.sub(r"\[\d+\]", "", error.field).rpartition(".")[2].replace("_", " ")
    return f"“{name}” {clause}"


def check_recent_login(request: HttpRequest, form: forms.Form) -> bool:
    """Return whether the user logged in recently, and add an error to the form if not.

    Actions that grant access, such as creating a key, require a recent login.
    """
    if sessions.is_recent_login(request):
        return True
    form.add_error(None, "This action requires a login within the last 10 minutes. Log in again.")
    return False
