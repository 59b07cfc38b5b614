"""The endpoint that stores a node's report of its setup state (`wire.node_api.setup_report`)."""

from tss.ceremonies.bans import record_bans
from tss.models import NodeSetup
from tss.nodes.handlers import NodeRequest, authenticate, parse_body
from tss.nodes.last_seen import refuse_outdated
from vaults.errors import invalid
from vaults.models import Node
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
    refuse_outdated(Node(software=report.software))
    values = {"software": report.software, "trusted": report.trusted, "notifications": report.notifications}
    NodeSetup.objects.update_or_create(node=node, defaults=values | {"outdated_rules": report.outdated_rules})
    record_bans(node, report.bans)
    groups = [*filter(None, map(parse_id, report.cannot_sign))]
    node.holders.filter(needs_refresh=True).exclude(group__in=groups).update(needs_refresh=False)
    node.holders.filter(needs_refresh=False, group__in=groups).update(needs_refresh=True)
    return {}
