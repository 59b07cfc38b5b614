"""The console's URLs. Their paths, and the namespace of the forms, are public."""

from collections.abc import Callable
from typing import Any

from django.urls import path

from quorate.console import views
from quorate.console.address_book import contract_form, draft_page, entry_forms, table_pages
from quorate.console.audit import audit_log
from quorate.console.deposits import address_forms, deposit_page, rescan_forms, settlement_forms, sweep_form
from quorate.console.exports import export_form, payments_csv, verification_files
from quorate.console.onboarding import setup_page, vault_setup_form
from quorate.console.organisation import (
    api_keys,
    invitations,
    members,
    nodes,
    organisation_page,
    time_zone,
    webhooks,
)
from quorate.console.overview import treasury
from quorate.console.payments import (
    bitcoin_form,
    coin_pages,
    fee_bump_forms,
    nonce_queues,
    pay_form,
    payout_form,
    restore_pages,
    rpc_keys,
    settlement_form,
    transfer_pages,
)
from quorate.console.requests import request_actions, sign_forms
from quorate.console.statements import rates_form
from quorate.console.vaults import (
    archive_forms,
    history_forms,
    key_import_export,
    lost_vault_form,
    policy_form,
    replace_node,
    share_change_forms,
    undelete_form,
    unfreeze_form,
    vault_forms,
    vault_pages,
)
from vaults.api.converters import IdConverter  # noqa: F401 - registers <id:...>

# The admin site serves these read-only pages below /admin/. Each has a route, a view and a name.
PAGES: list[tuple[str, Callable[..., Any], str]] = [
    ("live/", treasury.overview_live, "index_live"),
    ("inbox/", views.inbox, "inbox"),
    ("setup/", setup_page.setup, "setup"),
    ("setup/live/", setup_page.setup_live, "setup_live"),
    ("requests/", views.request_list, "requests"),
    ("request/<id:request_id>/", views.request_page, "request"),
    ("request/<id:request_id>/live/", views.request_live, "request_live"),
    ("request/<id:request_id>/address-book/", views.book_changes, "request_book"),
    ("request/<id:request_id>/ceremony/", views.ceremony, "ceremony"),
    ("request/<id:request_id>/ceremony/live/", views.ceremony_live, "ceremony_live"),
    ("request/<id:request_id>/intent.json", verification_files.intent, "request_intent"),
    ("request/<id:request_id>/audit.json", verification_files.audit, "request_audit"),
    (
        "request/<id:request_id>/signed-<int:number>.<str:form>",
        verification_files.signed_payment,
        "request_signed",
    ),
    ("vault/", vault_pages.vault_list, "vaults"),
    ("vault/<id:vault_id>/", vault_pages.overview, "vault"),
    ("vault/<id:vault_id>/receive/", vault_pages.receive, "vault_receive"),
    ("vault/<id:vault_id>/holders/", vault_pages.holders, "vault_holders"),
    ("vault/<id:vault_id>/policy/", vault_pages.policy, "vault_policy"),
    ("vault/<id:vault_id>/recovery/", vault_pages.recovery, "vault_recovery"),
    ("vault/<id:vault_id>/group/<id:group_id>/", vault_pages.group, "group"),
    ("vault/<id:vault_id>/addresses.json", verification_files.address_list, "vault_addresses"),
    ("vault/<id:vault_id>/transfers/", vault_pages.transactions, "transfers"),
    ("vault/<id:vault_id>/statement/", vault_pages.statement, "vault_statement"),
    ("vault/<id:vault_id>/statement.csv", vault_pages.statement_csv, "vault_statement_csv"),
    ("vault/<id:vault_id>/balances/", vault_pages.overview_live, "balances"),
    ("deposit/<id:deposit_id>/", deposit_page.deposit_page, "deposit"),
    ("transfer/<id:transfer_id>/", transfer_pages.transfer_page, "transfer"),
    ("transfer/<id:transfer_id>/live/", transfer_pages.transfer_live, "transfer_live"),
    ("nodes/", views.nodes, "nodes"),
    ("states/", views.states, "states"),
]

# The forms are below /admin/desk/.
app_name = "desk"

_ORGANISATION = "in/<id:organisation_id>/"
_VAULT = "vault/<id:vault_id>/"

