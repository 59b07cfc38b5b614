"""`quorate-bitcoin` chooses a Signing group, and Bitcoin Core's change is not read as a payment."""

import pytest

from chains.decoders.effects import NETWORK, PaymentEffect
from client import bitcoin_core
from mpc.xpub import ExtendedPublicKey
from tests.chains.psbt_builders import PAYEE, Coin, payment
from tests.client.payments import build_psbt, command, latest_request
from tests.tss.request_helpers import group_with_shares
from tss.documents import parse_intent

__all__ = ["command"]


def test_the_first_signing_group_stays_the_default_unless_another_is_named(
    world, command, tmp_path, monkeypatch
):
    monkeypatch.setattr(bitcoin_core, "_WAIT_TIMEOUT_S", 0.0)
    psbt = build_psbt(world, "p2tr").to_base64()

    def sign(*options, note):
        error = command(*options, "sign", "-", "--note", note, "--timeout", "0", given=psbt.encode())[2]
        assert "Awaiting approval" in error
        return error.splitlines()[0]

    first = group_with_shares(world.coordinator, "SigningGroup", "Desk", "Server")
    before = sign(note="before")
    second = group_with_shares(world.coordinator, "SigningGroup", "Carol", "Dave")
    assert sign(note="before") == before
    assert sign(note="after") == sign(note="after")
    assert latest_request().target_group == first
    sign("--group", str(second.id), note="after")
    assert latest_request().target_group == second

    def group_for_core(*options):
        assert "The payment was cancelled" in command(*options, "signtx", psbt)[2]
        return latest_request().target_group

    assert group_for_core() == first
    with (tmp_path / "client.toml").open("a") as file:
        file.write(f'group = "{second.id}"\n')
    assert (group_for_core(), group_for_core("--group", str(first.id))) == (second, first)
    assert "This group cannot sign" in command("--group", str(world.coordinator.group.id), "signtx", psbt)[2]


@pytest.mark.paired
def test_outputs_to_the_change_descriptors_are_not_decoded_as_payments(world):
    signer = bitcoin_core.ExternalSigner(world.client().vault("Treasury"))
    xpub = world.coordinator.vault.root_keys.get(curve="SECP256K1").root_extended_public_key
    for descriptor in signer.getdescriptors()["internal"]:
        change = Coin(49 * 10**7 - 1500, bitcoin_core.TYPES[descriptor.partition("[")[0]], "1/0")
        psbt = payment(
            ExtendedPublicKey.parse(xpub, "secp256k1"), [Coin(5 * 10**8)], [(10**7, PAYEE), change]
        )
        (decoded,) = parse_intent(world.row(signer.submit(psbt.to_base64(), "")).intent).decoded_payloads
        paid = [each for each in decoded.effects if isinstance(each, PaymentEffect) and each.to != NETWORK]
        assert [each.amount for each in paid] == [10**7]
