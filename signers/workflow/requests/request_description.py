"""The description of a request for the holder, which this node computes from the intent's own text (R10).

The terminal prints the same rows and warnings as the pages, and adds the keys, the signed bytes and the ids.
"""

import textwrap
from collections.abc import Iterable, Iterator, Mapping, Sequence
from dataclasses import dataclass
from itertools import count

from chains.confusables import mixes_alphabets
from chains.decoders.memos import is_memo
from mpc.bip445 import tweaked_key
from mpc.xpub import path_text
from signers.checks.description_context import parse_documents
from signers.coordinator.responses import RequestDocuments
from signers.errors import format_utc, sanitize
from signers.store.identity import format_fingerprint
from signers.store.tables.pins import Pin
from wire.holders.introduction import SignedIntroduction
from wire.intents.intent import Intent
from wire.intents.payloads import DecodedPayload
from wire.policy.attachments import NO_ATTACHMENTS, AttachmentLoader
from wire.policy.required_approvals import SOURCE, outside_approvals_needed, required_votes
from wire.summaries import intent_summary
from wire.summaries.approval_summary import summarize_for_approval
from wire.summaries.changes import JOINS, LEAVES
from wire.summaries.documents import ParsedDocuments, VaultContext
from wire.summaries.effects import is_fully_decoded
from wire.summaries.facts import CallDescription, DescriptionRow, Fact, FactSection
from wire.summaries.intent_summary import IntentSummary

# At most this many lines of one message are shown, because a batch may have 64 messages.
_MAX_LINES = 60
# Untrusted text is split at this width, so that it fits a terminal of 80 columns together with its label.
_WIDTH = 64
# The node's own text is wrapped at this width.
_COLUMNS = 90
REQUESTER_NAMES = {"member": "member", "robot": "service account"}


def describe_request(request: ShownRequest, requester: str = "") -> str:
    """Return a text that describes what the request would do, for the command line.

    `requester` names the API client whose signed request the node has verified.
    """
    intent = request.intent
    lines = [
        *_effect_lines(request),
        *lookalike_warnings(intent.description, "the requester's description"),
        "",
        *_row("request", intent.request_id),
        *_row("organisation", intent.organisation_id),
        *_row("vault", intent.vault_id),
        *(_untrusted_row("vault name", name) if (name := request.documents.context.vault_name) else ()),
        *_row("group", f"{intent.target.group_id}, {intent.target.role}, epoch {intent.target.epoch}"),
        *_row("protocol", f"{intent.protocol or 'none'}, software {intent.min_software} or newer"),
        *(_row("hashed with", intent.sign.hash) if intent.sign else ()),
        *_untrusted_row("asked by", f"{REQUESTER_NAMES[intent.requester.kind]} {intent.requester.id}"),
        *(_untrusted_row("verified", requester) if requester and intent.sign else ()),
        *_untrusted_row("says", intent.description or "(no description)"),
        *_row("valid", f"{format_utc(intent.not_before)} to {format_utc(intent.expires)}"),
        "",
        *_holder_lines(request),
        "",
        format_fingerprint(intent.digest(), label="digest"),
    ]
    return "\n".join(lines)


def describe_bulk(request: ShownRequest) -> str:
    """Return a text that describes the effect which a request shares with requests in other vaults (R41)."""
    requester = request.intent.requester
    asked_by = _untrusted_row("asked by", f"{REQUESTER_NAMES[requester.kind]} {requester.id}")
    return "\n".join([*_effect_lines(request), "", *asked_by, "", *_holder_lines(request)])


def _effect_lines(request: ShownRequest) -> list[str]:
    intent, summary = request.intent, request.intent_summary
    # The requester's row stays empty, because untrusted text gets the narrow rows further down.
    approval = summarize_for_approval(summary, Fact("Requester"), request.node_name, previews=False)
    alarms = (f"WARNING: {warning.text}" for warning in approval.warnings if warning.severe)
    return [
        *_wrap(f"{intent.type}: {summary.sentence}"),
        *(line for warning in (*request.warnings, *alarms) for line in _wrap(f"  {warning}")),
        *_section_lines(intent, approval.sections),
        "",
        *_change_lines(request),
        *(line for text in summary.stays if not intent.sign for line in _wrap(f"  Unchanged: {text}")),
        *(line for warning in approval.warnings for line in _wrap(f"  CAUTION: {warning.text}")),
    ]


def _holder_lines(request: ShownRequest) -> list[str]:
    heading = "Holders:" if request.intent.makes_shares else "Holders (unchanged):"
    return [*_approver_lines(request), "", heading, *request.roster_lines()]


