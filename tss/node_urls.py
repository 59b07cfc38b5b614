"""URL patterns of the node API, which only signer nodes use."""

from django.urls import path

from tss.nodes import (
    attachments,
    entries,
    handlers,
    history,
    http_views,
    introductions,
    not_frozen,
    pairing,
    policies,
    setup_reports,
    stream,
)

urlpatterns = [
    path("node/v1/anchor", http_views.make_threaded_view(handlers.handle_anchor)),
    path("node/v1/attachment", http_views.make_threaded_view(attachments.handle_attachment)),
    path("node/v1/enrol", http_views.make_threaded_view(handlers.handle_enrol)),
    path("node/v1/entries", http_views.make_threaded_view(entries.handle_entries)),
    path("node/v1/freeze", http_views.make_threaded_view(handlers.handle_freeze)),
    path("node/v1/history", http_views.make_threaded_view(history.handle_history)),
    path("node/v1/introductions", http_views.make_threaded_view(introductions.handle_introductions)),
    path("node/v1/items", http_views.items),
    path("node/v1/not-frozen", http_views.make_threaded_view(not_frozen.handle_not_frozen)),
    path("node/v1/pair", http_views.make_threaded_view(pairing.handle_pair)),
    path("node/v1/peers", http_views.make_threaded_view(handlers.handle_peers)),
    path("node/v1/policies", http_views.make_threaded_view(policies.handle_policies)),
    path("node/v1/proposals", http_views.make_threaded_view(pairing.handle_proposals)),
    path("node/v1/setup", http_views.make_threaded_view(setup_reports.handle_setup)),
    path("node/v1/stream", stream.stream_events),
    path("node/v1/sync", http_views.sync),
    path("node/v1/vault-names", http_views.make_threaded_view(pairing.handle_vault_names)),
]
