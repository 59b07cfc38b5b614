"""The text of a notification about a request: the node's own description, short enough for a phone (R33)."""

from bisect import bisect_right
from collections.abc import Sequence
from dataclasses import dataclass
from itertools import accumulate, chain

from chains.decoders.effects import AllowanceEffect, PaymentEffect, TextEffect
from signers.errors import sanitize
from signers.workflow.requests.request_description import ShownRequest, lookalike_warnings
from wire.summaries.approval_summary import list_all_warnings
from wire.summaries.changes import group_members
from wire.summaries.documents import ChangeRow
from wire.summaries.effects import MAX_SUMMARY_PHRASES, describe_effect
from wire.summaries.policy_changes import LOOKALIKE

# ntfy turns a longer message into an attachment, or refuses it.
MAX_NOTIFICATION_BYTES = 4096
# The rest of a notification is reserved for the confirmation code, the advice and the link.
_MAX_BYTES = 3300
# If the text is too long, the summary and each warning are cut to these sizes.
_SUMMARY_BYTES, _WARNING_BYTES = 500, 400
_ELLIPSIS = " ..."


@dataclass(frozen=True)
class NotificationText:
    """The description of a request for a notification. `is_complete` is false if it had to be shortened."""

    text: str
    is_complete: bool


def build_notification(request: ShownRequest) -> NotificationText:
    """Return the notification text for a request."""
    summary, book = request.intent_summary, request.documents.book
    effects = list(chain.from_iterable(decoded.effects for decoded in request.intent.decoded_payloads))
    details = []
    if len(effects) > MAX_SUMMARY_PHRASES:
        # The summary leaves out some of the effects.
        details += [f"* {describe_effect(effect, book)}" for effect in effects]
    details += [
        f"> {line}"
        for effect in effects
        if isinstance(effect, TextEffect)
        for line in _sanitized_lines(effect.text)
    ]
    details += [_describe_change(change) for change in summary.changes if not change.alarm]
    for label, members in group_members(request.intent, summary.members).items():
        details.append(f"{label}: {', '.join(_node_label(request, each.node_id) for each in members)}")
    alarms = [change for change in summary.changes if change.alarm]
    general, of_rows = list_all_warnings(summary)
    cautions = [*request.warnings, *(f"Warning: {caution}" for caution in general)]
    details += [f"Warning: {sanitize(text)}" for text in of_rows]
    texts = (effect.text for effect in effects if isinstance(effect, TextEffect))
    details += [warning for text in texts for warning in lookalike_warnings(text, "the message")]
    text = "\n".join([summary.sentence, *map(_describe_change, alarms), *details, *cautions])
    if len(text.encode()) <= _MAX_BYTES:
        return NotificationText(text, is_complete=True)
    addresses = {effect.to for effect in effects if isinstance(effect, PaymentEffect)}
    addresses |= {effect.spender for effect in effects if isinstance(effect, AllowanceEffect)}
    if count := sum(book.find_lookalike(address) is not None for address in addresses):
        cautions.append(
            f"Warning: {count} of the addresses look like entries in the address book, but are different."
        )
    return NotificationText(_abridge(summary.sentence, cautions, alarms), is_complete=False)


def _abridge(summary: str, cautions: Sequence[str], alarms: Sequence[ChangeRow]) -> str:
    """Return the summary and the warnings without the details.

    An address book can have 200 new entries, each with an alarm. These come last, and those that do not fit
    are only counted.
    """
    ordered = sorted(alarms, key=lambda alarm: (alarm.in_book, LOOKALIKE not in alarm.after))
    others = [_describe_change(alarm) for alarm in ordered if not alarm.in_book]
    warnings = [*others, *dict.fromkeys(cautions)]
    entries = [_describe_change(alarm) for alarm in ordered if alarm.in_book]
    end = "This notification was shortened. Your node shows the whole request."
    bytes_left = _MAX_BYTES - _SUMMARY_BYTES - len(end) - 200
    # Each warning gets an equal part, so that none is lost.
    warning_bytes = min(_WARNING_BYTES, bytes_left // max(len(warnings), 1) - 1)
    lines = [truncate(warning, warning_bytes) for warning in warnings]
    bytes_left -= sum(len(line.encode()) + 1 for line in lines)
    lines += (shown := _fit(entries, bytes_left))
    if entries := entries[len(shown) :]:
        lookalikes = sum(LOOKALIKE in entry for entry in entries)
        lines.append(
            f"WEAKENS PROTECTION: {len(entries)} more new or changed entries in the address book"
            + (f", of which {lookalikes} look like a known address." if lookalikes else ".")
        )
    return "\n".join([truncate(summary, _SUMMARY_BYTES), *lines, end])


def _fit(lines: Sequence[str], size: int) -> Sequence[str]:
    """Return the first lines that together have at most `size` bytes."""
    return lines[: bisect_right([*accumulate(len(line.encode()) + 1 for line in lines)], size)]


def truncate(text: str, size: int) -> str:
    """Return the text, cut to at most `size` bytes of UTF-8."""
    data = text.encode()
    if len(data) <= size:
        return text
    return data[: size - len(_ELLIPSIS)].decode(errors="ignore") + _ELLIPSIS


def _describe_change(change: ChangeRow) -> str:
    return f"{'WEAKENS PROTECTION: ' * change.alarm}{change.what}: {change.before} -> {change.after}"


def _node_label(request: ShownRequest, node_id: str) -> str:
    if node_id == request.own_id:
        return "your node"
    pin = request.pins.get(node_id)
    return sanitize(pin.label) if pin else request.node_label(node_id)


def _sanitized_lines(text: str) -> list[str]:
    """Split untrusted text into sanitised lines, so that it cannot pass for this node's own text."""
    return [sanitize(line, None) for line in text.split("\n")]
