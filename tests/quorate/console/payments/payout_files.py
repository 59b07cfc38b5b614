"""The payout form as tests use it, on EVM chains and on Bitcoin."""

import re

import pytest
from django.urls import reverse

from chains.addresses import evm_checksum_address
from quorate.bitcoin.models import BitcoinTransfer
from quorate.payments.models import Transfer
from tests.quorate.bitcoin.conftest import NETWORK, outside_address
from tests.quorate.console.browsing import hidden_fields, words
from tss.models import TssRequest

# A row is a recipient's number, an amount and an id.
A, B, C = (1, "0.1", ""), (2, "0.2", ""), (3, "0.3", "")


class Payouts:
    """The payout form of one network."""

    def __init__(self, vault, browser, network):
        self.vault, self.browser, self.network = vault, browser, network
        self.url = reverse("desk:payout", args=[vault.pk]) + (network and f"?network={network}")
        self.transfers = (BitcoinTransfer if network else Transfer).objects

    def review(self, file_id, *rows, **more):
        lines = ["to,asset,amount,external id"]
        for number, amount, own in rows:
            to = outside_address(number) if self.network else evm_checksum_address(bytes([number + 32]) * 20)
            lines.append(f"{to},{'BTC' if self.network else 'ETH'},{amount},{own}")
        fields = {"rows": "\n".join(lines), "external_id": file_id, "chain": 1, "account": 0}
        return self.browser.post(self.url, fields | more)

    def send(self, review, confirming=None):
        """Submit a review, and tick the box of the review `confirming`."""
        fields = hidden_fields(review, review.status_code) | {"act": "send"}
        if confirming:
            fields["pay_again"] = re.search(r'name="pay_again" value="(\w+)"', confirming.text)[1]
        return self.browser.post(self.url, fields)

    def pay(self, file_id, *rows):
        return self.send(self.review(file_id, *rows)).url.split("/")[-2]

    def count(self):
        return TssRequest.objects.filter(type="Sign").count()


def named(review, status=200):
    return re.findall(r"Rows? ([\d, ]+): request (\w+)", words(review, status))


@pytest.fixture(params=["", NETWORK], ids=["evm", "bitcoin"])
def payouts(request, bitcoin, olga):
    bitcoin.fund(*"1111")
    return Payouts(bitcoin.vault, olga, request.param)
