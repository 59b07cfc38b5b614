"""A member's view of the address book's pages, and entries to fill them with."""

import re
from functools import partial
from html import unescape
from urllib.parse import urlencode

import pytest
from django.urls import reverse
from django.utils.html import strip_tags

from chains.addresses import evm_checksum_address
from mpc.encoding import tagged_hash
from tests.quorate.console.browsing import post_form
from tests.tss.request_helpers import overwrite_policy
from tss.documents import parse_policy
from tss.models import TssRequest

USDC = "0xA0b86991c6218b36c1d19D4a2e9Eb0cE3606eB48"


def address(number):
    return evm_checksum_address(tagged_hash("test", str(number).encode())[:20])


def payee(name, number, chain="chain 1"):
    return {"name": name, "chain": chain, "address": address(number)}


class Pages:
    """The address book's pages of one vault, as one member uses them without JavaScript."""

    def __init__(self, browser, coordinator):
        self.browser, self.coordinator, self.html = browser, coordinator, ""

    def visit(self, name, data=None, *, status=200, **query):
        url = reverse(f"desk:{name}", args=[self.coordinator.vault.id])
        send = self.browser.get if data is None else partial(post_form, self.browser)
        response = send(f"{url}?{urlencode(query)}", data, follow=True)
        self.html = response.content.decode()
        assert response.status_code == status, self.text
        return self.text

    @property
    def text(self):
        return " ".join(unescape(strip_tags(self.html)).split())

    def value(self, name, label=""):
        """Return the value of the last page's first field or button with this name and accessible label."""
        suffix = rf'\s+aria-label="[^"]*{label}' if label else ""
        return re.search(rf'name="{name}" value="([^"]*)"{suffix}', self.html)[1]

    def add(self, name, number, chain="chain 1", **options):
        return self.visit("book_entry", payee(name, number, chain), **options)

    def row_id(self, label, table="recipients"):
        self.visit("book", table=table)
        return re.search(rf'row=(\w+)"\s+aria-label="Edit {label}', self.html)[1]

    def edit(self, old_name, name, number, **options):
        return self.visit("book_entry", payee(name, number), row=self.row_id(old_name), **options)

    def remove(self, label, table="recipients"):
        return self.visit("book", {"remove": self.row_id(label, table)}, table=table)

    def paste(self, rows, table="recipients", mode="add", **options):
        return self.visit("book_import", {"rows": rows, "mode": mode}, table=table, **options)

    def version(self):
        self.visit("book_draft")
        return self.value("version")

    def submit(self):
        """Preview and submit the draft, and return the policy that goes to the vote."""
        form, before = {"version": self.version()}, TssRequest.objects.count()
        assert "has not been submitted yet" in self.visit("book_draft", form)
        assert TssRequest.objects.count() == before
        self.visit("book_draft", form | {"act": "send"})
        return parse_policy(self.request.new_policy)

    @property
    def request(self):
        return TssRequest.objects.filter(type="PolicyChange").latest("id")


@pytest.fixture
def pages(keyed, olga):
    overwrite_policy(keyed, book={"payees": [payee("payroll", 1), payee("rent", 2)], "tokens": []})
    return Pages(olga, keyed)
