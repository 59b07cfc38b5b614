"""The template filter that renders the sentence of an audit event."""

from collections.abc import Iterable

from django import template
from django.utils.html import format_html, format_html_join
from django.utils.safestring import SafeString

from quorate.console.audit.audit_events import Phrase
from quorate.console.templatetags.quorate import neutral

register = template.Library()


@register.filter
def linked_phrases(phrases: Iterable[Phrase]) -> SafeString:
    """Render each phrase as untrusted text, and as a link if it has a page."""
    return format_html_join("", "{}", ((_render(phrase),) for phrase in phrases))


def _render(phrase: Phrase) -> SafeString:
    text = neutral(phrase.text)
    return format_html('<a href="{}">{}</a>', phrase.url, text) if phrase.url else text
