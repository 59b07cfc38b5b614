"""The coordinator's root URL configuration: the APIs, the web pages, the health checks and the metrics."""

from django.contrib import admin
from django.urls import include, path
from django.views.generic import RedirectView

from config.views import event_stream, openapi, service_endpoints
from quorate.accounts import node_api
from quorate.restore.node_api import signed_requests
from quorate.waas import signer_api

urlpatterns = [
    # The inbox redirects anonymous users to the login page.
    path("", RedirectView.as_view(pattern_name="admin:inbox")),
    path("v2/openapi.json", openapi.OpenApiView.as_view()),
    path("v2/events/stream", event_stream.EventStreamView.as_view()),
    path("v2/", include("vaults.api.urls")),
    path("v2/", include("tss.api.urls")),
    path("v2/", include("quorate.evm.api.urls")),
    path("v2/", include("quorate.networks.api.urls")),
    path("v2/", include("quorate.bitcoin.api.urls")),
    path("v2/", include("quorate.status.api.urls")),
    path("v2/", include("quorate.provisioning.urls")),
    path("v2/", include("quorate.bulk.api.urls")),
    path("v2/", include("quorate.cobo.api.urls")),
    path("v2/", include("quorate.webhooks.api.urls")),
    path("", include("tss.node_urls")),
    path("", include("quorate.relay.urls")),
    path("api/v0/", include("quorate.waas.api.urls")),
    path("node/v1/passkeys", node_api.passkeys),
    path("node/v1/signed", signed_requests),
    path("node/v1/wallets", signer_api.sync),
    path("node/v1/wallets/states", signer_api.states),
    path("node/v1/wallets/copies", signer_api.copies),
    path("", include("quorate.rpc.urls")),
    path("account/", include("quorate.accounts.urls")),
    path("admin/desk/", include("quorate.console.urls")),
    path("admin/", admin.site.urls),
    path(".well-known/quorate-response-key", service_endpoints.response_key),
    path("docs/api", service_endpoints.api_docs_page),
    path("livez", service_endpoints.livez),
    path("readyz", service_endpoints.readyz),
    path("metrics", service_endpoints.metrics),
]

handler400 = "config.views.error_pages.bad_request"
handler403 = "config.views.error_pages.permission_denied"
handler404 = "config.views.error_pages.page_not_found"
handler500 = "config.views.error_pages.server_error"