@dataclass(frozen=True)
class ShownRequest:
    """A parsed request with everything that is needed to describe it to the holder.

    `intent_summary` is the summary of what the intent does. `pins` provides the operator's labels for the
    nodes, and `warnings` comes from the node's own records.
    """

    documents: ParsedDocuments
    intent_summary: IntentSummary
    pins: Mapping[str, Pin]
    own_id: str
    introduced: tuple[SignedIntroduction, ...] = ()
    warnings: tuple[str, ...] = ()

    @classmethod
    def from_documents(
        cls,
        documents: RequestDocuments,
        pins: Mapping[str, Pin],
        own_id: str,
        introduced: Iterable[SignedIntroduction] = (),
        context: VaultContext | None = None,
        attachments: AttachmentLoader = NO_ATTACHMENTS,
    ) -> ShownRequest:
        parsed = parse_documents(documents, context or VaultContext(), attachments)
        return cls(parsed, intent_summary.summarize_intent(parsed), pins, own_id, tuple(introduced))

    @property
    def intent(self) -> Intent:
        return self.documents.intent

    def node_label(self, node_id: str) -> str:
        """Return a node id with its label: "this node", the label of its pin, or a warning that it is not
        pinned.
        """
        if node_id == self.own_id:
            return f"{node_id}  this node"
        if node_id in self.pins:
            return f"{node_id}  {sanitize(self.pins[node_id].label)}"
        introducers = [
            introduction.introducer for introduction in self.introduced if introduction.node_id == node_id
        ]
        names = ", ".join(
            sanitize(self.pins[introducer].label) if introducer in self.pins else introducer
            for introducer in introducers
        )
        return f"{node_id}  NOT PINNED{f', compared by {names}' if introducers else ''}"

    def node_name(self, node_id: str) -> str:
        """Return a node's label without its id."""
        label = self.node_label(node_id).removeprefix(f"{node_id}  ")
        return label if node_id == self.own_id or node_id in self.pins else f"an unknown node ({label})"

    def roster_lines(self) -> list[str]:
        return [
            f"  {index}. {self.node_label(card.node_id)}"
            + (", service signer" if card.kind == "service" else "")
            for index, card in enumerate(self.documents.manifest.holders, start=1)
        ]


def _change_lines(request: ShownRequest) -> list[str]:
    """Return the lines that list what the request changes: settings, members and quorums."""
    lines = []
    for change in request.intent_summary.changes:
        alarm = "WARNING, WEAKENS PROTECTION: " if change.alarm else ""
        lines += _wrap(f"  {alarm}{change.what}: {change.before} -> {change.after}")
    if any(change.descriptor for change in request.intent_summary.changes):
        lines += _wrap("  `show --all-changes` lists how the new descriptors label and hide arguments.")
    for sign, fate in (("-", LEAVES), ("+", JOINS)):
        lines += [
            f"  {sign} {request.node_label(member.node_id)}"
            for member in request.intent_summary.members
            if member.fate == fate
        ]
    summary = request.intent_summary
    lines.append(f"  Holders needed in addition to the service signers: {summary.beside_service}")  # R1
    if request.intent.sign is None:
        lines.append(f"  Operators needed afterwards, across all groups: {summary.operators_needed}")  # R29
    return lines


def _section_lines(intent: Intent, sections: Sequence[FactSection]) -> Iterator[str]:
    """Yield the rows of the whole request, and then the keys, the rows and the content of each payload."""
    batch, payloads = intent.sign, intent.decoded_payloads
    if len(sections) > len(payloads):
        overview, *sections = sections
        yield from _fact_lines(overview.facts, "  ")
    if batch is None:
        return
    positions, root = count(1), next(key for key in intent.expected if key.curve == batch.curve)
    for decoded, section in zip(payloads, sections, strict=True):
        for item in decoded.items:
            public_key = root.child_key(item.path, batch.derivation_rule)
            yield f"  {next(positions)}. with key {path_text(item.path)}, {public_key.hex()}"
            # The tweaks of payloads only lead to the key's own taproot address.
            if item.tweaks and not batch.payloads:
                for tweak in item.tweaks:
                    yield f"     tweaked by {tweak.scalar.hex()}{', x-only' * tweak.x_only}"
                # The tweaked key may be another key of the vault.
                signing_key = tweaked_key(public_key, item.tweaks).Q.encoded
                yield f"     WARNING: THE SIGNING KEY IS {signing_key.hex()}"
        yield from _fact_lines(section.facts, "     ")
        yield from _content_lines(decoded)


def _fact_lines(facts: Iterable[Fact], indent: str) -> Iterator[str]:
    """Yield the lines of rows, without their signed text and bytes, which `_content_lines` quotes."""
    for fact in facts:
        value = (
            f"{fact.value} ({fact.address})" if fact.value and fact.address else fact.value or fact.address
        )
        if value or fact.text:
            yield from _wrap(sanitize(f"{indent}{fact.label}: {value or 'see below'}", None), indent=9)
        if fact.warning:
            yield from _wrap(sanitize(f"{indent}  WARNING: {fact.warning}.", None), indent=9)
        if fact.description:
            yield from _description_lines(fact.description)


