"""URL patterns of the forms, under /admin/desk/ and in the URL namespace "desk"."""

from django.urls import path

from desk import (
    accounting,
    api_keys,
    asking,
    audit_log,
    bitcoins,
    book,
    home,
    lost,
    nodes,
    people,
    rules,
    shares,
    signing,
    stuck,
    tools,
    transfers,
    vaults,
    webhooks,
)
from vaults.api.converters import IdConverter  # noqa: F401 - registers <id:...>

app_name = "desk"

_IN = "in/<id:organisation_id>/"
_VAULT = "vault/<id:vault_id>/"

urlpatterns = [
    path("", home.home, name="home"),
    path(f"{_IN}vault/", vaults.new_vault, name="new_vault"),
    path(f"{_IN}people/", people.people, name="people"),
    path(f"{_IN}people/invite/", people.invite, name="invite"),
    path("person/<id:member_id>/", people.person, name="person"),
    path(f"{_IN}node/", nodes.new_node, name="new_node"),
    path("node/<id:tss_node_id>/owner/", nodes.owner, name="owner"),
    path("node/<id:tss_node_id>/replace/", lost.replace, name="replace"),
    path(f"{_IN}keys/", api_keys.api_keys, name="api_keys"),
    path(f"{_IN}keys/new/", api_keys.new_key, name="new_key"),
    path("key/<id:key_id>/revoke/", api_keys.revoke_key, name="revoke_key"),
    path(f"{_IN}webhooks/", webhooks.webhooks, name="webhooks"),
    path(f"{_IN}webhooks/new/", webhooks.new_webhook, name="new_webhook"),
    path("webhook/<id:endpoint_id>/", webhooks.webhook, name="webhook"),
    path(f"{_IN}log/", audit_log.log, name="log"),
    path(f"{_IN}log/export/", audit_log.export, name="log_export"),
    path(f"{_IN}payments/", accounting.payments, name="payments"),
    path(f"{_VAULT}pay/", signing.pay, name="pay"),
    path(f"{_VAULT}bitcoins/", bitcoins.bitcoins, name="bitcoins"),
    path(f"{_VAULT}text/", signing.message, name="message"),
    path(f"{_VAULT}rename/", vaults.rename, name="rename"),
    path(f"{_VAULT}key/", vaults.first_key, name="first_key"),
    path(f"{_VAULT}import/", transfers.bring, name="import"),
    path(f"{_VAULT}export/", transfers.export, name="export"),
    path(f"{_VAULT}group/", vaults.new_group, name="new_group"),
    path(f"{_VAULT}group/<id:group_id>/holders/", shares.reshare, name="reshare"),
    path(f"{_VAULT}group/<id:group_id>/erase/", shares.erase, name="erase"),
    path(f"{_VAULT}refresh/", shares.refresh, name="refresh"),
    path(f"{_VAULT}schedule/", shares.schedule, name="schedule"),
    path(f"{_VAULT}recover/", lost.recover, name="recover"),
    path(f"{_VAULT}main/", shares.promote, name="promote"),
    path(f"{_VAULT}book/", book.book, name="book"),
    path(f"{_VAULT}tools/", tools.tools, name="tools"),
    path(f"{_VAULT}tools/new/", tools.new_tool, name="new_tool"),
    path("tool/<id:tool_id>/revoke/", tools.revoke_tool, name="revoke_tool"),
    path(f"{_VAULT}rules/", rules.policy, name="rules"),
    path("request/<id:request_id>/cancel/", asking.cancel, name="cancel"),
    path("request/<id:request_id>/retry/", asking.retry, name="retry"),
    path("request/<id:request_id>/again/", asking.again, name="again"),
    path("request/<id:request_id>/replace/", stuck.replace, name="stuck"),
]
