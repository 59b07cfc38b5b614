"""The endpoint that stores a node's report of its setup state (`wire.node_api.setup_report`)."""

from tss.ceremonies.bans import record_bans
from tss.models import NodeSetup
from tss.nodes.handlers import NodeRequest, authenticate, parse_body
from vaults.errors import invalid
from vaults.representation import reads_history
from vaults.selectors import parse_id
from wire.codec.canonical_json import Json
from wire.codec.fields import WireError
from wire.node_api.setup_report import SetupReport


def handle_setup(request: NodeRequest) -> dict[str, Json]:
    """Replace the node's stored report. Raises ServiceError like `tss.nodes.handlers.handle_sync`."""
    node = authenticate(request)
    try:
        report = SetupReport.from_json(parse_body(request))
    except WireError as error:
        raise invalid(error.field.removeprefix("body."), error.message) from None
    values = {"software": report.software, "trusted": report.trusted, "notifications": report.notifications}
    NodeSetup.objects.update_or_create(node=node, defaults=values)
    record_bans(node, report.bans)
    # An older node never lists a group. Its refusal sets the flag, and its next share clears it.
    if reads_history(node):
        groups = [*filter(None, map(parse_id, report.cannot_sign))]
        node.holders.filter(needs_refresh=True).exclude(group__in=groups).update(needs_refresh=False)
        node.holders.filter(needs_refresh=False, group__in=groups).update(needs_refresh=True)
    return {}
