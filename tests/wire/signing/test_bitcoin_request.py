"""A signed request for a Bitcoin transfer backs only the PSBTs that make this transfer (R35)."""

from dataclasses import replace

import pytest
from embit import bech32
from embit.networks import NETWORKS
from embit.script import Script

from chains.bitcoin.psbt_updater import build_psbt
from chains.bitcoin.transaction import TxOutput
from tests.chains.psbt_builders import PAYEE, Coin
from tests.signers.checks.bitcoin_transfers import BODY, COBO_BODY, PAID, THIEF, psbt_batch, transfer_psbt
from tests.signers.world import VAULT
from tests.wire.builders import BATCH, EXPECTED, NOW, intent, policy
from tests.wire.cobo_bodies import output, source
from tests.wire.signed_requests import ApiClient, forwarded
from wire.codec.fields import WireError
from wire.intents.intent import IntentRequester
from wire.signing.bitcoin_request import BitcoinFees, BitcoinTransferRequest, is_bitcoin_body, parse_script
from wire.signing.cobo_bitcoin import is_bitcoin_order
from wire.signing.cobo_ids import derive_transaction_id, derive_wallet_id
from wire.signing.signed_request import NO_AMOUNT, verify

CLIENT, ROOT = ApiClient(), EXPECTED[0]
OWN = transfer_psbt(ROOT).inputs[0].witness_utxo.script_pubkey.address()
UTXO_FEE = {"fee_type": "UTXO", "token_id": "BTC"}


def create(**changes):
    return CLIENT.call(f"/vaults/{VAULT}/transfers", BODY | changes, NOW)


def follow(action, **body):
    return CLIENT.call(f"/transfers/1/{action}", {"external_id": "inv-17"} | body, NOW)


def cobo(**changes):
    return CLIENT.call("/transactions/transfer", COBO_BODY | changes, NOW)


def cobo_follow(action, of="inv-17", **body):
    path = f"/transactions/{derive_transaction_id(VAULT, of)}/{action}"
    return CLIENT.call(path, {"request_id": "again", "fee": UTXO_FEE} | body, NOW)


def verified(*calls, batch=None, **shape):
    batch, requester = (
        batch or psbt_batch(ROOT, transfer_psbt(ROOT, **shape)),
        IntentRequester("robot", "1", CLIENT.key),
    )
    asked = intent("Sign", sign=batch, vault_id=VAULT, description="", requester=requester)
    return verify(forwarded(*calls), asked, policy().encode().decode())


def fault(*calls, **shape):
    """Return the field for which the signed requests do not back the PSBT, or "" if they do."""
    try:
        verified(*calls, **shape)
    except WireError as error:
        return error.field
    return ""


@pytest.mark.parametrize(
    ("shape", "field"),
    [
        ({}, ""),
        ({"change": ("1/0", "1/1", "1/2", "1/999")}, ""),
        ({"coins": (Coin(1_001_000, place="1/7"),), "change": ()}, ""),
        ({"fee": 4_000_000 - 546}, ""),
        ({"payments": ((1_000_001, PAYEE),)}, "outputs"),
        ({"payments": ((1_000_000, THIEF),)}, "outputs"),
        ({"payments": ()}, "outputs"),
        ({"payments": (PAID, PAID)}, "change"),
        ({"payments": (PAID, (0, Script(b"\x6a")))}, "change"),
        ({"payments": (PAID, Coin(1000, "p2tr", "1/0"))}, "change"),
        ({"payments": (PAID, Coin(1000, path="m/84/1/0/1/0"))}, "change"),
        ({"change": ("1/1000",)}, "change"),
        ({"change": ("0/5",)}, "change"),
        ({"coins": (Coin(5_000_000),), "change": ("0/3",)}, "change"),
        ({"change": ("1/0",) * 5}, "change"),
        ({"fee": 4_000_000 - 545}, "change"),
        ({"account": "m/84/1/0"}, "network"),
        ({"account": "m/84/0/1"}, "network"),
        ({"coins": (0, Coin(1000, place="2/0"))}, "network"),
        ({"coins": (0, Coin(1000, "p2pkh", path="m/84/0/0/0/1"))}, "network"),
    ],
)
@pytest.mark.security
def test_r35_the_psbt_pays_the_ordered_outputs_and_only_change_besides(shape, field):
    assert fault(create(), **shape) == fault(cobo(), **shape) == field


@pytest.mark.core
@pytest.mark.security
def test_r35_the_intent_is_one_psbt_without_locks_or_foreign_coins():
    plain, locked, relative, old, foreign = (transfer_psbt(ROOT, (0, 1)) for _ in range(5))
    locked.locktime, relative.inputs[1].sequence, old.tx_version = 1, 10, 1
    for psbts in ([locked], [relative], [old], [plain, transfer_psbt(ROOT, (2,))]):
        assert fault(create(), batch=psbt_batch(ROOT, *psbts)) == "sign"
    assert fault(create(), batch=replace(BATCH, items=BATCH.items[:1])) == "sign"
    foreign.inputs[1].bip32_derivations.clear()
    assert fault(create(), batch=psbt_batch(ROOT, foreign)) == "network"


