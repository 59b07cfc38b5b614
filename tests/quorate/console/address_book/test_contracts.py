"""The console's pages for contracts: importing and previewing a descriptor, the vote, and described calls."""

import json
import re

import pytest
from django.core.files.uploadedfile import SimpleUploadedFile
from django.urls import reverse

from tests.chains.erc7730.builders import CONTRACT
from tests.quorate.console.address_book.book_pages import pages, payee
from tests.wire.contract_builders import ROUTER, SWAP, THIEF, bound_to, swap_data
from vaults.models import PolicyAttachment
from wire.summaries.facts import NO_PROOF

__all__ = ["pages"]


def upload(value, name="router.json"):
    return SimpleUploadedFile(name, b"\xef\xbb\xbf" + json.dumps(value).encode())


@pytest.mark.core
def test_a_descriptor_is_imported_previewed_and_sent_to_the_vote(pages):
    common = {name: value for name, value in SWAP.items() if name != "context"}
    files = [upload({"includes": "common.json", "context": SWAP["context"]}), upload(common, "common.json")]
    shown = pages.visit("book_contract", ROUTER | {"files": files})
    for part in (
        "What approvers will read for Router",
        "Send amount, as a token amount",
        ": deadline",
        NO_PROOF,
    ):
        assert part in shown
    row = pages.row_id("Router", "contracts")
    example = pages.visit("book_descriptor", {"call_data": f"0x{swap_data(THIEF).hex()}"}, row=row)
    assert f"Beneficiary {THIEF} Not in the address book" in example
    assert "does not have the function" in pages.visit(
        "book_descriptor", {"call_data": "1234"}, row=row, status=400
    )

    pages.visit("book_contract", ROUTER | {"name": "Exchange"}, row=row)
    book = pages.submit().book
    contract = book.find_contract("chain 1", CONTRACT)
    assert (contract.name, book.load_descriptors(contract)[0].document) == ("Exchange", SWAP)
    for page in ("request", "request_book"):
        html = pages.browser.get(reverse(f"admin:{page}", args=[pages.request.id])).content.decode()
        assert re.search(rf"Contract Exchange.*{contract.descriptor.hex()}.*Beneficiary", html, re.DOTALL)


@pytest.mark.story
def test_a_contract_and_its_descriptor_are_removed(pages):
    pages.visit("book_contract", ROUTER | {"files": upload(SWAP)})
    pages.visit(
        "book_contract", ROUTER | {"remove_descriptor": "on"}, row=pages.row_id("Router", "contracts")
    )
    assert not pages.submit().book.contracts[0].descriptor
    pages.coordinator.vault.policy = pages.request.new_policy
    pages.coordinator.vault.save(update_fields=["policy"])
    pages.coordinator.vault.tss_requests.filter(type="PolicyChange").update(state="Cancelled")
    pages.remove("Router", "contracts")
    assert pages.submit().book.contracts == ()


def test_the_asset_of_an_erc_4626_contract_is_kept_and_shown_to_approvers(pages):
    assert "The asset" in pages.visit("book_contract", ROUTER | {"asset": "DAI"}, status=400)
    assert "a token on the same chain" in pages.visit("book_contract", ROUTER | {"asset": "POL"}, status=400)
    pages.visit("book_contract", ROUTER | {"asset": "eth"})
    assert pages.submit().book.contracts[0].asset == "ETH"
    html = pages.browser.get(reverse("admin:request", args=[pages.request.id])).content.decode()
    assert "the underlying token ETH" in html


@pytest.mark.core
def test_a_bad_file_is_refused_and_not_stored(pages):
    pages.visit("book_entry", payee("Acme", 3))
    faults = (
        ({"files": upload(bound_to(SWAP, THIEF))}, "The descriptor is made for another contract"),
        ({"files": upload(SWAP | {"includes": "common.json"})}, "never downloaded: add that file"),
        ({"files": upload("x" * (1 << 20))}, "router.json is larger than"),
        ({"files": [SimpleUploadedFile(f"{each}.json", b"{}") for each in range(120)]}, "choose at most 64"),
        ({"files": SimpleUploadedFile("a.json", b"")}, "not valid JSON"),
        ({"files": upload(SWAP), "name": "Acme"}, "The name is the name of a recipient"),
        ({"chain": "Solana"}, "must be an EVM chain"),
    )
    for fields, problem in faults:
        assert problem in pages.visit("book_contract", ROUTER | fields, status=400)
    assert not PolicyAttachment.objects.exists()


def test_a_file_that_is_not_text_is_refused_by_its_name(pages):
    file = SimpleUploadedFile("router.json", b"\xff\x00\xfe\x80")
    assert "router.json " in pages.visit("book_contract", ROUTER | {"files": file}, status=400)
