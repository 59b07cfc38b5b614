"""The names of an organisation's nodes with their owners at any time, from the audit log."""

import json
from collections import defaultdict
from datetime import UTC, datetime

from django.db.models import Q

from foundation.audit.sequencer import current_rows
from vaults.models import EnrolmentCode, Node, Organisation

_BEGINNING, _END = datetime.min.replace(tzinfo=UTC), datetime.max.replace(tzinfo=UTC)


class NodeOwners:
    """The owners of each node: first that of its enrolment code, and then those who were assigned."""

    def __init__(self, organisation: Organisation) -> None:
        members = {str(key): name for key, name in organisation.members.values_list("pk", "name")}
        nodes = Node.objects.filter(Q(organisation=organisation) | Q(organisation=None))
        self._names, self._owners = dict[str, str](), defaultdict[str, list[tuple[datetime, str]]](list)
        # The audit log has an index for the subject, but none for the act.
        self.subjects = [f"node:{each}" for each in nodes.values_list("pk", flat=True)]
        events = current_rows().filter(organisation_id=str(organisation.pk), subject__in=self.subjects)
        events = events.filter(act="node.owner_assigned")
        for subject, time, detail in events.order_by("sequence").values_list("subject", "time", "detail"):
            owner = members.get(json.loads(detail)["owner"], "nobody")
            since = datetime.fromtimestamp(time / 1000, UTC)
            self._owners[subject.removeprefix("node:")].append((since, owner))
        first = dict(EnrolmentCode.objects.filter(node__in=nodes).values_list("node", "owner"))
        for node_id, name, today in nodes.values_list("pk", "name", "owner"):
            self._names[node_id], changes = name, self._owners[node_id]
            changes.insert(
                0, (_BEGINNING, members.get(str(first.get(node_id) if changes else today), "nobody"))
            )

    def name(self, node_id: str, start: datetime, end: datetime | None) -> str:
        """Return the node's name with everybody who owned it from `start` to `end`, or until today."""
        changes = self._owners[node_id]
        ends = [*(time for time, _ in changes[1:]), _END]
        spans = zip(changes, ends, strict=False)
        owners = [owner for (since, owner), until in spans if since <= (end or _END) and until > start]
        name = self._names.get(node_id, node_id)
        return f"{name} (owner: {', then '.join(owners)})" if set(owners) - {"nobody"} else name
