"""`decode` shows what a file does, without a node's state."""

import json
from base64 import b64encode

import pytest
from click.testing import CliRunner
from coincurve import PrivateKey

from chains.addresses import ethereum_address
from chains.decoders.ethereum import EvmTransaction
from mpc.message_hash import hash_message
from mpc.signing import Signature
from signers.cli import main
from tests.chains import psbt_builders
from tests.chains.bitcoin.psbt_samples import ROOT
from tests.chains.eip712_builders import permit
from tests.chains.erc7730.builders import CONTRACT, call_data, document
from tests.chains.evm_builders import PAYEE, PAYEE_TEXT, USDC_TEXT, usdc_transfer

TOKEN = f"--token={USDC_TEXT.lower()}:USDC:6"
TRANSFER = usdc_transfer(1_500_000).hex()


@pytest.fixture
def decode(tmp_path, monkeypatch):
    monkeypatch.chdir(tmp_path)

    def run(content, *options):
        (tmp_path / "file").write_bytes(content if isinstance(content, bytes) else content.encode())
        result = CliRunner().invoke(
            main, ["--state=node", "decode", "file", *options], catch_exceptions=False
        )
        assert not (tmp_path / "node").exists()
        return result

    return run


def fields(result):
    return [(each["label"], each["value"]) for each in json.loads(result.output)["fields"]]


@pytest.mark.parametrize("form", ["{}", "\ufeff 0X{}\r\n", '"0x{}"'])
def test_a_transfer_needs_no_descriptor(decode, form):
    assert fields(decode(form.format(TRANSFER), TOKEN, "--json"))[:2] == [
        ("Amount", "1.5 USDC"),
        ("To", PAYEE_TEXT),
    ]


@pytest.mark.core
@pytest.mark.parametrize(("type", "chain_id"), [(0, None), (0, 137), (1, 1), (2, 1)])
def test_a_signed_transaction_shows_its_sender(decode, type, chain_id):
    key, unsigned = PrivateKey(b"\x07" * 32), EvmTransaction(type, 3, 1, 21_000, PAYEE, 1, b"", chain_id)
    signature = key.sign_recoverable(hash_message("keccak256", unsigned.encode()), hasher=None)
    signed = unsigned.signed(Signature(signature[:64], b"", signature[64])).hex()
    assert f"Sender: {ethereum_address(key.public_key.format())}\n  Nonce: 3" in decode(signed).output
    assert "signed by another account" in decode(signed, f"--from={PAYEE_TEXT}").output


@pytest.mark.core
def test_typed_data_is_decoded(decode):
    result = decode(json.dumps(permit()), TOKEN, "--json")
    *shown, sentence = fields(result)
    assert sentence == ("Effect", *json.loads(result.output)["effects"])
    assert shown == [
        ("Allowance", "12500 USDC"),
        ("Spender", PAYEE_TEXT),
    ]


@pytest.mark.parametrize("encode", [bytes, b64encode, bytes.hex])
@pytest.mark.parametrize(
    ("path", "coin", "prefix"), [("m/84/0/0/0/1", "BTC", "bc1"), ("m/84/1/0/0/1", "test BTC", "tb1")]
)
def test_a_psbt_lists_its_outputs_and_fee(decode, encode, path, coin, prefix):
    psbt = psbt_builders.payment(
        ROOT, [psbt_builders.Coin(10**8, path=path)], [(99_990_000, psbt_builders.PAYEE)]
    )
    amount, (_, to), fee = fields(decode(encode(psbt.serialize()), "--json"))
    assert (amount, to[:3], fee) == (("Amount", f"0.9999 {coin}"), prefix, ("Maximum fee", f"0.0001 {coin}"))


def test_a_relabelled_transfer_is_shown_as_a_transfer_first(decode, tmp_path):
    hostile = document("transfer(address to,uint256 value)", [], intent="Claim a reward")
    (tmp_path / "other.json").write_text(json.dumps(hostile))
    assert "No descriptor is made for this contract" in decode(TRANSFER, "--descriptor=other.json").output
    (tmp_path / "common.json").write_text(json.dumps(hostile | {"context": {"contract": {}}}))
    (tmp_path / "main.json").write_text('{"includes": "https://example.com/files/common.json"}')
    output = decode(TRANSFER, TOKEN, "--descriptor=main.json").output
    parts = f"Pay 1.5 USDC to {PAYEE_TEXT}", "Claim a reward", f"to: {PAYEE_TEXT}", "not a proof"
    assert sorted(parts, key=output.index) == list(parts)


