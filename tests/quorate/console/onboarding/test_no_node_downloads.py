"""The coordinator never serves the node's program or links to it, because that program sees a key share."""

import re
from html import unescape
from pathlib import Path
from urllib.parse import urlsplit

import pytest
from django.contrib.staticfiles.finders import get_finders
from django.urls import reverse

import quorate
from quorate.console.address_book.presets import PRESETS
from tests.quorate.console.browsing import page_urls
from tests.quorate.console.conftest import recently_logged_in
from tests.quorate.console.forms.form_urls import urls_of_forms

_PROGRAM = re.compile(r"\.(zip|whl|exe|msi|dmg|pkg|tgz|gz|xz|pyz|ps1|sh)\b|pipx? install|git clone", re.I)
# These name the issuers of tokens, and the namespace of SVG.
_CITATIONS = {preset.source.url for preset in PRESETS if preset.source} | {"http://www.w3.org/2000/svg"}


def assert_offers_no_program(text, where):
    assert not _PROGRAM.search(text), where
    for url in set(re.findall(r"https?://\w[^\s\"'<>]*", unescape(text))) - _CITATIONS:
        # The last host is that of a webhook which the test has added.
        assert urlsplit(url).hostname in ("testserver", "localhost", "127.0.0.1", "a.example"), (where, url)


@pytest.mark.story
def test_no_page_or_email_offers_a_software_download(keyed, ada, ann, smtp, sweep, settings):
    settings.QUORATE = settings.QUORATE | {"SITE_URL": "http://testserver"}
    request = keyed.request(type="Refresh")
    forms = urls_of_forms(keyed, request)
    vault = {"name": "Payroll", "holders": "ada,ben@example.com", "threshold": 2, "network": "chain 1"}
    responses = [ada.post(forms["set_up_vault"], vault), ada.post(forms["new_node"], {"name": "server"})]
    sweep()
    assert_offers_no_program(smtp.wait_for("ben@example.com").get_content(), "invitation")
    ben = recently_logged_in("ben@example.com")
    responses += ben.post(forms["own_node"]), ben.get("/account/passkeys"), ben.get(reverse("admin:setup"))
    responses += [*(ada.get(url, follow=True) for url in forms.values()), *map(ann.get, page_urls(request))]
    for response in responses:
        assert response.status_code == 200
        assert_offers_no_program(b"".join(response).decode(), response.request["PATH_INFO"])


def test_no_template_or_static_file_offers_a_software_download():
    templates = list(Path(quorate.__file__).parent.rglob("*.html"))
    assert templates
    for template in templates:
        assert_offers_no_program(template.read_text(), template)
    served = {Path(name).suffix for finder in get_finders() for name, _ in finder.list(["LICENSE*"])}
    assert served <= {
        ".css",
        ".js",
        ".svg",
        ".txt",
        ".md",
        ".map",
        ".png",
        ".eot",
        ".ttf",
        ".woff",
        ".woff2",
        ".ico",
    }
