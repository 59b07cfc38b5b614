"""The choice of the time zone in which a web page shows its times."""

from contextlib import suppress
from datetime import UTC, tzinfo
from typing import Any

from django.core.exceptions import FieldError, ValidationError
from django.db.models import Model, Q
from django.http import HttpRequest
from django.urls import Resolver404, resolve

from foundation.events.models import WebhookEndpoint
from quorate.console.permissions import Viewer, get_viewer
from quorate.networks.reader import list_readers
from tss.models import TssRequest
from vaults.models import Member, Organisation, Vault
from vaults.time_zones import list_time_zones, load_time_zone

# These URL parameters name the row that a page is about.
_SUBJECTS: dict[str, tuple[type[Model], ...]] = {
    "organisation_id": (Organisation,),
    "vault_id": (Vault,),
    "request_id": (TssRequest,),
    "member_id": (Member,),
    "endpoint_id": (WebhookEndpoint,),
}


def find_time_zone(request: HttpRequest) -> tzinfo:
    """Return the zone of the page's organisation.

    A page without one organisation gets the zone that all the viewer's organisations have, or else UTC.
    """
    if (viewer := get_viewer(request)) is None:
        return UTC
    names = viewer.time_zones
    if len(names) > 1:
        names = _find_subject_zone(request, viewer) or frozenset(
            Organisation.objects.filter(pk__in=viewer.organisations).values_list("time_zone", flat=True)
        )
    name = next(iter(names)) if len(names) == 1 else "UTC"
    # Another host, with a newer `tzdata`, may have stored the name.
    return load_time_zone(name) if name in list_time_zones() else UTC


def _find_subject_zone(request: HttpRequest, viewer: Viewer) -> frozenset[str]:
    """Return the zone of the row that the URL names, or no zone if the viewer sees no such row."""
    own = Organisation.objects.filter(Q() if viewer.is_superuser else Q(pk__in=viewer.organisations))
    visible = own.values_list("time_zone", flat=True)
    # The view refuses a malformed id, and some tables of the admin belong to no organisation.
    with suppress(Resolver404, ValidationError, ValueError, FieldError):
        match: Any = resolve(request.path_info)
        table = getattr(match.func, "model_admin", None)
        of_networks = {
            "transfer_id": tuple(each.driver.transfers.model for each in list_readers()),
            "deposit_id": tuple(each.deposit_model for each in list_readers()),
        }
        subjects = {"object_id": (table.model,)} if table else _SUBJECTS | of_networks
        for parameter, key in match.kwargs.items():
            for model in subjects.get(parameter, ()):
                column = "pk" if model is Organisation else "organisation_id"
                owner = model._default_manager.filter(pk=key).values_list(column, flat=True).first()
                if owner:
                    return frozenset(visible.filter(pk=owner))
    return frozenset()