@pytest.mark.security
def test_r35_an_order_for_a_test_network_spends_no_real_coins():
    to = PAYEE.address(NETWORKS["regtest"])
    for order in (
        create(network="btc-regtest", to=to),
        cobo(token_id="REGTEST_BTC", destination=output(to, "0.01")),
    ):
        assert (fault(order), fault(order, account="m/84/1/0")) == ("network", "")


@pytest.mark.security
def test_r35_a_payment_to_the_vaults_change_address_cannot_pass_for_change():
    script = transfer_psbt(ROOT).outputs[1].script_pubkey
    assert fault(create(to=script.address()), payments=((1_000_000, script),)) == ""
    assert fault(create(to=script.address()), payments=(Coin(1_000_000, place="1/0"),)) == "outputs"


@pytest.mark.core
@pytest.mark.security
def test_r35_the_fee_stays_within_the_signed_rate_and_maximum():
    for calls, field in (
        ([create(fee_rate="10")], "fee_rate"),
        ([create(fee_rate="9.995")], "fee_rate"),
        ([create(max_fee="0.0000141")], "max_fee"),
        ([cobo(fee=UTXO_FEE | {"fee_rate": "10"})], "fee_rate"),
        ([cobo(fee=UTXO_FEE | {"max_fee_amount": "0.0000141"})], "max_fee"),
        ([cobo(), cobo_follow("speedup", fee=UTXO_FEE | {"fee_rate": "10"})], "fee_rate"),
        ([create(fee_rate="1"), follow("speed_up", fee_rate="10")], "fee_rate"),
        ([create(fee_rate="1", max_fee="0.0000141"), follow("speed_up")], "max_fee"),
        ([create(max_fee="0.00001"), follow("speed_up", max_fee="0.0000141")], "max_fee"),
        ([create(max_fee="0.0000141"), follow("speed_up", max_fee="0.5"), follow("speed_up")], "max_fee"),
    ):
        assert (fault(*calls, fee=1410), fault(*calls, fee=1411)) == ("", field)
    for fee, field in ((1720, ""), (1721, "fee_rate")):
        assert fault(create(fee_rate="10"), change=("1/0", "1/1"), fee=fee) == field
    for rest, field in ((545, ""), (546, "fee_rate")):
        assert fault(create(fee_rate="10"), coins=(Coin(1_001_410 + rest),), change=()) == field


@pytest.mark.core
@pytest.mark.security
def test_r35_the_last_signed_request_decides_between_payment_and_cancellation():
    for first, cancel, speed_up in (
        (create(), follow("cancel"), follow("speed_up")),
        (cobo(), cobo_follow("drop"), cobo_follow("speedup")),
    ):
        assert fault(first, speed_up, cancel, payments=()) == fault(first, cancel, speed_up) == ""
        assert fault(first, cancel) == fault(first, cancel, payments=(), change=()) == "change"
        assert fault(first, speed_up, payments=()) == "outputs"
    assert fault(create(), follow("cancel", external_id="inv-18"), payments=()) == "external_id"
    assert fault(cobo(), cobo_follow("drop", of="inv-18"), payments=()) == "transaction_id"
    assert fault(create(), CLIENT.call("/requests/1/replace", {"external_id": "inv-17"}, NOW)) == "path"


@pytest.mark.security
def test_r35_the_binding_covers_the_terms_and_the_anchor_but_no_other_coin():
    first = verified(create())
    for same in (verified(cobo(), coins=(0, 1), fee=9000), verified(create(), follow("cancel"), payments=())):
        assert same.payments_hash == first.payments_hash
    assert verified(create(), coins=(1, 0)).payments_hash != first.payments_hash
    assert (
        verified(create(to=THIEF.address()), payments=((1_000_000, THIEF),)).payments_hash
        != first.payments_hash
    )


@pytest.mark.core
@pytest.mark.security
def test_r35_every_field_of_cobos_body_is_honoured_or_refused():
    named, other = COBO_BODY["source"] | {"address": OWN}, source(derive_wallet_id("twin", "00000001"), None)
    assert fault(cobo(source=named), cobo_follow("speedup", source=named)) == ""
    assert fault(cobo(source=named), cobo_follow("speedup"), coins=(0, 1)) == "source.address"
    assert fault(cobo(), cobo_follow("speedup", source=named)) == "source.address"
    assert fault(cobo(source=other)) == fault(cobo(), cobo_follow("speedup", source=other)) == "wallet_id"
    assert fault(cobo(source=named | {"included_utxos": [{}]})) == "source.included_utxos"
    assert fault(cobo(fee=UTXO_FEE | {"token_id": "ETH"})) == "fee.token_id"
    single = output(PAYEE.address(), "0.01")
    assert fault(cobo(destination=single)) == ""
    assert fault(cobo(destination=single | COBO_BODY["destination"])) == "destination"
    assert fault(cobo(destination=single | {"change_address": OWN})) == "destination.change_address"


