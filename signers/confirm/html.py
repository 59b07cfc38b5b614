"""What the node's page is made of: requests, responses, and HTML in which the text of others is only text."""

from collections.abc import Mapping
from dataclasses import dataclass, field
from html import escape
from urllib.parse import parse_qs

from mpc.encoding import tagged_hash
from signers.errors import NodeError, plain

STYLE = """
:root { color-scheme: light dark; --text: #22303a; --quiet: #566470; --page: #f5f7f8; --card: #fff;
  --line: #d3dce1; --link: #1b6079; --act: #1f4e5f; --on-act: #fff; --mind: #fdf0d3; --done: #d8f0e0; }
* { box-sizing: border-box; }
body { margin: 0; font: 1rem/1.5 system-ui, sans-serif; overflow-wrap: anywhere; color: var(--text);
  background: var(--page); }
header { background: #1f4e5f; color: #fff; padding: .75rem 1rem; }
header a { color: #fff; font-weight: 600; text-decoration: none; }
header span { color: #dceaf0; margin-inline-start: .75rem; }
main { margin: 0 auto; max-width: 46rem; padding: 1rem; }
h1 { font-size: 1.5rem; margin: .5rem 0 1rem; } h2 { font-size: 1.125rem; margin: 0 0 .5rem; }
a { color: var(--link); }
section { background: var(--card); border: 1px solid var(--line); border-radius: 10px; padding: 1rem 1.25rem;
  margin: 0 0 1rem; }
ul { list-style: none; margin: 0; padding: 0; } li + li { border-top: 1px solid var(--line); }
li { padding: .6rem 0; } li a { font-weight: 600; }
pre { white-space: pre-wrap; overflow-wrap: anywhere; font-size: .875rem; }
label { display: block; margin: .75rem 0; font-weight: 600; }
input, select { display: block; width: 100%; min-height: 44px; margin-top: .25rem; padding: .5rem;
  font: inherit; font-weight: 400; color: inherit; background: var(--card); border: 1px solid var(--quiet);
  border-radius: 6px; }
button { min-height: 48px; padding: .5rem 1.5rem; font: inherit; font-weight: 600; cursor: pointer;
  color: inherit; background: var(--card); border: 2px solid var(--act); border-radius: 8px; }
button.yes { background: var(--act); color: var(--on-act); }
strong.code { font-family: ui-monospace, monospace; }
.words { columns: 3; margin: .5rem 0 1rem; padding-inline-start: 2rem; font-size: 1.0625rem;
  font-weight: 600; }
.words li { list-style: decimal; padding: .2rem 0; border: 0; }
section > p:first-child, h2 + p { margin-top: 0; } section > p:last-child { margin-bottom: 0; }
.say { font-size: 1.1875rem; white-space: pre-wrap; }
.quiet { color: var(--quiet); font-weight: 400; }
h2 .quiet { font-size: 1rem; }
.mind { background: var(--mind); color: #4d3800; border-radius: 6px; padding: .5rem .75rem; }
.done { background: var(--done); color: #123d26; border-radius: 6px; padding: .5rem .75rem; }
@media (max-width: 30rem) { .words { columns: 2; } }
.two { display: grid; grid-template-columns: 1fr 1fr; gap: 1rem; align-items: end; }
.two button { width: 100%; }
:focus-visible { outline: 3px solid #c07000; outline-offset: 2px; }
@media (prefers-color-scheme: dark) { :root { --text: #e6ecef; --quiet: #aebbc2; --page: #11181c;
  --card: #1a2429; --line: #2c3a42; --link: #8fcbe2; --act: #5fb2d0; --on-act: #0c1316; } }
"""


@dataclass(frozen=True)
class Request:
    """path: with the query; headers: Host, Origin, Sec-Fetch-Site, Sec-Fetch-Mode and Cookie, "" where one is
    missing."""

    method: str
    path: str
    headers: Mapping[str, str]
    body: bytes = b""


@dataclass(frozen=True)
class Response:
    status: int
    text: str
    headers: Mapping[str, str] = field(default_factory=dict)
    type: str = "text/html; charset=utf-8"


def fields(text: str) -> dict[str, str]:
    """The first value of each field of a form or a query; what is neither has none."""
    try:
        found = parse_qs(text, max_num_fields=10)
    except ValueError:
        return {}
    return {name: values[0] for name, values in found.items()}


def safe(text: str) -> str:
    """Text of others, in one line."""
    return escape(plain(text))


def shown_hash(*parts: str | bytes) -> str:
    """Return the hash that a form carries of what its page displayed.

    Another tab can load the same page in the meantime, and the coordinator can give it other contents.
    """
    return tagged_hash(
        "quorate/page-contents/v1", *(each.encode() if isinstance(each, str) else each for each in parts)
    ).hex()


def page_changed() -> NodeError:
    return NodeError(
        "page_too_old", "this is no longer what the page showed: load it again, and compare once more"
    )


def words(text: str) -> str:
    """Twelve, as people read them out: by number."""
    return f'<ol class="words">{" ".join(f"<li>{word}</li>" for word in text.split())}</ol>'


def to(path: str, headers: Mapping[str, str] | None = None) -> Response:
    return Response(303, "", {"Location": path, **(headers or {})})


def page(status: int, title: str, content: str) -> Response:
    return Response(
        status,
        f'<!doctype html><html lang="en"><head><meta charset="utf-8"><title>{title}</title>'
        '<meta name="viewport" content="width=device-width, initial-scale=1">'
        '<link rel="stylesheet" href="/style.css"><script src="/session.js" defer></script></head>'
        '<body><header><a href="/">Your node</a><span>on this machine</span></header>'
        f"<main><h1>{title}</h1>{content}</main></body></html>",
    )


def section(title: str, content: str, beside: str = "") -> str:
    """title: and what stands beside it."""
    more = f' <span class="quiet">{beside}</span>' if beside else ""
    return f'<section aria-label="{title}"><h2>{title}{more}</h2>{content}</section>'


class Forms:
    """Forms of one session: each carries its token."""

    def __init__(self, token: str) -> None:
        self.token = token

    def form(self, action: str, content: str, **hidden: str) -> str:
        values = {"token": self.token, **hidden}
        inputs = (
            f'<input type="hidden" name="{name}" value="{escape(value)}">' for name, value in values.items()
        )
        return f'<form method="post" action="{action}">{"".join(inputs)}{content}</form>'

    def compared(self, action: str, button: str, **hidden: str) -> str:
        """For who has compared words; `how` is kept with what they trust from then on."""
        how = "".join(f"<option>{each}</option>" for each in ("by telephone", "in person", "by video"))
        choice = f'<label>How did you compare? <select name="how">{how}</select></label>'
        return self.form(action, f'{choice}<button class="yes">{button}</button>', **hidden)
