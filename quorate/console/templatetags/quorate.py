"""Template filters for untrusted text, display labels and times."""

import re
from datetime import datetime
from html import escape

from django import template
from django.utils import timezone
from django.utils.html import format_html
from django.utils.safestring import SafeString, mark_safe

from foundation.audit.display_names import name_actors
from quorate.console.display.fingerprints import node_fingerprint
from quorate.console.payments import payment_status
from quorate.webhooks.representation import show_url
from tss.models import TssRequest
from tss.reports import labels
from tss.representation import compatible_status
from vaults.representation import is_online, is_outdated
from vaults.time_zones import current_time_zone
from vaults.untrusted_text import SanitizedText, sanitize_text

register = template.Library()
register.filter("name_of", labels.label_for)
register.filter("as_sentence", labels.as_sentence)
register.filter("title_of", labels.request_title)
register.filter("status_of", payment_status.request_status)
register.filter("api_status", compatible_status)
register.filter("is_online", is_online)
register.filter("is_outdated", is_outdated)
register.filter("node_fingerprint", node_fingerprint)
register.filter("shown_to", show_url)
register.simple_tag(current_time_zone, name="time_zone")
_TIME = re.compile(r"(\d{4}-\d\d-\d\d \d\d:\d\d(?::\d\d)?) UTC")


@register.filter
def neutral(text: str) -> SafeString:
    """Render untrusted text: escaped, in its own writing direction, with deceptive characters marked."""
    return pieces(sanitize_text(str(text)))


@register.filter
def pieces(text: SanitizedText) -> SafeString:
    """Render text that has already been sanitised, in the same way as the `neutral` filter."""
    runs = (f"<mark>{escape(x.text)}</mark>" if x.suspicious else escape(x.text) for x in text.pieces)
    return SafeString(f"<bdi>{''.join(runs)}</bdi>")


@register.filter
def plain(sentence: str) -> SafeString:
    """Render a sentence that was written for API clients in the console's own terms.

    The sentence may contain user-supplied names, so it is treated as untrusted text.
    """
    # Mark up the times in the sentence, so that they are shown in the page's time zone.
    # It is already escaped.
    return mark_safe(  # noqa: S308
        _TIME.sub(
            _render_matched_time, pieces(sanitized(labels.humanize_sentence(name_actors(str(sentence)))))
        )
    )


def _render_matched_time(match: re.Match[str]) -> str:
    try:
        return moment(datetime.fromisoformat(f"{match[1]}+00:00"))
    except ValueError, OverflowError:
        return match[0]  # A user's text only looks like a time.


@register.filter
def named(sentence: str, request: TssRequest) -> SafeString:
    """Render a request's summary with names instead of ids."""
    return pieces(sanitized(labels.replace_ids_with_names(sentence, request)))


@register.filter
def sanitized(text: str) -> SanitizedText:
    """Sanitise untrusted text without truncating it, because the end of what is approved matters too."""
    return sanitize_text(text, len(text))


@register.filter
def moment(time: datetime) -> SafeString:
    """Render a time in the page's time zone, with that zone's abbreviation."""
    local = timezone.localtime(time)
    zone = re.sub("^(?=[+-])", "UTC", f"{local:%Z}")
    return format_html('<time datetime="{}">{} {}</time>', time.isoformat(), f"{local:%Y-%m-%d %H:%M}", zone)