ROW = {"to": PAYEE.address(), "amount": "0.01"}
NO_ROW = dict.fromkeys(ROW)


@pytest.mark.parametrize(
    ("changes", "field"),
    [
        ({"network": "ltc"}, "network"),
        ({"chain_id": 1}, "chain_id"),
        *(({"amount": each}, "amount") for each in (1, "0.00000545", "0.010000001", "21000001")),
        *(({"fee_rate": each}, "fee_rate") for each in (5, "0", "10001")),
        *(({"max_fee": each}, "max_fee") for each in ("0", "1")),
        *(({"outputs": [ROW], name: None}, "outputs") for name in ROW),
        *((NO_ROW | {"outputs": [ROW] * count}, "outputs") for count in (0, 201)),
        (NO_ROW | {"outputs": [ROW, ROW | {"memo": "x"}]}, "outputs[1].memo"),
    ],
)
def test_an_invalid_body_is_refused_with_its_field(changes, field):
    with pytest.raises(WireError) as caught:
        BitcoinTransferRequest.parse(BODY | changes)
    assert caught.value.field == field


@pytest.mark.core
def test_another_asset_is_refused_by_name():
    with pytest.raises(WireError, match="must be BTC"):
        BitcoinTransferRequest.parse(BODY | {"asset": "ETH"})


def test_a_body_may_have_the_limits_themselves_and_keeps_its_optional_fields():
    fields = {
        "amount": "0.00000546",
        "fee_rate": "10000",
        "description": "Rent",
        "target_group_id": "",
        "asset": "btc",
    }
    request = BitcoinTransferRequest.parse(BODY | fields)
    assert (request.payments[0].amount, request.fees, request.description) == (
        546,
        BitcoinFees(10**7),
        "Rent",
    )


def test_only_an_object_that_names_bitcoin_is_a_bitcoin_order():
    bodies = BODY, COBO_BODY, {"network": None, "token_id": "ETH"}, []
    assert [*filter(is_bitcoin_body, bodies), *filter(is_bitcoin_order, bodies)] == [BODY, COBO_BODY]


@pytest.mark.core
def test_equal_outputs_are_each_paid():
    order = create(**NO_ROW, outputs=[ROW, ROW], asset="btc")
    assert (fault(order, payments=(PAID, PAID)), fault(order)) == ("", "outputs")


@pytest.mark.core
def test_only_payable_addresses_of_the_network_have_a_script():
    short, long = "ab" * 20, "00" + "cd" * 31
    texts = f"76a914{short}88ac", f"a914{short}87", f"0014{short}", f"0020{long}", f"5120{long}"
    scripts = [Script(bytes.fromhex(each)) for each in texts]
    assert [parse_script("btc", each.address(), "to").hex() for each in scripts] == [*texts]
    assert parse_script("btc", OWN.upper(), "to") == parse_script("btc", OWN, "to")
    undefined = bech32.encode("bc", 2, bytes(32)), bech32.encode("bc", 1, bytes(20))
    on_testnet = (each.address(NETWORKS["test"]) for each in scripts)
    for address in ("", "é", OWN[:-1], OWN.capitalize(), f" {OWN}", *undefined, *on_testnet):
        with pytest.raises(WireError, match="not a valid address"):
            parse_script("btc", address, "to")


def test_the_coordinators_psbt_equals_that_of_another_library():
    expected = transfer_psbt(ROOT)
    parent = expected.inputs[0].non_witness_utxo
    coins, change = [(parent.serialize(), 1, (84, 0, 0, 0, 1000))], [((84, 0, 0, 1, 0), 3_998_590)]
    built = build_psbt(ROOT.extended(), coins, [TxOutput(1_000_000, PAYEE.data)], change)
    parent.vin[0].witness.items.clear()
    assert built.encode() == expected.serialize()


EVERYTHING = {"payments": ((4_998_900, PAYEE),), "change": ()}
MERGED = {"coins": (0, 1), "payments": (), "fee": 890}


def consolidate(fields=None, **terms):
    return create(**NO_ROW | {"consolidate": {"max_fee_rate": "5"} | terms} | (fields or {}))


