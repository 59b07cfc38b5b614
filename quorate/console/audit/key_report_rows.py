"""The rows of the key report: who held which share in a period, and what happened to the keys.

Each row says whether nodes have signed its fact. Times and people's names are always the coordinator's word.
"""

import json
from collections.abc import Callable, Iterable, Iterator, Mapping
from datetime import datetime
from functools import partial
from itertools import batched
from typing import Any, NamedTuple

from django.db.models import Case, Exists, F, OuterRef, Q, QuerySet, When
from django.db.models.functions import Lower

from foundation.audit.models import AuditRow
from foundation.audit.sequencer import current_rows
from quorate.console.audit.audit_events import describe_events
from quorate.console.audit.node_owners import NodeOwners
from quorate.console.exports.csv_writer import read_by_id
from quorate.console.forms.date_range import in_period, list_bounds
from tss.documents import parse_intent, parse_manifest, parse_policy
from tss.models import (
    Approval,
    Ceremony,
    HistoryEntry,
    Participant,
    RequestType,
    SetStatement,
    ShareSet,
    SignedBy,
    State,
    TssRequest,
)
from tss.reports.labels import group_name, label_for, request_title
from tss.restore.records import RESTORED_REASON
from vaults.models import Group, Organisation, Vault

SIGNED, RECORDED = "signed by nodes", "recorded by the coordinator"
_KEY_TYPES = [each for each in RequestType if each != RequestType.SIGN]
# A restore loses when a request ended. What nodes have handed back counts from its request's signed date.
_CHANGED_AT = Case(When(state_reason=RESTORED_REASON, then="created_at"), default=F("updated_at"))
_HELD_SINCE = Case(
    When(
        ceremony__changes_shares=True,
        ceremony__request__state_reason=RESTORED_REASON,
        then="ceremony__request__created_at",
    ),
    default=F("created_at"),
)
_DECISIONS = {"approve": "Approved", "reject": "Rejected", "withdraw": "Withdrew the approval of"}
_BACKUP_ACTS = {"node.backed_up": "Saved a backup of its share", "node.drilled": "Passed a restore test"}
_VAULT_ACTS = """
    group.deleted group.undeleted group.holder_changed vault.frozen vault.labels_set vault.policy_changed
    vault.restored vault.group_reinstated
"""
_ACCESS_ACTS = """
    member.added member.role_changed member.limited member.limit_lifted user.disabled user.enabled
    api_key.granted api_key.revoked rpc_key.granted rpc_key.revoked node.enrolled node.owner_assigned
    node.retired
"""


class Row(NamedTuple):
    """One fact. `until` is the end of a holding, and `reference` leads to the evidence."""

    time: datetime
    until: datetime | None
    vault: str
    who: str
    what: str
    evidence: str
    reference: str


