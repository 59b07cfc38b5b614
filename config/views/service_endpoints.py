"""Views for the health checks (/livez, /readyz), /metrics, the response key and the API docs page."""

import hmac
from ipaddress import ip_address

from django.core.exceptions import ValidationError
from django.http import HttpRequest, HttpResponse, JsonResponse
from django.shortcuts import render
from django.views.decorators.cache import never_cache
from django.views.decorators.http import require_safe

from config.middleware.response_signing import public_key
from config.views import metrics as app_metrics
from config.views.readiness import check_readiness
from foundation.app_settings import app_settings
from vaults import signing_keys
from vaults.models import Organisation


@require_safe
def response_key(request: HttpRequest) -> JsonResponse:
    """Return the coordinator's public key, or with `?organisation=ID` that of an organisation.

    This is only the coordinator's own claim. Clients must compare it with the key that they got from the
    operator.
    """
    organisation = None
    if "organisation" in request.GET:
        try:
            organisation = Organisation.objects.get(pk=request.GET["organisation"])
        except Organisation.DoesNotExist, ValidationError:
            return JsonResponse({"error": "No organisation has this id."}, status=404)
    keys = (signing_keys.derive_key(organisation, seed) for seed in signing_keys.list_seeds())
    named = zip(("public_key", "next_public_key"), map(signing_keys.format_public_key, keys), strict=False)
    return JsonResponse({"algorithm": "Ed25519", **dict(named)})


@require_safe
@never_cache
async def livez(request: HttpRequest) -> HttpResponse:
    """Respond with 200 while the event loop runs. This needs no thread, database or Redis."""
    return HttpResponse("ok\n", content_type="text/plain")


@require_safe
@never_cache
async def readyz(request: HttpRequest) -> JsonResponse:
    """Respond with 200 if the coordinator is ready and 503 if not, naming the failed checks without causes.

    With ?jobs=1, Redis, the workers and beat must be running too. Only Sign requests complete without them.
    """
    result = await check_readiness()
    is_ready = result.can_run_jobs if request.GET.get("jobs") == "1" else result.ready
    body = {
        "ready": is_ready,
        "checks": result.checks,
        "oldest_due_job_s": result.oldest_due_job_s,
        "last_sweep_s": result.last_sweep_s,
        "problems": result.problems,
    }
    return JsonResponse(body, status=200 if is_ready else 503)


@require_safe
@never_cache
def metrics(request: HttpRequest) -> HttpResponse:
    """Serve the Prometheus metrics to clients with METRICS_TOKEN, or on loopback if no token is set."""
    if not _may_read_metrics(request):
        return HttpResponse(
            "Send METRICS_TOKEN as a bearer token. If it is not set, only local clients can read metrics.\n",
            status=403,
        )
    return HttpResponse(app_metrics.render_metrics(), content_type=app_metrics.CONTENT_TYPE)


def _may_read_metrics(request: HttpRequest) -> bool:
    token = app_settings.METRICS_TOKEN
    if token:
        authorization = request.headers.get("Authorization", "")
        return hmac.compare_digest(authorization.encode(), f"Bearer {token}".encode())
    # A request that a local proxy has forwarded arrives from loopback but originates elsewhere.
    if any(name.lower().startswith(("x-forwarded-", "forwarded", "via")) for name in request.headers):
        return False
    try:
        return ip_address(request.META.get("REMOTE_ADDR", "")).is_loopback
    except ValueError:
        return False


@require_safe
def api_docs_page(request: HttpRequest) -> HttpResponse:
    """Serve the page with a first example and the OpenAPI document. It loads no third-party files."""
    example = {"url": f"{request.scheme}://{request.get_host()}", "response_key": public_key()}
    return render(request, "api_docs/page.html", example)