@pytest.mark.parametrize(
    ("shape", "field"),
    [
        ({}, ""),
        ({"payments": ((4_998_899, PAYEE),)}, "fee_rate"),
        ({"payments": ((4_998_900, THIEF),)}, "outputs"),
        ({"payments": (PAID,), "change": ("1/0",), "fee": 1000}, "outputs"),
        ({"payments": ((4_998_000, PAYEE), (900, THIEF))}, "outputs"),
        ({"payments": (), "change": ("1/0",), "fee": 1000}, "outputs"),
        ({"coins": (Coin(1000),), "payments": ((545, PAYEE),)}, "change"),
    ],
)
@pytest.mark.security
def test_r35_a_transfer_of_everything_pays_one_recipient_all_but_the_signed_fee(shape, field):
    assert fault(create(amount="all", fee_rate="10"), **EVERYTHING | shape) == field


@pytest.mark.parametrize(
    ("shape", "field"),
    [
        ({}, ""),
        ({"fee": 891}, "fee_rate"),
        ({"coins": (0, 1, 2)}, "consolidate.max_coins"),
        ({"change": ("1/0", "1/1")}, "outputs"),
        ({"payments": ((9_999_200, THIEF),), "change": ()}, "change"),
        ({"change": ("0/1000",)}, "change"),
    ],
)
@pytest.mark.security
def test_r35_a_consolidation_pays_nobody_and_stays_below_the_signed_rate(shape, field):
    assert fault(consolidate(max_coins=2), **MERGED | shape) == field


@pytest.mark.security
def test_r35_orders_without_an_amount_keep_their_binding_when_they_are_replaced():
    everything, faster = create(amount="all"), {"payments": ((4_990_000, PAYEE),), "change": ()}
    first, merged = verified(everything, **EVERYTHING), verified(consolidate(), **MERGED)
    for same in (
        verified(everything, follow("speed_up"), **faster),
        verified(everything, follow("cancel"), payments=(), change=("1/0", "1/1")),
    ):
        assert same.payments_hash == first.payments_hash
    dearer = verified(consolidate(), follow("speed_up"), **MERGED | {"fee": 9000})
    assert dearer.payments_hash == merged.payments_hash
    assert fault(consolidate({"fee_rate": "4"}), **MERGED) == "fee_rate"
    named = verified(create(amount="0.049989"), **EVERYTHING)
    assert len({each.payments_hash for each in (first, merged, named)}) == 3
    assert [each.transfer_hash.startswith(NO_AMOUNT) for each in (first, merged, named)] == [
        True,
        True,
        False,
    ]


@pytest.mark.parametrize(
    ("changes", "field"),
    [
        ({"amount": "all", "to": "bc1"}, "to"),
        ({"amount": "all", "memo": "x"}, "memo"),
        (NO_ROW | {"outputs": [ROW | {"amount": "all"}]}, "outputs[0].amount"),
        *((NO_ROW | {name: "1", "consolidate": {}}, "consolidate") for name in (*ROW, "outputs")),
        (NO_ROW | {"consolidate": True}, "consolidate"),
        (NO_ROW | {"consolidate": {}}, "consolidate.max_fee_rate"),
        (NO_ROW | {"consolidate": {"max_fee_rate": "5"}, "fee_rate": "5.001"}, "fee_rate"),
        *(
            (NO_ROW | {"consolidate": {"max_fee_rate": "5", name: value}}, f"consolidate.{name}")
            for name, value in (("max_coins", 1), ("max_coins", 65), ("memo", "x"))
        ),
    ],
)
def test_an_invalid_order_without_an_amount_is_refused_with_its_field(changes, field):
    with pytest.raises(WireError) as caught:
        BitcoinTransferRequest.parse(BODY | changes)
    assert caught.value.field == field


def test_a_consolidation_may_have_the_limits_themselves():
    terms = {"fee_rate": "5", "consolidate": {"max_fee_rate": "5", "max_coins": 64}}
    request = BitcoinTransferRequest.parse(BODY | NO_ROW | terms)
    assert (request.payments, request.max_rate, request.max_coins) == ((), 5000, 64)


def batch_with_ids(*ids):
    return BODY | NO_ROW | {"outputs": [ROW | {"external_id": each} for each in ids]}


@pytest.mark.security
def test_r35_the_ids_of_outputs_keep_their_places_and_a_transfers_own_id_is_not_among_them():
    bodies = BODY, batch_with_ids(None, None), batch_with_ids("a", None, "b")
    assert [BitcoinTransferRequest.parse(each).output_ids for each in bodies] == [(), (), ("a", "", "b")]
    assert verified(create(**bodies[-1]), payments=(PAID,) * 3).output_ids == ("a", "b")


@pytest.mark.parametrize("repeated", ["a", BODY["external_id"]])
@pytest.mark.security
def test_r35_an_id_is_used_only_once_in_a_transfer(repeated):
    with pytest.raises(WireError, match="already used") as caught:
        BitcoinTransferRequest.parse(batch_with_ids("a", repeated))
    assert caught.value.field == "outputs[1].external_id"