class KeyReport:
    """The report on an organisation's vaults, for the cleaned values of an `ExportForm`.

    Each section reads `size` rows of the database at a time.
    """

    def __init__(self, organisation: Organisation, filters: Mapping[str, Any], size: int = 200) -> None:
        self._size, self._read = size, partial(read_by_id, size=size)
        self._organisation, self._filters = organisation, filters
        self._in_vaults: Q = filters["in_vaults"]
        self._groups = Group.objects.filter(self._in_vaults, vault__organisation=organisation)
        requests = TssRequest.objects.filter(self._in_vaults, organisation=organisation)
        self._payments = requests.filter(type=RequestType.SIGN)
        self._requests = requests.filter(type__in=_KEY_TYPES).annotate(changed_at=_CHANGED_AT)
        self._before_end, self._from_start = {**filters, "since": None}, {**filters, "until": None}
        self._owners = NodeOwners(organisation)

    @property
    def sections(self) -> dict[str, Callable[[], Iterator[Row]]]:
        return {
            "Who held a share": self._list_holdings,
            "Who had a whole private key": self._list_whole_keys,
            "Changes of keys and policies": self._list_requests,
            "Approvals of these changes": lambda: self._list_approvals(self._requests),
            "Backups and restore tests": self._list_backups,
            "Erasures": self._list_erasures,
            "Changes without a vote": self._list_other_changes,
            "Approvals of payments and other signatures": lambda: self._list_approvals(self._payments),
        }

    def _list_holdings(self) -> Iterator[Row]:
        """Yield each share until its erasure, because enough old shares can still sign together."""
        early = SetStatement.objects.filter(state="erased").exclude(
            in_period("received_at", self._from_start)
        )
        early = early if self._filters["since"] else early.none()
        keeping = Participant.objects.filter(ceremony=OuterRef("ceremony")).exclude(
            Exists(early.filter(ceremony=OuterRef("ceremony"), node=OuterRef("node")))
        )
        sets = self._select_sets().annotate(held_since=_HELD_SINCE)
        sets = sets.filter(in_period("held_since", self._before_end), Exists(keeping))
        for chunk in self._read_chunks(sets.prefetch_related("backups")):
            ceremonies = [each.ceremony_id for each in chunk]
            gone = set(early.filter(ceremony__in=ceremonies).values_list("ceremony", "node"))
            statements = SetStatement.objects.filter(state="erased", ceremony__in=ceremonies)
            erased = {
                (x, node): at for x, node, at in statements.values_list("ceremony", "node", "received_at")
            }
            for share_set in chunk:
                for node_id in parse_manifest(share_set.manifest).node_ids:
                    if (key := (share_set.ceremony_id, node_id)) not in gone:
                        yield self._describe_holding(share_set, node_id, erased.get(key))

    def _describe_holding(self, share_set: Any, node_id: str, erased_at: datetime | None) -> Row:
        roster = parse_manifest(share_set.manifest)
        tested = next((x.drilled_at for x in share_set.backups.all() if x.node_id == node_id), None)
        if share_set.active:
            test = f"a restore test on {tested:%Y-%m-%d}" if tested else "no restore test"
            state = f"The coordinator has recorded {test}."
        else:
            state = "It was erased." if erased_at else "It is out of use, but has not been erased."
        what = (
            f"A share of {_name_set(share_set)}, of which {roster.threshold} of {roster.participants} sign."
        )
        since, (start, end) = share_set.held_since, list_bounds(self._filters)
        until = min(filter(None, (erased_at, end)), default=None)
        vault, who = share_set.group.vault.name, self._owners.name(node_id, max(since, start or since), until)
        return Row(since, erased_at, vault, who, f"{what} {state}", SIGNED, share_set.certificate_hash)

    def _list_whole_keys(self) -> Iterator[Row]:
        """Yield every export and import up to the period's end, because nobody can take such a key back."""
        # Holders may release their shares from the start of an Export, even if it fails later.
        started = Exists(Ceremony.objects.filter(request=OuterRef("pk")))
        rows = self._requests.filter(
            Q(state=State.SUCCEEDED) | Q(started, type=RequestType.EXPORT),
            in_period("changed_at", self._before_end),
            type__in=(RequestType.EXPORT, RequestType.IMPORT),
        )
        for request in self._read(rows.select_related("vault")):
            intent = parse_intent(request.intent)
            party: Any = intent.export or intent.importer
            verb = "Received" if request.state == State.SUCCEEDED else "May have received"
            what = f"{verb} the exported private key." if intent.export else "Imported the private key."
            who = self._name(party.node_id, request.changed_at)
            yield Row(request.changed_at, None, request.vault.name, who, what, SIGNED, request.pk)

    def _list_requests(self) -> Iterator[Row]:
        has_proof = Exists(HistoryEntry.objects.filter(digest=OuterRef("digest"))) | Exists(
            ShareSet.objects.filter(ceremony__request=OuterRef("pk"))
        )
        rows = self._requests.filter(
            in_period("created_at", self._before_end), in_period("changed_at", self._from_start)
        )
        rows = rows.annotate(has_proof=has_proof).select_related("vault", "requester_member")
        # `Lower` changes no id, but keeps Postgres from reading all payments through the index of the ids.
        for request in self._read(rows, order=Lower("pk")):
            who = request.requester_name or str(request.requester_member or "")
            what = f"Requested “{request_title(request)}”. Its state is: {label_for(request.state)}."
            evidence = SIGNED if request.has_proof else RECORDED
            yield Row(request.created_at, None, request.vault.name, who, what, evidence, request.pk)

    def _list_approvals(self, requests: QuerySet[Any]) -> Iterator[Row]:
        rows = Approval.objects.filter(
            in_period("received_at", self._filters), request__in=requests.values("pk")
        )
        for row in self._read(rows.defer("signed").select_related("request__vault")):
            means = " with a passkey" if row.kind == SignedBy.PASSKEY else ""
            what = f"{_DECISIONS[row.decision]} “{request_title(row.request)}”{means}."
            who = self._name(row.node_id, row.received_at) if row.node_id else self._name_approver(row)
            yield Row(row.received_at, None, row.request.vault.name, who, what, SIGNED, row.request_id)

    def _list_backups(self) -> Iterator[Row]:
        events = self._select_events(_BACKUP_ACTS).filter(subject__in=self._owners.subjects)
        for chunk in self._read_chunks(events):
            hashes = {row: json.loads(row.detail)["sets"] for row in chunk}
            wanted = {each for listed in hashes.values() for each in listed}
            sets = self._select_sets().in_bulk(wanted, field_name="certificate_hash")
            for row, event in zip(chunk, describe_events(chunk), strict=True):
                for share_set in filter(None, map(sets.get, hashes[row])):
                    who = self._name(row.subject.removeprefix("node:"), event.time)
                    what = f"{_BACKUP_ACTS[row.act]} of {_name_set(share_set)}."
                    vault = share_set.group.vault.name
                    yield Row(event.time, None, vault, who, what, RECORDED, f"audit event {row.sequence}")

    def _list_erasures(self) -> Iterator[Row]:
        rows = SetStatement.objects.filter(
            in_period("received_at", self._filters),
            state="erased",
            ceremony__share_set__group__in=self._groups,
        )
        loaded = rows.select_related("ceremony__share_set__group__vault").defer(
            "ceremony__share_set__certificate"
        )
        for row in self._read(loaded):
            share_set = row.ceremony.share_set
            who = self._name(row.node_id, row.received_at)
            what = f"Stated that it erased its share of {_name_set(share_set)}."
            yield Row(
                row.received_at,
                None,
                share_set.group.vault.name,
                who,
                what,
                SIGNED,
                share_set.certificate_hash,
            )

    def _list_other_changes(self) -> Iterator[Row]:
        """Yield changes of vaults and groups and, in a report on all vaults, those of people's access."""
        vaults = Vault.objects.filter(pk__in=self._groups.values("vault")).values_list("pk", "name")
        names = {f"vault:{key}": name for key, name in vaults}
        names |= {f"group:{key}": name for key, name in self._groups.values_list("pk", "vault__name")}
        acts = _VAULT_ACTS.split() + ([] if self._in_vaults else _ACCESS_ACTS.split())
        rows = self._select_events(acts).filter(Q(subject__in=names) if self._in_vaults else Q())
        for chunk in self._read_chunks(rows):
            for row, event in zip(chunk, describe_events(chunk), strict=True):
                vault, reference = names.get(row.subject, ""), f"audit event {row.sequence}"
                yield Row(event.time, None, vault, event.phrases[0].text, event.sentence, RECORDED, reference)

    def _read_chunks(self, rows: QuerySet[Any]) -> Iterator[tuple[Any, ...]]:
        return batched(self._read(rows), self._size, strict=False)

    def _select_sets(self) -> QuerySet[ShareSet]:
        return (
            ShareSet.objects.filter(group__in=self._groups)
            .select_related("group__vault")
            .defer("certificate")
        )

    def _select_events(self, acts: Iterable[str]) -> QuerySet[AuditRow]:
        period = in_period("time", self._filters, lambda bound: int(bound.timestamp()) * 1000)
        return current_rows().filter(period, organisation_id=str(self._organisation.pk), act__in=list(acts))

    def _name(self, node_id: str, time: datetime) -> str:
        return self._owners.name(node_id, time, time)

    def _name_approver(self, approval: Approval) -> str:
        listed = {each.id: each.name for each in parse_policy(approval.request.policy).approvers}
        return f"{listed[approval.approver]} (approver)"


def _name_set(share_set: ShareSet) -> str:
    return f"the {group_name(share_set.group)} (epoch {share_set.epoch})"
