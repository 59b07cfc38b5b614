"""The filters of the audit log's page and of its exports."""

import re
from collections import defaultdict
from collections.abc import Sequence
from typing import Any
from uuid import UUID

from django import forms
from django.db.models import Case, F, Model, OuterRef, Q, QuerySet, Subquery, UUIDField, Value, When
from django.db.models.functions import Cast, Replace, Substr
from django.db.models.lookups import In, IsNull
from django.http import QueryDict

from foundation.audit.models import AuditRow
from foundation.audit.sequencer import current_rows
from foundation.events.models import WebhookEndpoint
from quorate.console.audit.audit_events import name_endpoint
from quorate.console.audit.audit_sentences import ENDPOINT_SWITCHED, LAST_APPROVAL, RETRY, SENTENCES
from quorate.console.forms.base import MemberContext
from quorate.console.forms.date_range import DateRangeForm, TimeZoneField, in_period
from quorate.console.organisation.member_fields import name_choices
from quorate.console.requests import shown_words
from quorate.payments.drivers import list_drivers
from quorate.rpc.models import RpcKey
from quorate.waas.models import Environment
from tss.models import Ceremony, TssRequest
from tss.reports.labels import label_for, request_title
from vaults import limits
from vaults.models import ApiKey, Group, Member, Node, Organisation, ReadToken, Vault
from vaults.selectors import parse_id

# A page compares about this many events with a text or a vault, and then offers the older events.
_MAX_EXAMINED = 20_000
# These words join the names in almost every sentence, so they narrow no search.
_JOINING_WORDS = ("the", "in", "of")
# The nouns by which sentences introduce the labels that start like this.
_NOUNS = {
    "api_key:": "api key",
    "rpc_key:": "rpc key",
    "read_token:": "read-only token",
    "node:": "node",
    "vault:": "vault",
    "transfer:": "transfer to",
    "system:": "quorate",
    "system:shell/": "operator command line",
}
_OF_A_VAULT: tuple[tuple[str, type[Model]], ...] = (
    *(("vault", Vault), ("group", Group), ("rpc_key", RpcKey), ("tss_request", TssRequest)),
    ("ceremony", Ceremony),
)


class AuditFilterForm(DateRangeForm):
    """The filters of one organisation's audit log. An empty field matches everything."""

    text = forms.CharField(
        label="Event",
        required=False,
        max_length=100,
        widget=forms.SearchInput(attrs={"placeholder": "approved, disabled, a name"}),
    )
    person = forms.ModelChoiceField(
        label="Person", required=False, queryset=Member.objects.none(), empty_label="Anyone"
    )
    vault = forms.ModelChoiceField(
        label="Vault", required=False, queryset=Vault.objects.none(), empty_label="Any"
    )
    field_order = ("text", "person", "vault")

    def __init__(self, query: QueryDict, ctx: MemberContext) -> None:
        super().__init__(query)
        self._organisation, self._visible = ctx.organisation, limits.find_visible(ctx.member)
        fields: dict[str, Any] = self.fields
        name_choices(fields["person"], ctx.organisation.members.all())
        fields["vault"].queryset = ctx.vaults.order_by("name")

    def matching_rows(self) -> QuerySet[AuditRow]:
        """Return the organisation's audit rows that match the filters, or none if a filter is invalid."""
        if not self.is_valid():
            return AuditRow.objects.none()
        return self._filter_without_index(self._select_by_index())

    def load_page(self, before: int | None, size: int) -> tuple[list[AuditRow], int | None]:
        """Return the matches that follow the row `before`, newest first, and `before` for the next page."""
        if not self.is_valid():
            return [], None
        values = self.cleaned_data
        # In the order of the sequence, Postgres would read all rows since the period.
        column = "time" if values["since"] or values["until"] else "sequence"
        rows = self._select_by_index().order_by(f"-{column}", "-sequence")
        if before is not None and (start := AuditRow.objects.filter(sequence=before).first()):
            rows = rows.filter(_beyond(start, column, "lt"))
        is_scanned = values["text"] or values["vault"] or self._visible is not None
        end = next(iter(rows[_MAX_EXAMINED:][:1]), None) if is_scanned else None
        if end:
            rows = rows.filter(_beyond(end, column, "gte"))
        found = list(self._filter_without_index(rows)[: size + 1])
        last = found[size - 1] if found[size:] else end
        return found[:size], last.sequence if last else None

    def _filter_without_index(self, rows: QuerySet[AuditRow]) -> QuerySet[AuditRow]:
        values = self.cleaned_data
        words, requests = values["text"].split(), TssRequest.objects.filter(organisation=self._organisation)
        earlier = requests.filter(in_period("created_at", values | {"since": None}))
        titles = shown_words.read_newest(earlier, request_title) if words else {}
        # SQLite stores a UUID without its hyphens, and Postgres reads it in either form.
        rows = rows.alias(
            of_request=_subject_id("tss_request:"),
            of_ceremony=_subject_id("ceremony:"),
            of_transfer=Cast(Replace(_subject_id("transfer:"), Value("-")), UUIDField()),
        ).filter(*(_mentions(word, self._organisation, titles) for word in words))
        vault_ids = [values["vault"].pk] if values["vault"] else self._visible
        return rows if vault_ids is None else rows.filter(_concerns_vaults(list(vault_ids)))

    def _select_by_index(self) -> QuerySet[AuditRow]:
        rows, values = current_rows().filter(organisation_id=str(self._organisation.pk)), self.cleaned_data
        if values["person"]:
            rows = rows.filter(_concerns_member(values["person"]))
        return rows.filter(in_period("time", values, lambda bound: int(bound.timestamp()) * 1000))


