"""URL patterns of the node API, which only signer nodes use."""

from django.urls import path

from tss.nodes import api, calls, history, introductions, policies, stream

urlpatterns = [
    path("node/v1/anchor", api.answering(calls.anchor)),
    path("node/v1/enrol", api.answering(calls.enrol)),
    path("node/v1/freeze", api.answering(calls.freeze)),
    path("node/v1/history", api.answering(history.compare)),
    path("node/v1/introductions", api.answering(introductions.exchange)),
    path("node/v1/items", api.items),
    path("node/v1/peers", api.answering(calls.peers)),
    path("node/v1/policies", api.answering(policies.exchange)),
    path("node/v1/stream", stream.listen),
    path("node/v1/sync", api.sync),
]
