"""Bitcoin payments from a vault's page: uploading a wallet's PSBT and downloading the signed result."""

from base64 import b64encode
from html import unescape

import pytest
from django.contrib.auth.models import User
from django.core.files.uploadedfile import SimpleUploadedFile
from django.test import Client as Browser
from django.urls import reverse
from embit.psbt import PSBT

from tests.chains.bitcoin.psbt_samples import ROOT
from tests.chains.psbt_builders import PAYEE, Coin, payment
from tests.quorate.console.browsing import (
    hidden_fields,
    preview_and_submit,
    response_text,
    submit_form,
    words,
)
from tests.quorate.console.conftest import recently_logged_in
from tests.quorate.console.payments.paying import build_psbt, mark_psbt_signed
from tests.tss.simulation import SYSTEM, SimulatedCoordinator
from tss.documents import parse_intent
from tss.models import TssRequest
from vaults import services as vaults


def test_an_uploaded_psbt_is_signed_and_can_be_downloaded_only_in_its_organisation(
    keyed: SimulatedCoordinator, olga: Browser
) -> None:
    psbt = build_psbt(keyed, "p2wpkh")
    file = SimpleUploadedFile("payment.psbt", psbt.serialize())
    # The second press of the button brings no file.
    preview = unescape(response_text(submit_form(olga, "bitcoins", keyed.vault.id, file=file)))
    assert "Pay 0.1 BTC" in preview
    assert f'name="data" value="{b64encode(psbt.serialize()).decode()}"' in preview
    request = preview_and_submit(
        olga, "bitcoins", keyed.vault.id, data=psbt.to_base64(), description="September"
    )
    assert (request.description, len(parse_intent(request.intent).decoded_payloads)) == ("September", 1)

    page = reverse("admin:request", args=[request.id])
    assert ".psbt" not in response_text(olga.get(page))
    mark_psbt_signed(request)
    links = [reverse("admin:request_signed", args=[request.id, 1, form]) for form in ("psbt", "txn")]
    assert [each for each in links if each in response_text(olga.get(page))] == links
    answer, transaction = map(olga.get, links)
    assert answer.headers["Content-Disposition"] == f'attachment; filename="{request.id}-1.psbt"'
    witness = PSBT.parse(answer.content).inputs[0].final_scriptwitness
    assert witness.serialize().hex() in transaction.content.decode()
    for number, form in ((2, "psbt"), (1, "exe")):
        assert olga.get(reverse("admin:request_signed", args=[request.id, number, form])).status_code == 404
    other = vaults.create_organisation(actor=SYSTEM, name="Globex")
    user = User.objects.create(username="gus")
    vaults.add_member(actor=SYSTEM, organisation=other, user=user, role="admin", name="Gus")
    assert recently_logged_in("gus").get(links[0]).status_code == 404


def test_a_text_file_with_a_wallets_default_path_is_accepted(keyed, olga):
    psbt = build_psbt(keyed, "p2wpkh")
    next(iter(psbt.inputs[0].bip32_derivations.values())).derivation[:3] = 84 + 2**31, 2**31, 2**31
    for text in (f"{psbt.to_base64()}\r\n", psbt.serialize().hex()):
        file = SimpleUploadedFile("payment.txt", text.encode())
        fields = hidden_fields(submit_form(olga, "bitcoins", keyed.vault.id, file=file))
        (spend,) = parse_intent(
            preview_and_submit(olga, "bitcoins", keyed.vault.id, **fields).intent
        ).decoded_payloads
        assert spend.keys[0].path == (84, 0, 0, 0, 3)


def test_a_text_file_that_is_not_utf8_is_refused_even_beside_pasted_text(keyed, olga):
    text = build_psbt(keyed, "p2wpkh").to_base64()
    file = SimpleUploadedFile("payment.txt", text.encode("utf-16"))
    assert "as UTF-8" in words(submit_form(olga, "bitcoins", keyed.vault.id, file=file, data=text), 400)


def test_coins_that_need_two_kinds_of_signature_are_paid_in_two_requests(
    keyed: SimulatedCoordinator, olga: Browser
) -> None:
    request = preview_and_submit(
        olga, "bitcoins", keyed.vault.id, data=build_psbt(keyed, "p2wpkh", "p2tr").to_base64()
    )
    mark_psbt_signed(request)
    more = f"{reverse('desk:bitcoins', args=[keyed.vault.id])}?of={request.id}"
    page = response_text(olga.get(reverse("admin:request", args=[request.id])))
    assert (f'href="{more}"' in page, "Speed up or cancel" in page) == (True, False)
    form = unescape(response_text(olga.get(more)))
    (half,) = [line for line in form.splitlines() if line.startswith("cHNidP")]
    rest = preview_and_submit(olga, "bitcoins", keyed.vault.id, data=half.partition("<")[0])
    batch = parse_intent(rest.intent).sign
    assert batch is not None
    assert batch.scheme == "bip340"


@pytest.mark.core
def test_a_missing_undecodable_or_foreign_psbt_is_refused_with_its_reason(
    keyed: SimulatedCoordinator, olga: Browser
) -> None:
    def refusal(data: str) -> str:
        return unescape(response_text(submit_form(olga, "bitcoins", keyed.vault.id, data=data), 400))

    assert "Choose a PSBT file, or paste the PSBT as text." in refusal("")
    assert "The PSBT cannot be decoded" in refusal("bitcoin:bc1")
    foreign = payment(ROOT, [Coin(10**8)], [(10**7, PAYEE)])
    assert "nothing for this vault to sign" in refusal(foreign.to_base64())


def test_a_preview_that_is_submitted_twice_creates_one_request(
    keyed: SimulatedCoordinator, olga: Browser
) -> None:
    data = build_psbt(keyed, "p2wpkh").to_base64()
    fields = hidden_fields(submit_form(olga, "bitcoins", keyed.vault.id, data=data))
    for _ in range(2):
        response = submit_form(olga, "bitcoins", keyed.vault.id, **fields, act="send")
    request = TssRequest.objects.get(type="Sign")
    mark_psbt_signed(request)
    assert "Signed, not broadcast" in response_text(olga.get(response.headers["Location"]))
