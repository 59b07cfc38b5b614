"""The template backend, which reveals deceptive characters in all the text that a page shows.

Users' text also reaches pages in titles, form choices, error messages and Django's own tables, where no
template can apply the filter `neutral`. The values of fields stay unchanged, because forms send them back.
"""

import re
from html import escape, unescape
from pathlib import Path
from typing import Any

from django.template.backends.django import DjangoTemplates, Template
from django.utils.safestring import SafeString

from vaults.untrusted_text import reveal

_PACKAGE = Path(__file__).parents[2]
# Templates escape angle brackets and quotes in all values, so those that remain are markup.
_TOKEN = re.compile(r"<(?P<raw>textarea|script|style)\b.*?</(?P=raw)>|(?P<tag><[^>]*>)|[^<]+", re.DOTALL)
_ATTRIBUTE = re.compile(r'\s([\w-]+)="([^"]*)"')
_SHOWN_ATTRIBUTES = ("alt", "aria-label", "label", "placeholder", "title")
_UNUSUAL_CHARACTER = re.compile(r"[^ -~\t\r\n]")


class SanitizingTemplates(DjangoTemplates):
    def get_template(self, template_name: str) -> Any:
        found: Any = super().get_template(template_name)
        # A project that extends these settings has templates of its own, which need not be HTML.
        is_page = template_name.startswith("admin/") or Path(found.origin.name).is_relative_to(_PACKAGE)
        return _SanitizedPage(found.template, self) if is_page else found


class _SanitizedPage(Template):
    def render(self, context: Any = None, request: Any = None) -> SafeString:
        return SafeString(_TOKEN.sub(_reveal_token, super().render(context, request)))


def _reveal_token(token: re.Match[str]) -> str:
    if token["raw"] or not _UNUSUAL_CHARACTER.search(token[0]):
        return token[0]
    return _ATTRIBUTE.sub(_reveal_attribute, token[0]) if token["tag"] else _reveal_escaped(token[0])


def _reveal_attribute(attribute: re.Match[str]) -> str:
    name, value = attribute.groups()
    return f' {name}="{_reveal_escaped(value)}"' if name in _SHOWN_ATTRIBUTES else attribute[0]


def _reveal_escaped(html: str) -> str:
    # The letters of "&quot;" would make a quoted Cyrillic word look like a mix of alphabets.
    text = unescape(html)
    revealed = reveal(text)
    return html if revealed == text else escape(revealed)