urlpatterns = [
    path("", organisation_page.home, name="home"),
    path(f"{_ORGANISATION}vault/", vault_forms.new_vault, name="new_vault"),
    path(f"{_ORGANISATION}set-up/", vault_setup_form.set_up_vault, name="set_up_vault"),
    path(f"{_VAULT}invited/", vault_setup_form.change_invited_holders, name="invited_holders"),
    path(f"{_VAULT}invited/cancel/", vault_setup_form.cancel_setup, name="cancel_setup"),
    path(f"{_ORGANISATION}time-zone/", time_zone.edit_time_zone, name="time_zone"),
    path(f"{_ORGANISATION}people/", members.member_list, name="people"),
    path(f"{_ORGANISATION}people/invite/", invitations.invite, name="invite"),
    path("person/<id:member_id>/", members.edit_member, name="person"),
    path("person/<id:member_id>/invitation/", invitations.manage_invitation, name="invitation"),
    path(f"{_ORGANISATION}own-node/", invitations.add_own_node, name="own_node"),
    path(f"{_ORGANISATION}node/", nodes.new_node, name="new_node"),
    path("node/<id:tss_node_id>/owner/", nodes.assign_owner, name="owner"),
    path("node/<id:tss_node_id>/retire/", nodes.retire, name="retire_node"),
    path("node/<id:tss_node_id>/replace/", replace_node.replace, name="replace"),
    path(f"{_ORGANISATION}keys/", api_keys.api_keys, name="api_keys"),
    path(f"{_ORGANISATION}keys/new/", api_keys.new_key, name="new_key"),
    path("key/<id:key_id>/", api_keys.show_key, name="api_key"),
    path("key/<id:key_id>/revoke/", api_keys.revoke_key, name="revoke_key"),
    path(f"{_ORGANISATION}tokens/new/", api_keys.new_token, name="new_token"),
    path("token/<id:token_id>/revoke/", api_keys.revoke_token, name="revoke_token"),
    path(f"{_ORGANISATION}webhooks/", webhooks.webhooks, name="webhooks"),
    path(f"{_ORGANISATION}webhooks/new/", webhooks.new_webhook, name="new_webhook"),
    path("webhook/<id:endpoint_id>/", webhooks.webhook, name="webhook"),
    path("webhook/<id:endpoint_id>/edit/", webhooks.edit_webhook, name="edit_webhook"),
    path("webhook/<id:endpoint_id>/event/<id:event_id>/", webhooks.webhook_event, name="webhook_event"),
    path(f"{_ORGANISATION}log/", audit_log.log, name="log"),
    path(f"{_ORGANISATION}log/export/", audit_log.export, name="log_export"),
    path(f"{_ORGANISATION}payments/", payments_csv.export_payments, name="payments"),
    path(f"{_ORGANISATION}payments/export/", export_form.choose_export, name="payments_form"),
    path(f"{_ORGANISATION}rates/", rates_form.upload_rates, name="rates"),
    path(f"{_ORGANISATION}rates/delete/", rates_form.delete_rates, name="delete_rates"),
    path(f"{_ORGANISATION}lost-vaults/", lost_vault_form.accept_lost_vault, name="lost_vaults"),
    path(f"{_VAULT}pay/", pay_form.pay, name="pay"),
    path(f"{_VAULT}payout/", payout_form.pay_batch, name="payout"),
    path(f"{_VAULT}restore/", restore_pages.restore_page, name="restore"),
    path(f"{_VAULT}sweep/", sweep_form.sweep, name="sweep"),
    path(f"{_VAULT}sweep/<str:sweep_id>/", sweep_form.sweep_progress, name="sweep_progress"),
    path(f"{_VAULT}addresses/new/", address_forms.allocate, name="new_address"),
    path(f"{_VAULT}addresses/watch/", address_forms.watch, name="watch_address"),
    path(f"{_VAULT}addresses/first-free/", address_forms.state_first_free, name="first_free_index"),
    path(f"{_VAULT}rescan/", rescan_forms.rescan, name="rescan"),
    path(f"{_VAULT}rescan/cancel/", rescan_forms.cancel_rescan, name="cancel_rescan"),
    path(f"{_VAULT}balance/<int:balance_id>/adjust/", settlement_forms.adjust, name="adjust_balance"),
    path(f"{_VAULT}bitcoins/", bitcoin_form.pay_bitcoin, name="bitcoins"),
    path(f"{_VAULT}coins/", coin_pages.list_coins, name="coins"),
    path(f"{_VAULT}coins/freeze/", coin_pages.freeze, name="freeze_coin"),
    path(f"{_VAULT}coins/unfreeze/", coin_pages.unfreeze, name="unfreeze_coin"),
    path(f"{_VAULT}coins/send/", coin_pages.send_all, name="send_all_coins"),
    path(f"{_VAULT}coins/consolidate/", coin_pages.consolidate, name="consolidate_coins"),
    path(f"{_VAULT}text/", sign_forms.sign_message, name="message"),
    path(f"{_VAULT}unfreeze/", unfreeze_form.unfreeze, name="unfreeze"),
    path(f"{_VAULT}history/prove/", history_forms.prove_history, name="prove_history"),
    path(f"{_VAULT}history/settle/", history_forms.settle_conflict, name="settle_conflict"),
    path(f"{_VAULT}rename/", vault_forms.rename, name="rename"),
    path(f"{_VAULT}archive/", archive_forms.archive, name="archive"),
    path(f"{_VAULT}unarchive/", archive_forms.unarchive, name="unarchive"),
    path(f"{_VAULT}key/", vault_forms.first_key, name="first_key"),
    path(f"{_VAULT}import/", key_import_export.import_key, name="import"),
    path(f"{_VAULT}export/", key_import_export.export_key, name="export"),
    path(f"{_VAULT}group/", vault_forms.new_group, name="new_group"),
    path(f"{_VAULT}group/<id:group_id>/holders/", share_change_forms.reshare, name="reshare"),
    path(f"{_VAULT}group/<id:group_id>/erase/", share_change_forms.erase, name="erase"),
    path(f"{_VAULT}group/<id:group_id>/delete/", vault_forms.delete_group, name="delete_group"),
    path(f"{_VAULT}group/<id:group_id>/undelete/", undelete_form.undelete_group, name="undelete_group"),
    path(f"{_VAULT}refresh/", share_change_forms.refresh, name="refresh"),
    path(f"{_VAULT}schedule/", share_change_forms.schedule, name="schedule"),
    path(f"{_VAULT}recover/", replace_node.recover, name="recover"),
    path(f"{_VAULT}main/", share_change_forms.promote, name="promote"),
    path(f"{_VAULT}book/", table_pages.show_table, name="book"),
    path(f"{_VAULT}book/entry/", entry_forms.edit_entry, name="book_entry"),
    path(f"{_VAULT}book/contract/", contract_form.edit_contract, name="book_contract"),
    path(f"{_VAULT}book/descriptor/", contract_form.preview_descriptor, name="book_descriptor"),
    path(f"{_VAULT}book/presets/", entry_forms.add_presets, name="book_presets"),
    path(f"{_VAULT}book/import/", entry_forms.import_table, name="book_import"),
    path(f"{_VAULT}book/export/", table_pages.export_table, name="book_export"),
    path(f"{_VAULT}book/draft/", draft_page.review_draft, name="book_draft"),
    path(f"{_VAULT}tools/", rpc_keys.rpc_key_list, name="tools"),
    path(f"{_VAULT}tools/new/", rpc_keys.new_rpc_key, name="new_tool"),
    path("tool/<id:tool_id>/revoke/", rpc_keys.revoke_rpc_key, name="revoke_tool"),
    path(f"{_VAULT}rules/", policy_form.edit_policy, name="rules"),
    path("request/<id:request_id>/cancel/", request_actions.cancel, name="cancel"),
    path("request/<id:request_id>/retry/", request_actions.retry, name="retry"),
    path("request/<id:request_id>/again/", request_actions.resubmit, name="again"),
    path("request/<id:request_id>/replace/", fee_bump_forms.replace, name="stuck"),
    path("transfer/<id:transfer_id>/replace/", fee_bump_forms.replace_transfer, name="replace_transfer"),
    path("transfer/<id:transfer_id>/fill-gap/", nonce_queues.fill_gap, name="fill_gap"),
    path("transfer/<id:transfer_id>/held/", restore_pages.decide_held, name="held_transfer"),
    path("transfer/<id:transfer_id>/settle/", settlement_form.settle, name="settle_transfer"),
    path("deposit/<id:deposit_id>/settle/", settlement_forms.settle, name="settle_deposit"),
]
