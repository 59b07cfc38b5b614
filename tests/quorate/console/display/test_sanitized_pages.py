"""No page shows a deceptive character unmarked, whichever way the text took to get there."""

import re

import pytest
from django import forms
from django.template.loader import render_to_string
from django.urls import reverse

from quorate.payments.models import WatchedAddress
from tests.quorate.console.browsing import page_urls
from tests.quorate.console.forms.form_urls import urls_of_forms
from tss.services import cancel_request
from vaults.models import ApiKey, Member, Node, Organisation, Vault

LOOKALIKE, REVEALED = "Tre\u0430sury", "Tre[U+0430]sury"


def test_titles_choices_errors_and_tables_reveal_a_lookalike_letter(coordinator, ada):
    Vault.objects.update(name=LOOKALIKE)
    for url, shown in {
        reverse("admin:vault", args=[coordinator.vault.pk]): f"<title>Overview of vault {REVEALED}",
        reverse("admin:requests"): f"{REVEALED}</option>",
        f"{reverse('admin:requests')}?type={LOOKALIKE}": f"{REVEALED} is not one of",
        reverse("admin:vaults_vault_changelist"): REVEALED,
    }.items():
        page = ada.get(url).text
        assert (shown in page, LOOKALIKE in page) == (True, False), url


def test_fields_keep_what_was_typed(coordinator, ada):
    url = reverse("desk:set_up_vault", args=[coordinator.organisation.pk])
    page = ada.post(url, {"name": LOOKALIKE, "holders": LOOKALIKE}).text
    assert f'value="{LOOKALIKE}"' in page
    assert f"{LOOKALIKE}</textarea>" in page


@pytest.mark.parametrize(
    ("text", "shown"),
    [
        ("<b>\u202e&lt;", "&lt;b&gt;[U+202E]&amp;lt;"),
        ("a" + "\u0301" * 3, "a\u0301\u0301[U+0301]"),
        ('{"name":"Кошелёк"} <Кошелёк>', "&quot;Кошелёк&quot;} &lt;Кошелёк&gt;"),
        ("Zürich, 2\xa0days", "Zürich, 2\xa0days"),
    ],
)
def test_markup_stays_escaped_and_honest_text_stays_readable(text, shown):
    assert shown in render_to_string("400.html", {"reason": text})


def test_a_label_for_screen_readers_is_sanitised():
    context = {"filters": forms.Form()}
    context["filters"].fields["name"] = forms.CharField(widget=forms.TextInput({"aria-label": LOOKALIKE}))
    assert f'aria-label="{REVEALED}"' in render_to_string("console/parts/filters.html", context)


@pytest.mark.story
def test_no_page_or_form_shows_a_lookalike_name(keyed, ada):
    request = keyed.request(type="Refresh", description=LOOKALIKE)
    cancel_request(actor=keyed.actor, request=request)
    urls = [*page_urls(request), *urls_of_forms(keyed, request).values()]
    WatchedAddress.objects.update(label=LOOKALIKE)
    for model in (ApiKey, Member, Node, Organisation, Vault):
        for number, key in enumerate(model.objects.values_list("pk", flat=True)):
            model.objects.filter(pk=key).update(name=f"{LOOKALIKE} {number}")
    for url in urls:
        response = ada.get(url)
        if response["Content-Type"].startswith("text/html"):
            assert LOOKALIKE not in re.sub(' value="[^"]*"', "", response.text), url