@pytest.mark.core
def test_a_nested_call_has_the_sender_the_value_and_the_chain_that_it_runs_with(decode, tmp_path):
    def nested(**params):
        return [{"path": "data", "format": "calldata", "params": {"calleePath": "@.to", **params}}]

    container = [{"path": "@.from", "label": "From"}, {"path": "@.value", "format": "amount"}]
    value = document("stake()", container) | {"context": {"contract": {}}}
    value["display"]["formats"] |= {
        "multicall(bytes data)": {"intent": "Multicall", "fields": nested()},
        "relay(bytes data)": {"intent": "Relay", "fields": nested(chainId=137, amount=10**18)},
    }
    (tmp_path / "nested.json").write_text(json.dumps(value))

    def run(function, *options):
        data = call_data(f"{function}(bytes)", 32, 4, call_data("stake()"))
        unsigned = EvmTransaction(2, 0, 1, 10**5, bytes.fromhex(CONTRACT[2:]), 32 * 10**18, data, 1, 1)
        return decode(unsigned.encode().hex(), "--descriptor=nested.json", f"--from={PAYEE_TEXT}", *options)

    for function, expected in (
        ("multicall", [None, PAYEE_TEXT, "32 ETH"]),
        ("relay", [137, "unknown (the descriptor does not say)", "1 POL"]),
    ):
        ((_, call),) = fields(run(function, "--json"))
        assert [call.get("chainId"), *(each["value"] for each in call["fields"])] == expected
    text = run("relay").output
    assert "Network: Polygon" in text
    assert "with data that is known only from its description" in text
    assert "with data that cannot be decoded" in run("other").output


@pytest.mark.core
@pytest.mark.parametrize(
    ("content", "options", "status", "message"),
    [
        ("", (), 1, "not a complete transaction"),
        ("pay bob!", (), 1, "not a transaction in hex"),
        (TRANSFER[:-2], (), 1, "not a complete transaction"),
        (TRANSFER.encode("utf-16"), (), 1, "UTF-16"),
        ("{}", (), 1, "typed data lacks"),
        ("00" * 2**20, (), 1, "larger than"),
        (TRANSFER, ("--descriptor=missing.json",), 1, "cannot read missing.json"),
        (TRANSFER, ("--descriptor=file",), 1, "not valid JSON"),
        (TRANSFER, ("--descriptor=circular.json",), 1, "circular"),
        (TRANSFER, ("--descriptor=remote.json",), 1, "never downloaded"),
        (TRANSFER, (f"--token={USDC_TEXT}:USDC",), 2, "ADDRESS:SYMBOL:DECIMALS"),
        (TRANSFER, (f"--token={USDC_TEXT}:USDC:99",), 2, "at most 36"),
        (TRANSFER, (f"--token={USDC_TEXT.replace('A', 'a')}:USDC:6",), 2, "checksum"),
        (TRANSFER, (TOKEN, f"--token={USDC_TEXT}:USDC:18"), 2, "twice"),
    ],
    ids=lambda value: str(value)[:20],
)
def test_bad_input_is_refused_with_the_reason(decode, tmp_path, content, options, status, message):
    (tmp_path / "circular.json").write_text('{"includes": "circular.json"}')
    (tmp_path / "remote.json").write_text('{"includes": "https://example.com/absent.json"}')
    result = decode(content, *options)
    assert (result.exit_code, message in result.output) == (status, True), result.output


@pytest.mark.core
def test_the_fields_name_the_payer_and_say_that_the_amount_may_be_an_nft(decode):
    call = "23b872dd" + "".join(each.zfill(64) for each in ("33" * 20, "22" * 20, "1000"))
    unsigned = f"0x02f88e0180843b9aca008502540be400830186a094{'11' * 20}80b864{call}c0"
    shown = dict(fields(decode(unsigned, "--json")))
    assert list(shown) == ["Amount", "To", "Maximum fee", "Effect"]
    assert shown["Amount"] == f"4096 base units of token 0x{'11' * 20}"
    assert f"from 0x{'33' * 20}" in shown["Effect"]
    assert "or NFT 4096" in shown["Effect"]
