"""The summary on the node's approval page, which the node builds from the intent and its own store."""

from contextlib import closing

from chains.addresses import ethereum_address
from tests.chains.evm_builders import PAYEE_TEXT, USDC_TEXT, token_transfer
from tests.signers.node_records import own_decision
from tests.signers.sign_requests import request_payment
from tests.signers.web.page_client import Browser
from tests.wire.batch_builders import evm_batch


def read_pages(world, *paths):
    world.sync("a")
    with closing(Browser(world)) as browser:
        browser.open()
        return [browser.get(path)[1] for path in paths]


def test_the_sender_and_every_warning_come_before_the_decision(keyed):
    request = keyed.ask.sign(evm_batch(token_transfer(USDC_TEXT), "A p\u0430yment\nof <b>".encode()))
    (page,) = read_pages(keyed, f"/request/{request.digest}")
    summary, _ = page.split("Your decision")
    root = next(key for key in request.intent.expected if key.curve == "secp256k1")
    for expected in (
        ethereum_address(root.child_key((0, 1))),
        "Not in the address book",
        "THIS SENDS TOKENS TO THEIR OWN CONTRACT",
        "A p\u0430yment\nof &lt;b&gt;",
        "LOOK-ALIKE CHARACTERS in the message",
        "(unverified)",
    ):
        assert expected in summary


def test_the_list_and_the_page_have_the_decoded_title(keyed):
    request = request_payment(keyed, 1)
    home, page = read_pages(keyed, "/", f"/request/{request.digest}")
    assert f">Pay 1 ETH to {PAYEE_TEXT}</a>" in home
    assert f"<title>Pay 1 ETH to {PAYEE_TEXT}</title>" in page


def test_a_request_that_cannot_be_displayed_cannot_be_approved(keyed, monkeypatch):
    request = request_payment(keyed, 1)
    keyed.sync("a")
    path = f"/request/{request.digest}"
    with closing(Browser(keyed)) as browser:
        browser.open()
        form = browser.hidden(path, "approve")
        monkeypatch.setattr("signers.workflow.requests.request_status.load_shown_request", lambda *_: [][0])
        response, page = browser.post(f"{path}/approve", **form)
    assert (response.status, own_decision(keyed, request)) == (409, "")
    assert ("cannot be displayed" in page, ">Approve<" in page) == (True, False)


def test_letters_that_normalization_expands_cannot_hide_the_end_of_a_text(keyed):
    # NFC writes each of these Hebrew letters as three characters.
    request = keyed.ask.sign(evm_batch(("\ufb2c" * 16 + " and sell my p\u0430tent").encode()))
    (page,) = read_pages(keyed, f"/request/{request.digest}")
    summary, description = page.split("Your decision")
    assert "and sell my p\u0430tent" in summary
    assert "LOOK-ALIKE CHARACTERS in the message" in summary
    assert "and sell my" in description.partition("     | ")[2].partition("WARNING")[0]
