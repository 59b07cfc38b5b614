"""The Django admin lists every model and is read-only."""

import re
from typing import Any

import pytest
from django.apps import apps
from django.contrib import admin
from django.contrib.auth.models import User
from django.db import connection
from django.test import Client as Browser
from django.test import RequestFactory
from django.test.utils import CaptureQueriesContext
from django.urls import reverse

from foundation.audit.sequencer import current_rows
from tests.config.sample_rows import create_row, drop_check_constraints
from tests.vaults.api.endpoints import ids_of
from tests.vaults.conftest import ACTOR, Tenant
from vaults import services
from vaults.models import ApiKey, EnrolmentCode, Member, Organisation, SignedRequest

# The models that have no table in the admin.
EXEMPT = (
    "accounts.LoginTries",  # It has the usernames of failed logins, where people may type their password.
    "accounts.PendingChallenge",  # A row is only a one-time challenge for a passkey.
    "relay.Room",  # The id of a room grants access to it, and a room belongs to no organisation.
    "relay.Party",  # It has the id of its room.
    "relay.Message",  # It has the id of its room.
    "sessions.Session",  # Its key is a user's session cookie.
    "admin.LogEntry",  # The admin edits no rows. The audit log records all changes.
    "auth.Group",  # Quorate uses the roles of members instead.
    "auth.Permission",  # Quorate uses the roles of members instead.
    "contenttypes.ContentType",  # It is only Django's list of models.
)
OURS = [model for model in apps.get_models() if model._meta.label not in EXEMPT]
# A column with such a name is a secret in every model, also in a future one.
SECRET_COLUMN = re.compile(
    r".*\.(password|secret|sealed\w*|\w+_token|(code|secret|token)_hash|sid|room_id|signed_call|callback_url)"
    r"|waas\.Ceremony\.(token|message|order)|waas\.StoredShare\.content|cobo\.Callback\.url"
)


def browser(organisation: Any, username: str) -> tuple[Browser, User]:
    made = services.create_admin(actor=ACTOR, organisation=organisation, username=username, name=username)
    client = Browser()
    assert client.login(username=username, password=made.password)
    return client, User.objects.get(username=username)


def admin_url_name(model: Any) -> str:
    return f"admin:{model._meta.app_label}_{model._meta.model_name}"


def filtered_fields(table):
    entries = (entry[0] if isinstance(entry, tuple) else entry for entry in table.list_filter)
    return [getattr(entry, "parameter_name", entry) for entry in entries]


def test_every_model_is_registered() -> None:
    assert [model for model in OURS if not admin.site.is_registered(model)] == []
    assert [label for label in EXEMPT if admin.site.is_registered(apps.get_model(label))] == []


def test_every_table_separates_organisations_and_hides_its_secrets(db, rf: RequestFactory) -> None:
    drop_check_constraints()
    mine, theirs = {}, {}
    for model in OURS:
        create_row(model, mine)
        create_row(model, theirs)
    client, _ = browser(mine[Organisation], "root")
    request = rf.get("/")
    _, request.user = browser(mine[Organisation], "second")
    for model in OURS:
        table, row = admin.site.get_model_admin(model), mine[model]
        visible = table.get_queryset(request).filter(pk__in=[row.pk, theirs[model].pk])
        assert list(visible) == ([row] if table.organisation_path else []), model
        secrets = {each.name for each in model._meta.fields if SECRET_COLUMN.fullmatch(str(each))}
        assert secrets.isdisjoint((*table.get_fields(request, row), *table.list_display)), model
        # The tables of these models parse signed documents, so test_pages.py shows them with real rows.
        if model._meta.label not in ("tss.TssRequest", "audit.AuditRow", "audit.PendingEvent"):
            page = client.get(reverse(f"{admin_url_name(model)}_change", args=[row.pk]))
            assert page.status_code == 200, model
            assert not [name for name in secrets if str(getattr(row, name)) in page.text], model


def test_the_admin_refuses_to_add_change_or_delete_any_row(tenant: Tenant) -> None:
    """That the pages are shown: test_pages.py."""
    ids_of(tenant)
    client, _ = browser(tenant.organisation, "root")
    tried = 0
    for model in OURS:
        assert client.get(reverse(f"{admin_url_name(model)}_add")).status_code == 403, model
        row = model._default_manager.first()  # type: ignore[attr-defined]
        if row is None:
            continue
        page = reverse(f"{admin_url_name(model)}_change", args=[row.pk])
        assert client.post(page, {"name": "changed"}).status_code == 403, model
        assert client.post(reverse(f"{admin_url_name(model)}_delete", args=[row.pk])).status_code == 403
        tried += 1
    assert tried >= 12


