"""The URLs of the JSON-RPC endpoint and the transit API."""

from django.urls import path

from quorate.rpc import hashicorp_transit, views

urlpatterns = [
    path("rpc/<uuid:vault_id>/<int:chain_id>", views.endpoint),
    path("v1/transit/keys/<str:name>", hashicorp_transit.key),
    path("v1/transit/sign/<str:name>", hashicorp_transit.sign),
    path("v1/transit/sign/<str:name>/<str:hash_algorithm>", hashicorp_transit.sign),
]
