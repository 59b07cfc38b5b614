"""HTTP responses of the node's page, rendered from Jinja2 templates with autoescaping.

Templates receive plain values and never mark one as safe. Text from outside the node also passes the filter
`sanitize`, which replaces invisible characters and marks that change the writing direction.
"""

import re
import secrets
from collections.abc import Callable, Mapping, Sequence
from dataclasses import dataclass, field, replace
from pathlib import Path
from typing import IO

from jinja2 import Environment, FileSystemLoader, StrictUndefined

from signers.errors import format_utc, sanitize
from wire.holders.fingerprint import grouped_code

TEMPLATES = Environment(
    loader=FileSystemLoader(Path(__file__).with_name("templates")),
    autoescape=True,
    undefined=StrictUndefined,
    trim_blocks=True,
    lstrip_blocks=True,
    # An upgrade replaces the files, but a running process must keep the templates that match its code.
    auto_reload=False,
)
TEMPLATES.filters.update(sanitize=sanitize, grouped_code=grouped_code)
TEMPLATES.filters["format_utc"] = format_utc
# An error in policy.toml has a path such as rule[1].hours, but the page counts the rules from 1.
TEMPLATES.filters["name_rules"] = lambda text: re.sub(
    r"\brule\[(\d{1,6})\]\.(\w+)[\w.\[\]]*", lambda x: f"`{x[2]}` of rule {int(x[1]) + 1}", sanitize(text)
)
for _name in TEMPLATES.list_templates():
    TEMPLATES.get_template(_name)


@dataclass(frozen=True)
class PageResponse:
    """An HTTP response. The server adds the security headers.

    If `file` is set, the server sends its contents instead of `text`, and closes it.
    """

    status: int
    text: str
    headers: Mapping[str, str] = field(default_factory=dict)
    content_type: str = "text/html; charset=utf-8"
    file: IO[bytes] | None = None
    upload_path: str = ""  # The page has a form that sends a file to this path.

    def reloading(self, is_waiting: bool = True) -> PageResponse:
        """Return the response such that the browser loads it again shortly, if the page `is_waiting`."""
        return replace(self, headers={**self.headers, "Refresh": "2"}) if is_waiting else self


@dataclass(frozen=True, repr=False)
class PageRenderer:
    """A factory of responses whose links, forms and redirects stay inside one browser session.

    The attributes are empty if the browser is not logged in. `desktop` is what the desktop app adds to every
    page: the step of the wizard, and notices. Each of the `alerts` is a text, with a link's name and path.
    `typed` has the fields of the form that is being answered, and `refusal` says why it did nothing.
    """

    path_prefix: str = ""
    csrf_token: str = ""
    desktop: Mapping[str, object] = field(default_factory=dict)
    alerts: Sequence[tuple[str, str, str]] = ()
    typed: Mapping[str, str] = field(default_factory=dict)
    refusal: str = ""
    mac_subject: Callable[[str, Mapping[str, str]], str] = lambda _path, _fields: ""

    def render(self, template: str, status: int = 200, **context: object) -> PageResponse:
        text = TEMPLATES.get_template(template).render(
            context,
            prefix=self.path_prefix,
            csrf_token=self.csrf_token,
            desktop=self.desktop,
            alerts=self.alerts,
            typed=self.typed,
            refusal=self.refusal,
            mac_subject=self.mac_subject,
            once=secrets.token_hex(16),
        )
        return PageResponse(status, text)

    def message(self, status: int, title: str, text: str) -> PageResponse:
        """Return a page that has only a title and one paragraph."""
        return self.render("message.html", status, title=title, text=text)

    def redirect(self, path: str, headers: Mapping[str, str] | None = None) -> PageResponse:
        return PageResponse(303, "", {"Location": self.path_prefix + path, **(headers or {})})