def test_no_secrets_are_shown(tenant: Tenant) -> None:
    tenant.vault()
    client, _ = browser(tenant.organisation, "root")
    code = EnrolmentCode.objects.all()[0]
    page = client.get(reverse("admin:vaults_enrolmentcode_change", args=[code.pk])).content.decode()
    assert code.name in page
    assert code.code_hash not in page
    stored = SignedRequest.objects.all()[0]
    page = client.get(reverse("admin:vaults_signedrequest_change", args=[stored.pk])).content.decode()
    assert stored.once_key in page
    assert "vault_id" not in page
    user = User.objects.get(username="root")
    page = client.get(reverse("admin:auth_user_change", args=[user.pk])).content.decode()
    assert "last login" in page.lower()
    assert user.password[:10] not in page


def test_an_organisations_admin_sees_its_own_rows_only(tenant: Tenant, other_tenant: Tenant) -> None:
    mine, theirs = ids_of(tenant), ids_of(other_tenant)
    browser(other_tenant.organisation, "site")
    client, user = browser(tenant.organisation, "second")
    assert not user.is_superuser
    for model in OURS:
        listing = client.get(reverse(f"{admin_url_name(model)}_changelist"))
        assert listing.status_code in (200, 403)
        text = listing.content.decode()
        assert str(other_tenant.organisation.id) not in text, model
        for value in (*theirs.values(), other_tenant.client.public_key):
            assert value not in text, model
    vaults = client.get(reverse("admin:vaults_vault_changelist")).content.decode()
    assert mine["vault_id"] in vaults
    page = client.get(reverse("admin:vaults_vault_change", args=[theirs["vault_id"]]))
    assert page.status_code == 302  # Django's way to say that there is no such row
    assert client.get(reverse("admin:vaults_signedrequest_changelist")).status_code == 403


def member(tenant: Tenant, username: str, role: str) -> tuple[Browser, Member]:
    """Create a member as `access add-member` does."""
    user = services.create_user(actor=ACTOR, username=username, password="a long password")
    made = services.add_member(
        actor=ACTOR, organisation=tenant.organisation, user=user, role=role, name=username.title()
    )
    return logged_in(username), made


def logged_in(username: str) -> Browser:
    client = Browser()
    assert client.login(username=username, password="a long password")
    return client


@pytest.mark.core
def test_only_a_current_administrator_sees_the_tables_of_an_organisation(
    tenant: Tenant, other_tenant: Tenant
) -> None:
    client, ann = member(tenant, "ann", "admin")
    services.add_member(
        actor=ACTOR, organisation=other_tenant.organisation, user=ann.user, role="auditor", name="Ann"
    )
    keys = client.get(reverse("admin:vaults_apikey_changelist")).content.decode()
    assert tenant.api_key.public_key in keys
    assert other_tenant.api_key.public_key not in keys, "an auditor there"
    assert client.get(reverse("admin:auth_user_changelist")).status_code == 403
    services.change_role(actor=ACTOR, member=ann, role="auditor")
    client = logged_in("ann")
    assert client.get(reverse("admin:vaults_apikey_changelist")).status_code == 403
    for role in ("operator", "approver", "auditor"):
        client, _ = member(tenant, role, role)
        assert client.get(reverse("admin:vaults_vault_changelist")).status_code == 403


def test_a_former_coordinator_administrator_sees_only_their_own_organisation(
    tenant: Tenant, other_tenant: Tenant
) -> None:
    _, user = browser(tenant.organisation, "root")
    services.set_site_administrator(actor=ACTOR, user=user, enabled=False)
    client = Browser()
    client.force_login(User.objects.get(username="root"))
    assert client.get(reverse("admin:auth_user_changelist")).status_code == 403
    keys = client.get(reverse("admin:vaults_apikey_changelist")).content.decode()
    assert tenant.api_key.public_key in keys
    assert other_tenant.api_key.public_key not in keys


