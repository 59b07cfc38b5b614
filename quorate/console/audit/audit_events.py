"""Audit events as sentences, with the names of their actors and subjects and links to their pages."""

import json
from collections import defaultdict
from collections.abc import Callable, Iterator, Mapping, Sequence
from contextlib import suppress
from dataclasses import dataclass, replace
from datetime import UTC, datetime
from string import Formatter
from typing import Any
from urllib.parse import urlsplit

from django.core.exceptions import ValidationError
from django.db.models import QuerySet
from django.urls import reverse

from foundation.audit import display_names
from foundation.audit.models import AuditRow
from foundation.events.models import WebhookEndpoint
from quorate.console.audit.audit_sentences import ENDPOINT_SWITCHED, FALLBACK, LAST_APPROVAL, RETRY, SENTENCES
from quorate.dashboard.models import BulkChange
from quorate.networks.reader import list_readers
from quorate.rpc.models import RpcKey
from quorate.waas.models import Environment
from tss.models import Ceremony, TssRequest
from tss.reports import labels
from vaults.models import ApiKey, Group, Member, Node, Vault
from vaults.selectors import parse_id

_ADMIN_ONLY = ("member:", "api_key:", "rpc_key:")


@dataclass(frozen=True)
class Phrase:
    """A part of a sentence. `text` is untrusted, and `url` is the page that it links to, or ""."""

    text: str
    url: str = ""


@dataclass(frozen=True)
class AuditEvent:
    """An audit row for people. `reason` is the explanation in the row's details, or ""."""

    row: AuditRow
    time: datetime
    phrases: tuple[Phrase, ...]
    reason: str

    @property
    def sentence(self) -> str:
        return "".join(phrase.text for phrase in self.phrases)


def describe_events(rows: Sequence[AuditRow], *, for_administrator: bool = False) -> list[AuditEvent]:
    """Return the rows as sentences, with one query for each kind of actor and subject.

    Members and keys link to their pages only for an administrator, because nobody else may open them.
    """
    names = _load_names({label for row in rows for label in (row.actor, row.subject)})
    if not for_administrator:
        names |= {label: Phrase(name.text) for label, name in names.items() if label.startswith(_ADMIN_ONLY)}
    return [_describe(row, names) for row in rows]


def _describe(row: AuditRow, names: Mapping[str, Phrase]) -> AuditEvent:
    detail = _parse_detail(row)
    fields = {key: Phrase(_format_detail(key, value)) for key, value in detail.items()}
    fields |= {"act": Phrase(row.act), "actor": names[row.actor], "subject": names[row.subject]}
    if "network" in fields:
        fields["chain_id"] = fields["network"]
    template = SENTENCES.get(row.act, FALLBACK)
    if row.act == "tss_request.approved" and "node" not in detail:
        template = RETRY if detail.get("reason") else LAST_APPROVAL
    if row.act == "webhook_endpoint.updated" and detail.keys() <= {"status", "disabled_reason"}:
        template = ENDPOINT_SWITCHED.get(detail.get("status", ""), template)
    try:
        first, *rest = _fill(template, fields)
    except KeyError:
        first, *rest = _fill(FALLBACK, fields)
    # A person's name keeps its spelling.
    if first.text.startswith(("the ", "a ", "an ")):
        first = replace(first, text=first.text[0].upper() + first.text[1:])
    time = datetime.fromtimestamp(row.time / 1000, tz=UTC)
    # A reason such as "cancelled by Ann" only repeats the sentence.
    reason = str(detail.get("reason") or "")
    is_repeated = reason.startswith(("cancelled by ", "retried by "))
    return AuditEvent(row, time, (first, *rest, Phrase(".")), "" if is_repeated else reason)


def _parse_detail(row: AuditRow) -> dict[str, Any]:
    """Return the row's details. An edited row must still be shown, beside the failed verification."""
    with suppress(ValueError):
        if isinstance(detail := json.loads(row.detail), dict):
            return detail
    return {}


def _format_detail(key: str, value: object) -> str:
    if isinstance(value, bool):
        return "on" if value else "off"
    return labels.label_for(str(value)) if key == "state" else str(value)


def _fill(template: str, fields: Mapping[str, Phrase]) -> Iterator[Phrase]:
    for text, field, _, _ in Formatter().parse(template):
        if text:
            yield Phrase(text)
        if field:
            yield fields[field]


def _request_phrase(request: TssRequest) -> Phrase:
    text = f"“{labels.request_title(request)}” in {request.vault.name}"
    return Phrase(text, reverse("admin:request", args=[request.pk]))


def _group_phrase(group: Group) -> Phrase:
    text = f"the {labels.label_for(group.type)} of {group.vault.name}"
    return Phrase(text, reverse("admin:group", args=[group.vault_id, group.pk]))


