"""Long input is measured first, or is processed at a cost that is not quadratic. No test measures time."""

import json
import unicodedata
from itertools import pairwise
from random import Random
from unittest.mock import AsyncMock, Mock

import pytest
from asgiref.sync import async_to_sync
from django import forms
from django.urls import get_resolver

from config.middleware.body_limit import BodyLimitMiddleware
from config.middleware.field_limit import DOCUMENT_FIELDS
from quorate.accounts.models import LoginTries
from quorate.rpc import transactions
from quorate.rpc.errors import RpcError
from signers.checks.holders import roster
from signers.hd_keys import is_mnemonic
from vaults.errors import ServiceError
from vaults.policy_input import normalize_rules
from vaults.text_validation import validate_name
from wire import typed_input
from wire.codec.canonical_json import CanonicalError, parse_json
from wire.policy.address_book import AddressBook
from wire.user_input import MAX_TYPED_LENGTH, UserInputError, normalize, password_forms

pytestmark = pytest.mark.security

FORMS = ("NFC", "NFD", "NFKC", "NFKD")
ACCENTS = "a" + "\u0301" * 1000 + "\u0316" * 1000
# U+0F73 and U+FF9E are not combining marks, but they decompose into such marks.
MARKS = "\u0301\u0316\u0323\u0344\u0345\u0f73\uff9e"
python_normalize = unicodedata.normalize


@pytest.fixture
def no_slow_sorting(monkeypatch):
    """Fail if any code, also a library's, lets Python sort the marks of a long text."""

    def checked(form, text):
        parts = "".join(python_normalize(f"{form[:-1]}D", each) for each in text)
        assert len(text) <= 256 or not any(a > b > 0 for a, b in pairwise(map(unicodedata.combining, parts)))
        return python_normalize(form, text)

    monkeypatch.setattr(unicodedata, "normalize", checked)


@pytest.mark.parametrize("form", FORMS)
def test_normalization_gives_the_result_of_python(form, no_slow_sorting):
    random = Random(1)
    for alphabet in (MARKS, "\u0f73", MARKS + "ae \u1ec7\u1100\u1161\u11a8\uac00\ufdfa\u0b47\u0b3e\ud800"):
        for length in (0, 255, 256, 257, *range(500, 520)):
            text = "e" + "".join(random.choices(alphabet, k=length))
            assert normalize(form, text) == python_normalize(form, text)


@pytest.mark.released
def test_a_password_with_many_accents_keeps_the_forms_that_releases_stored(no_slow_sorting):
    password = ACCENTS * 6
    expected = (python_normalize("NFC", password), password, python_normalize("NFD", password))
    assert password_forms(password) == expected


@pytest.mark.django_db
def test_accents_stall_no_login_json_body_or_mnemonic(client, no_slow_sorting):
    assert client.post("/account/login", {"username": ACCENTS, "password": "x"}).status_code == 403
    assert parse_json(json.dumps([ACCENTS]).encode(), compose=True) == [python_normalize("NFC", ACCENTS)]
    assert not is_mnemonic([ACCENTS] * 12)


@pytest.mark.django_db
def test_a_long_field_does_not_reach_its_view(client):
    longest = "a" * MAX_TYPED_LENGTH
    for send in (client.get, client.post):
        response = send("/account/login", {"username": [f"{longest}a", "ann"]})
        assert response.status_code == 400
        assert "“username” has more than 10,000 characters" in response.text
    assert not LoginTries.objects.exists()
    assert client.post("/account/login", {"username": longest, "password": longest * 2}).status_code == 403


def test_every_field_that_allows_longer_text_is_listed_as_a_document():
    assert get_resolver().url_patterns
    classes = [forms.Form]
    for each in classes:
        classes.extend(each.__subclasses__())
    fields = [field for each in classes for field in each.base_fields.items()]
    long = {name for name, field in fields if (getattr(field, "max_length", 0) or 0) > MAX_TYPED_LENGTH}
    assert {"rows"} <= long <= DOCUMENT_FIELDS


@pytest.mark.parametrize(
    ("parse", "text", "arguments"),
    [
        (typed_input.normalize_name, "Ann", ()),
        (typed_input.parse_address, "0x" + "1" * 40, ("chain 1",)),
        (typed_input.parse_amount, "1", (6,)),
    ],
)
def test_typed_text_is_measured_before_it_is_cleaned(parse, text, arguments):
    assert parse(text.ljust(MAX_TYPED_LENGTH), *arguments)
    with pytest.raises(UserInputError, match="more than 10,000"):
        parse(text.ljust(MAX_TYPED_LENGTH + 1), *arguments)


def test_a_name_is_measured_before_it_is_normalized():
    with pytest.raises(ServiceError, match="at most 30"):
        validate_name("a".ljust(MAX_TYPED_LENGTH) + "b", field="name", max_length=30)


@pytest.mark.parametrize(
    "rules",
    [
        {"book": {"tokens": [{"chain": "unknown"}] * 101}},
        {"spending": [{"above": {"ETH": "invalid"}}] * 17},
        {"spending": [{"above": dict.fromkeys(map(str, range(1001)), "invalid")}]},
    ],
)
def test_the_lists_of_a_policy_are_counted_before_they_are_converted(rules):
    with pytest.raises(ServiceError, match=r"at most \d+ entries"):
        normalize_rules(rules, AddressBook(), "policy.")


def test_an_access_list_is_counted_before_it_is_parsed():
    with pytest.raises(RpcError, match=r"at most \d+ entries"):
        transactions._parse_access_list([None] * 5000)


def test_an_invalid_roster_costs_a_node_no_more_queries_than_the_largest_group():
    checker = Mock(**{"_find_trusted.return_value": None})
    roster.TrustedPeers._check_swapped_keys(checker, {"holders": [{"card": {"node_id": "a"}}] * 101})
    assert checker._find_trusted.call_count == 100


def test_a_long_json_key_is_not_copied_for_each_value_below_it():
    with pytest.raises(CanonicalError) as caught:
        parse_json(json.dumps({"k" * 5000: [0, 2**53]}).encode())
    assert caught.value.field == "k" * 256 + "[1]"


@pytest.mark.parametrize(
    ("allowed", "refused"),
    [
        ([(b"x", b"a" * 65_535)], [(b"x", b"a" * 65_535), (b"y", b"")]),
        ([(b"accept", b"a" * 1024)], [(b"accept", b"a" * 512)] * 2),
        ([(b"content-type", b"a" * 1024)], [(b"content-type", b"a" * 1025)]),
        ([(b"content-type", b"a/b; charset=latin-1")], [(b"content-type", b"a/b; charset=PunyCode")]),
        ([], [(b"content-type", b"a/b; charset*=unknown''a")]),
    ],
)
def test_headers_are_measured_before_django_parses_them(allowed, refused):
    app, receive, send = AsyncMock(), AsyncMock(return_value={"type": "http.request"}), AsyncMock()
    for headers in (allowed, refused):
        scope = {"type": "http", "method": "GET", "path": "/v2/ping", "headers": headers}
        async_to_sync(BodyLimitMiddleware(app))(scope, receive, send)
        assert app.call_count == 1
    assert send.call_args_list[0].args[0]["status"] == 400
