"""The template context processor for values that depend on the deployment."""

from django.conf import settings
from django.http import HttpRequest

import product
from foundation.app_settings import app_settings


def deployment_context(_request: HttpRequest) -> dict[str, str | int]:
    """Return the command names and the identity provider's name that any page may show.

    Holders run `signer_command` on their own machines. The coordinator's operator runs `manage_command`.
    """
    return {
        "node_page_port": product.NODE_PAGE_PORT,
        "signer_command": app_settings.SIGNER_COMMAND,
        "provider": settings.OIDC["NAME"] if settings.OIDC["ISSUER"] else "",
        "manage_command": product.command("manage"),
    }