def _content_lines(decoded: DecodedPayload) -> list[str]:
    """Return the lines that quote a payload's text or its bytes."""
    text = decoded.text
    shown = [] if text is None else text.split("\n")
    # A memo says nothing about the parts of its transaction that cannot be decoded.
    has_memo = any(map(is_memo, decoded.effects))
    if text is None or (has_memo and not all(map(is_fully_decoded, decoded.effects))):
        shown.append(f"0x{decoded.data.hex()}")
    pieces = [piece for line in shown for piece in _split_untrusted(line)]
    lines = [f"     | {piece}" for piece in pieces[:_MAX_LINES]]
    if len(pieces) > _MAX_LINES:
        lines.append(f"     TRUNCATED: the intent contains the whole message of {len(decoded.data)} bytes.")
    return [*lines, *lookalike_warnings(text or "", "the message")]


def _description_lines(description: CallDescription) -> list[str]:
    """Return the lines of a description. A bar marks every line that has text from the descriptor."""

    def rows(heading: str, entries: Sequence[DescriptionRow]) -> list[str]:
        lines = [f"     {heading}"] if heading and entries else []
        for row in entries:
            lines += quote_untrusted(f"{'  ' * row.depth}{row.label}: {row.value}")
            lines += _wrap(f"       WARNING: {row.warning}.", indent=7) if row.warning else []
        return lines

    heading = f"     Description from the descriptor of {description.contract}. {description.caution}"
    problem = description.problem and f"The descriptor does not fit: {description.problem}."
    texts = filter(None, (description.intent, description.sentence, problem))
    return [
        *_wrap(heading, indent=5),
        *(line for text in texts for line in quote_untrusted(text)),
        *rows("", () if description.fields == description.arguments else description.fields),
        *rows("Addresses that the description leaves out:", description.omitted),
        *(["     All arguments:", *quote_untrusted(description.function)] if description.function else []),
        *rows("", description.arguments),
    ]


def quote_untrusted(text: str) -> list[str]:
    """Return one line of untrusted text as short lines that each start with a bar. Addresses stay whole."""
    safe = sanitize(text, None)
    pieces = textwrap.wrap(safe, _WIDTH, subsequent_indent="  ") if safe.isascii() else _split_untrusted(safe)
    return [f"     | {piece}" for piece in pieces]


def _approver_lines(request: ShownRequest) -> list[str]:
    """Return the lines that say who must approve and who deals."""
    lines = []
    for vote in required_votes(request.intent, request.documents.manifest, request.documents.policy):
        side = "the source group" if vote.side == SOURCE else "the group"
        who = "all" if vote.unanimous else f"{vote.needed}"
        lines += [f"Must approve: {who} of these {len(vote.node_ids)} holders of {side}:"]
        lines += [f"  - {request.node_label(node_id)}" for node_id in vote.node_ids]
    if people := outside_approvals_needed(request.intent, request.documents.policy):
        lines += [f"Must also approve: {people} of the Main holders and listed approvers outside that group."]
    source = request.intent.source
    if request.intent.makes_shares and source is not None:
        group = f"{source.role}, {source.threshold} of {source.participants}"
        if request.documents.context.in_bulk:
            group = f"the source group ({group})"
        else:
            group = f"group {source.group_id} ({group}, epoch {source.epoch})"
        lines += _wrap(f"Dealers: {source.threshold} of the eligible holders of {group}.")
    return lines


def lookalike_warnings(text: str, where: str) -> list[str]:
    """Return a warning if a word mixes alphabets, since its letters may imitate other letters."""
    mixed = [ascii(word)[1:-1] for word in sanitize(text, None).split() if mixes_alphabets(word)]
    return [f"WARNING: LOOK-ALIKE CHARACTERS in {where}: {', '.join(mixed)}"] if mixed else []


def _wrap(text: str, indent: int = 4) -> list[str]:
    """Wrap the node's own text for a terminal. `indent` applies to all lines but the first."""
    return textwrap.wrap(text, _COLUMNS, subsequent_indent=" " * indent, break_on_hyphens=False)


def _split_untrusted(text: str) -> list[str]:
    """Sanitise untrusted text, and split it into lines that are too short for a terminal to wrap.

    After a wrap by the terminal, the text could pass for this node's own output.
    """
    safe = sanitize(text, None)
    width = _WIDTH if safe.isascii() else _WIDTH // 2  # Other characters may be two columns wide.
    return [safe[at : at + width] for at in range(0, len(safe), width)] or [""]


def _untrusted_row(name: str, text: str) -> list[str]:
    """Return a labelled row of untrusted text, continued on further rows if it is long."""
    first, *more = _split_untrusted(text)
    return [*_row(name, first), *(line for piece in more for line in _row("", piece))]


def _row(name: str, value: str) -> list[str]:
    return [f"{name:<13}{value}"]