class AuditExportForm(AuditFilterForm):
    time_zone = TimeZoneField(required=False)


def _beyond(row: AuditRow, column: str, lookup: str) -> Q:
    """Compare events with a row by the column and then by their sequence. `lookup` is "lt" or "gte"."""
    by_sequence, side = Q(**{f"sequence__{lookup}": row.sequence}), lookup[:2]
    if column == "sequence":
        return by_sequence
    return Q(**{f"time__{side}e": row.time}) & (Q(**{f"time__{side}": row.time}) | by_sequence)


def _mentions(typed: str, organisation: Organisation, titles: dict[str, list[str]]) -> Q:
    """Match the word in an event's type, sentence, details, its subject's id or the names that it shows.

    `titles` has the words of the newest requests' titles.
    """
    word = typed.strip(',."“”()') or typed
    folded, own = word.casefold(), {"organisation": organisation}
    if folded in _JOINING_WORDS:
        return Q()

    def find(rows: QuerySet[Any], key: str = "pk", *more_names: str) -> list[Any]:
        # SQLite folds the case of ASCII letters only.
        found = rows.values_list(key, "name", *more_names)
        return [pk for pk, *names in found if any(folded in (name or "").casefold() for name in names)]

    groups = Group.objects.filter(vault__organisation=organisation).only("type")
    endpoints = WebhookEndpoint.objects.filter(organisation_id=organisation.pk)
    keys = {
        "member": find(Member.objects.filter(**own), "pk", "user__username"),
        "user": find(Member.objects.filter(**own), "user", "user__username"),
        "api_key": find(ApiKey.objects.filter(**own), "pk", "member__name"),
        "read_token": find(ReadToken.objects.filter(member__organisation=organisation)),
        "rpc_key": find(RpcKey.objects.filter(vault__organisation=organisation)),
        "node": find(Node.objects.filter(Q(**own) | Q(organisation=None))),
        "organisation": find(Organisation.objects.filter(pk=organisation.pk)),
        "wallet_environment": find(Environment.objects.filter(**own)),
        "group": [x.pk for x in groups if folded in label_for(x.type).casefold()],
        "webhook_endpoint": [x.pk for x in endpoints if folded in name_endpoint(x).casefold()],
    }
    named = [f"{kind}:{key}" for kind, found in keys.items() for key in found]
    acts = [act for act, sentence in SENTENCES.items() if folded in sentence.casefold()]
    acts += ["tss_request.approved"] * (folded in f"{LAST_APPROVAL} {RETRY}")
    match = Q(act__in=acts) | Q(act__icontains=word) | Q(subject__icontains=word)
    match |= Q(actor__in=named) | Q(subject__in=named)
    for start in (start for start, noun in _NOUNS.items() if folded in noun.split()):
        match |= Q(actor__startswith=start) | Q(subject__startswith=start)
    # The details are JSON, whose keys the sentences do not show.
    match |= Q(detail__iregex=rf':"?[^":]*{re.escape(word)}[^":]*("[,}}]|[,}}])')
    match |= Q(
        *(Q(detail__contains=f'"{x}"') for x, text in ENDPOINT_SWITCHED.items() if folded in text.split()),
        _connector=Q.OR,
    )
    titled = (
        shown_words.match_newest(titles, word) | shown_words.match_type(word) | shown_words.match_index(word)
    )
    requests = TssRequest.objects.filter(titled, **own)
    match |= _belongs_to(None, requests.filter(pk=OuterRef("of_request")))
    match |= _belongs_to(None, requests.filter(ceremonies=OuterRef("of_ceremony")))
    for driver in list_drivers():
        attempts = driver.attempts.filter(request__in=requests, transfer=OuterRef("of_transfer"))
        match |= _belongs_to(None, attempts.annotate(vault=F("transfer__vault")))
    vaults = find(Vault.objects.filter(**own))
    return match | _concerns_vaults(vaults) if vaults else match


