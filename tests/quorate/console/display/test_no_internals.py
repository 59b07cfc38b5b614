"""No page of the console or of the admin's table of requests shows an internal name in place of words."""

import re
from html import unescape
from itertools import product

import pytest
from django.urls import get_resolver, reverse

from tests.quorate.console.busy import make_busy
from tests.quorate.console.conftest import recently_logged_in
from tests.quorate.console.forms.form_urls import ids_of_objects
from tests.vaults.api.endpoints import patterns
from tss.models import TssRequest
from vaults.models import Group, Vault

INTERNALS = {
    "label": r"\b(?:member|api_key|rpc_key|read_token|user|node|system|vault|group|tss_request):[\w-]+",
    # A ceremony's diagram measures its rounds in "ms", for which no other words exist.
    "milliseconds": r"\b1\d{12}\b|\(milliseconds\)|\d milliseconds\b",
    "role": r"\brobots?\b",
    "type": r"\b(?:KeyGen\w*|PolicyChange|RoleChange|Reshare|(?:Main|Signing|Recovery)Group)\b",
    "path": r"\w\[\d+\]",
    # A code in parentheses follows the sentence that explains it, and is what people look up in the manual.
    "code": r"(?<![\w/=.(-])[a-z]+(?:_[a-z]+)+\b(?![\w/=-]|\.\w)",
}
# Text that is marked as code is meant for programs, and the collapsed database row is raw on purpose.
_NOT_PROSE = re.compile(
    r'<(script|style|pre|code|textarea)\b.*?</\1>|<fieldset class="module aligned collapse".*?</fieldset>'
    # These show the API's own values beside the words.
    r'|<span class="q-api".*?</span>|<dd class="q-mono">\w+</dd>',
    re.S,
)
_PARAMETER = re.compile(r"<\w+:(\w+)>")


def find_internals(html):
    text = " ".join(unescape(re.sub(r"<[^>]*>", " ", _NOT_PROSE.sub(" ", html))).split())
    return {
        (kind, match[0]): text[max(0, match.start() - 50) : match.end() + 30]
        for kind, pattern in INTERNALS.items()
        for match in re.finditer(pattern, text)
    }


def list_addresses(ids):
    """Yield each page's pattern with its addresses: one for every request, vault and group."""
    values = {name: [value] for name, value in ids.items()} | {
        "request_id": TssRequest.objects.values_list("pk", flat=True),
        "vault_id": Vault.objects.values_list("pk", flat=True),
        "group_id": Group.objects.values_list("pk", flat=True),
    }
    for path, _ in patterns(get_resolver()):
        names = _PARAMETER.findall(path)
        is_table = re.match(r"admin/\w+/\w+/(?:$|add/|<path:)", path) and not path.startswith("admin/desk/")
        is_page = path.startswith(("admin/", "account/")) and not re.search(
            r"log(?:in|out)|live/|\^|\(|\.", path
        )
        # The pages of an account that take an id are JSON, and need a passkey.
        if is_page and not is_table and not (names and path.startswith("account/")):
            for chosen in product(*(values[name] for name in names)):
                yield path, "/" + _PARAMETER.sub("{}", path).format(*chosen)
    yield "table", reverse("admin:tss_tssrequest_changelist")
    yield from (("row", reverse("admin:tss_tssrequest_change", args=[pk])) for pk in values["request_id"])


@pytest.mark.parametrize(
    "text", ["by member:f6c4-92", "at 1795253880434", "a robot", "rule[1].hours", "Refused: refresh_needed:"]
)
def test_each_kind_of_internal_is_recognised(text):
    assert find_internals(f"<p>{text}</p>")
    assert not find_internals(f"<code>{text}</code>")


@pytest.mark.timeout(600)
def test_no_page_of_a_busy_coordinator_shows_internals(db):
    coordinator, ended = make_busy()
    browser, found, seen = recently_logged_in("ann"), {}, set()
    for pattern, address in list_addresses(ids_of_objects(coordinator, ended)):
        response = browser.get(address)
        if response.status_code == 200 and response["Content-Type"].startswith("text/html"):
            seen.add(pattern)
            found |= {key: (pattern, text) for key, text in find_internals(response.text).items()}
    # The admin's rows show the API's types and statuses on purpose.
    found = {
        key: place for key, place in found.items() if key[0] != "type" or place[0] not in ("table", "row")
    }
    assert not found, "\n".join(map(str, found.items()))
    assert len(seen) > 90
