"""URL patterns of the node API, which only signer nodes use."""

from django.urls import path

from tss.nodes import handlers, history, http_views, introductions, policies, stream

urlpatterns = [
    path("node/v1/anchor", http_views.answering(handlers.anchor)),
    path("node/v1/enrol", http_views.answering(handlers.enrol)),
    path("node/v1/freeze", http_views.answering(handlers.freeze)),
    path("node/v1/history", http_views.answering(history.compare)),
    path("node/v1/introductions", http_views.answering(introductions.exchange)),
    path("node/v1/items", http_views.items),
    path("node/v1/peers", http_views.answering(handlers.peers)),
    path("node/v1/policies", http_views.answering(policies.exchange)),
    path("node/v1/stream", stream.listen),
    path("node/v1/sync", http_views.sync),
]