def _labels(kind: str, rows: QuerySet[Any]) -> list[str]:
    return [f"{kind}:{key}" for key in rows.values_list("pk", flat=True)]


def _concerns_member(member: Member) -> Q:
    """Match the events that were caused by or are about the member, their keys or the nodes that they own."""
    own = [
        f"member:{member.pk}",
        f"user:{member.user_id}",
        *_labels("api_key", ApiKey.objects.filter(member=member)),
        *_labels("read_token", member.read_tokens.all()),
        *_labels("rpc_key", member.rpc_keys.all()),
        *_labels("node", Node.objects.filter(owner=member)),
    ]
    return Q(actor__in=own) | Q(subject__in=own)


def _concerns_vaults(ids: list[UUID]) -> Q:
    """Match the events about the vaults, or about their groups, keys, requests, ceremonies or transfers."""
    rpc_keys = _labels("rpc_key", RpcKey.objects.filter(vault__in=ids))
    groups = _labels("group", Group.objects.filter(vault__in=ids))
    transfers = (_belongs_to(ids, x.transfers.filter(pk=OuterRef("of_transfer"))) for x in list_drivers())
    return (
        Q(subject__in=[*(f"vault:{pk}" for pk in ids), *groups, *rpc_keys])
        | Q(actor__in=rpc_keys)
        | _belongs_to(ids, TssRequest.objects.filter(pk=OuterRef("of_request")))
        | _belongs_to(ids, Ceremony.objects.filter(pk=OuterRef("of_ceremony")))
        | Q(*transfers, _connector=Q.OR)
    )


def find_vaults(rows: Sequence[AuditRow], organisation: Organisation) -> dict[str, str]:
    """Return the vault's name for each of the events' actors and subjects that belongs to a vault."""
    keys, found = defaultdict[str, list[str]](list), dict[str, str]()
    for label in {label for row in rows for label in (row.actor, row.subject)}:
        kind, _, key = label.partition(":")
        keys[kind].append(key)
    for kind, model in (*_OF_A_VAULT, *(("transfer", each.transfers.model) for each in list_drivers())):
        path = "" if model is Vault else "vault__"
        # The subject of a refused request can be any text.
        ids = [key for key in keys[kind] if not isinstance(model._meta.pk, UUIDField) or parse_id(key)]
        own = model._default_manager.filter(pk__in=ids, **{f"{path}organisation": organisation})
        found |= {f"{kind}:{key}": name for key, name in own.values_list("pk", f"{path}name")}
    return found


def _belongs_to(ids: list[UUID] | None, subject: QuerySet[Any]) -> Q:
    """Match if the subject is in one of the vaults. With None, it only has to exist."""
    # For EXISTS, Postgres may read all of the vault's rows into a hash table.
    vault = Subquery(subject.order_by().values("vault")[:1], output_field=UUIDField())
    return Q(IsNull(vault, False) if ids is None else In(vault, ids))


def _subject_id(prefix: str) -> Case:
    """Return the SQL expression for the id in a subject with this prefix. It is null for other subjects."""
    return Case(When(subject__startswith=prefix, then=Substr("subject", len(prefix) + 1)))