@pytest.mark.core
def test_query_lookups_are_refused_except_on_the_listed_filter_fields(
    tenant: Tenant, rf: RequestFactory
) -> None:
    """A pattern that fits or does not gives a secret away letter by letter; also through another table."""
    asked = 0
    for model, table in admin.site._registry.items():
        for column in model._meta.get_fields():
            inner = column.related_model._meta.get_fields() if column.related_model else ()
            for name in (column.name, *(f"{column.name}__{each.name}" for each in inner)):
                for lookup in ("", "__regex", "__startswith", "__gt", "__in"):
                    allowed = table.lookup_allowed(f"{name}{lookup}", "a", rf.get("/"))
                    assert allowed == (lookup == "" and name in filtered_fields(table)), (model, name)
                    asked += 1
    assert asked > 10_000
    client, _ = browser(tenant.organisation, "root")
    for table_name, lookup in (("waas_ceremony", "token__regex"), ("auth_user", "password__startswith")):
        table_page = reverse(f"admin:{table_name}_changelist")
        assert client.get(table_page, {lookup: "a"}).status_code == 400
    states = reverse("admin:waas_ceremony_changelist")
    assert client.get(states, {"state__exact": "open"}).status_code == 200


@pytest.mark.core
def test_a_filter_offers_recent_values_without_a_distinct_query(tenant: Tenant) -> None:
    """To find every value there is, each page would read the whole table."""
    client, _ = browser(tenant.organisation, "root")
    with CaptureQueriesContext(connection) as captured:
        page = client.get(reverse("admin:audit_auditrow_changelist")).content.decode()
    acts = set(current_rows().values_list("act", flat=True))
    assert acts
    assert all(f"?act={act}" in page for act in acts)
    assert not [each["sql"] for each in captured if "DISTINCT" in each["sql"]]


def test_no_table_filters_searches_or_sorts_by_a_hidden_column() -> None:
    """The other ways to ask for rows by a column."""
    for model, table in admin.site._registry.items():
        asked = [*filtered_fields(table), *table.search_fields, *(table.ordering or ()), *table.list_display]
        for path in map(str, asked):
            at: Any = model
            for name in path.lstrip("-").split("__"):
                if name in {column.name for column in at._meta.get_fields()}:
                    shown = admin.site._registry.get(at)
                    assert name not in ((shown and shown.exclude) or ()), f"{model}: {path}"
                    at = at._meta.get_field(name).related_model or at


def test_a_bidi_override_character_is_shown_as_its_code_point(tenant: Tenant) -> None:
    client, user = browser(tenant.organisation, "root")
    Member.objects.filter(user=user).update(name="Ann \u202egro.live")
    for page in ("changelist", "change"):
        arguments = [Member.objects.get(user=user).pk] if page == "change" else []
        shown = client.get(reverse(f"admin:vaults_member_{page}", args=arguments)).content.decode()
        assert "Ann [U+202E]gro.live" in shown
        assert "\u202e" not in shown


def test_users_of_no_organisation_see_nothing(tenant: Tenant) -> None:
    services.create_user(actor=ACTOR, username="ann", password="a long password")
    client = Browser()
    assert client.login(username="ann", password="a long password")
    assert client.get(reverse("admin:vaults_vault_changelist")).status_code == 302
    assert client.get(reverse("admin:index")).status_code == 302


def test_the_revoke_action_is_audited_and_revokes_only_keys_that_the_user_administers(
    tenant: Tenant, other_tenant: Tenant
) -> None:
    client, user = browser(tenant.organisation, "root")
    selected = {"action": "revoke", "_selected_action": [str(tenant.api_key.pk)]}
    client.post(reverse("admin:vaults_apikey_changelist"), selected)
    assert ApiKey.objects.get(pk=tenant.api_key.pk).revoked_at is not None
    assert tenant.client.get("/developers/api_key_info").status == 401
    history = client.get(reverse("admin:audit_auditrow_changelist")).content.decode()
    assert f"user:{user.pk}" in history
    second, _ = browser(tenant.organisation, "second")
    mine, theirs = (
        services.generate_api_key(actor=ACTOR, organisation=each.organisation, name="b", scopes=()).api_key
        for each in (tenant, other_tenant)
    )
    selected["_selected_action"] = [str(mine.pk), str(theirs.pk)]
    second.post(reverse("admin:vaults_apikey_changelist"), selected)
    assert ApiKey.objects.get(pk=mine.pk).revoked_at is not None
    assert ApiKey.objects.get(pk=theirs.pk).revoked_at is None


@pytest.mark.parametrize("path", ["/admin/", "/admin/vaults/vault/"])
def test_admin_pages_redirect_anonymous_users(transactional_db: None, path: str) -> None:
    assert Browser().get(path).status_code == 302