def name_endpoint(endpoint: WebhookEndpoint) -> str:
    """Return the endpoint's description and host. The rest of its URL may contain a token."""
    described = f" “{endpoint.description}”" * bool(endpoint.description)
    return f"the webhook endpoint{described} on {urlsplit(endpoint.url).hostname}"


def _api_key_phrase(key: ApiKey) -> Phrase:
    text = f"the API key “{key.name}”{f' of {key.member.name}' if key.member else ''}"
    return Phrase(text, reverse("desk:api_keys", args=[key.organisation_id]))


# Each kind of label that has a page, with its rows and the function that names one of them.
_LINKED: dict[str, tuple[QuerySet[Any], Callable[[Any], Phrase]]] = {
    "api_key": (ApiKey.objects.select_related("member"), _api_key_phrase),
    "bulk_change": (
        BulkChange.objects.only("type"),
        lambda row: Phrase(f"the bulk change “{row}”", reverse("desk:bulk_change", args=[row.pk])),
    ),
    "ceremony": (Ceremony.objects.select_related("request__vault"), lambda row: _request_phrase(row.request)),
    "group": (Group.objects.select_related("vault"), _group_phrase),
    "member": (Member.objects.all(), lambda row: Phrase(row.name, reverse("desk:person", args=[row.pk]))),
    "node": (Node.objects.all(), lambda row: Phrase(f"the node “{row.name}”", reverse("admin:nodes"))),
    "rpc_key": (
        RpcKey.objects.all(),
        lambda row: Phrase(f"the RPC key “{row.name}”", reverse("desk:tools", args=[row.vault_id])),
    ),
    "tss_request": (TssRequest.objects.select_related("vault"), _request_phrase),
    "vault": (
        Vault.objects.all(),
        lambda row: Phrase(f"the vault {row.name}", reverse("admin:vault", args=[row.pk])),
    ),
    "wallet_environment": (
        Environment.objects.all(),
        lambda row: Phrase(f"the wallet environment {row.name}"),
    ),
    "webhook_endpoint": (
        WebhookEndpoint.objects.all(),
        lambda row: Phrase(name_endpoint(row), reverse("desk:webhook", args=[row.pk])),
    ),
}
# These are the nouns for the other kinds of labels, and for labels whose row does not exist.
_NOUNS = {
    "bulk_change": "bulk change",
    "read_token": "read-only token",
    "tss_request": "request",
    "api_key": "API key",
    "rpc_key": "RPC key",
    "name": "user name",
}
_NAMED_WITHOUT_NOUN = ("organisation", "user")


def _load_names(all_labels: set[str]) -> dict[str, Phrase]:
    """Return a phrase for each actor or subject, such as "member:<id>"."""
    keys: dict[str, list[str]] = defaultdict(list)
    for label in all_labels:
        kind, _, key = label.partition(":")
        keys[kind].append(key)
    names: dict[str, Phrase] = {}
    for kind in keys.keys() & _LINKED.keys():
        rows, to_phrase = _LINKED[kind]
        # An invalid id means that the log was edited, which its verification reports.
        with suppress(ValidationError):
            names |= {f"{kind}:{row.pk}": to_phrase(row) for row in rows.filter(pk__in=keys[kind])}
    for reader in list_readers():
        ids = filter(None, (parse_id(key) for key in keys["transfer"] if f"transfer:{key}" not in names))
        for row in reader.driver.transfers.filter(pk__in=list(ids)).select_related("account", "vault"):
            text = f"{reader.name_transfer(row)} in {row.vault.name}"
            names[f"transfer:{row.pk}"] = Phrase(text, reverse("admin:transfer", args=[row.pk]))
    return names | dict(_unlinked_names(all_labels - names.keys()))


def _unlinked_names(remaining: set[str]) -> Iterator[tuple[str, Phrase]]:
    known = display_names.resolve_labels(
        each for each in remaining if each.partition(":")[0] not in (*_LINKED, "transfer")
    )
    for label in remaining:
        kind, _, key = label.partition(":")
        if kind == "system":
            shell_user = key.removeprefix("shell/")
            text = "Quorate" if shell_user == key else f"the operator {shell_user} (command line)"
        elif kind == "webhook_endpoint":
            text = "a webhook endpoint that has been deleted"
        elif label in known and kind in _NAMED_WITHOUT_NOUN:
            text = known[label]
        elif key and kind.isidentifier():
            text = f"the {_NOUNS.get(kind, kind.replace('_', ' '))} {known.get(label, key)}"
        else:
            text = label  # The subject of a denial is an HTTP method and a path.
        yield label, Phrase(text)
