"""The commands of docs/api/wallet-software.md with a real bitcoind, on a vault with spending limits."""

import secrets
from base64 import b64decode
from concurrent.futures import ThreadPoolExecutor
from decimal import Decimal

import pytest

from tests.live.bitcoind.node import Bitcoind
from tests.live.chains.bitcoin_shell import docs_example, shell, user_environment
from tests.live.chains.conftest import LiveVault, ManualApprovers

__all__ = ["shell"]

pytestmark = [pytest.mark.campaign, pytest.mark.timeout(900)]

TYPES = ("bech32", "bech32m", "p2sh-segwit", "legacy")
# Both holders sign every payment, so each node's daily count is the vault's.
HOLDERS = ["alice", "bob"]
# Each coin is one bitcoin. A payment would exceed `most` if its change were counted.
RULES = """
[[rule]]
types = ["Sign"]
vaults = ["*"]
requesters = ["*"]
to = ["*"]
most = {{ "test BTC" = "0.2" }}
per_day = {{ "test BTC" = "0.45" }}
action = "auto"

[[rule]]
types = ["Sign"]
vaults = ["*"]
action = "ask"
"""
START, CREATE_WALLET, SEND = docs_example("-signer=").splitlines()


@pytest.fixture
def vault(stack):
    for name in HOLDERS:
        stack.nodes[name].write_policy("auto", RULES)
        stack.nodes[name].run_command("policy")
    vault_id, _ = stack.main_key(f"Bitcoin {secrets.token_hex(4)}", HOLDERS)
    stack.save_backups(vault_id, HOLDERS)
    return LiveVault(stack, vault_id)


@pytest.fixture
def node(stack, shell, tmp_path):
    node = Bitcoind(shell, tmp_path)
    name = f"bitcoind-{tmp_path.name}"
    stack.processes.start(name, ("/bin/sh", "-c", f"exec {START}"), user_environment(tmp_path))
    try:
        network = node.call("getnetworkinfo")
        assert (network["networkactive"], network["connections"]) == (False, 0)
        node.call("createwallet", "outside")
        node.mine(101)
        yield node
    finally:
        stack.kill(name)


def test_a_watch_only_wallet_spends_all_address_types_in_one_psbt_and_bumps_its_fee(node, shell, tmp_path):
    def sign_and_send(psbt):
        (tmp_path / "payment.psbt").write_bytes(b64decode(psbt))
        shell(docs_example("quorate-bitcoin sign"))
        return node.call("sendrawtransaction", (tmp_path / "payment.txn").read_text().strip())

    shell(docs_example("importdescriptors").replace(" descriptors", " --chain regtest descriptors"))
    assert len(node.call("listdescriptors")["descriptors"]) == 8
    node.fund(*(node.call("getnewaddress", "", type) for type in TYPES))
    coins = [{"txid": each["txid"], "vout": each["vout"]} for each in node.call("listunspent")]
    assert len(coins) == 4

    # Two schemes sign each version. The daily limit allows that only if the payment is counted once.
    payee = node.outside_address()
    first = sign_and_send(node.call("walletcreatefundedpsbt", coins, {payee: "0.19"})["psbt"])
    bump = node.call("psbtbumpfee", first)
    second = sign_and_send(bump["psbt"])
    assert node.call("getrawmempool") == [second] != [first]
    assert node.received(payee) == Decimal("0.19")
    assert node.call("getbalance") == Decimal("3.81") - bump["fee"]


def test_the_external_signer_spends_change_of_each_type_until_the_daily_limit(node, shell, vault):
    shell(CREATE_WALLET)
    for type in TYPES:
        address = node.call("getnewaddress", "", type)
        assert node.call("walletdisplayaddress", address) == {"address": address}
    node.fund(vault.address("btc-regtest")["address"])

    # The wallet has one coin at a time, so each payment spends the change of the previous payment.
    payee = node.outside_address()
    for type, descriptor in zip(TYPES, ("wpkh(", "tr(", "sh(wpkh(", "pkh("), strict=True):
        assert node.call("send", outputs={payee: "0.08"}, change_type=type)["complete"]
        node.mine()
        (change,) = node.call("listunspent")
        assert change["desc"].startswith(descriptor)
    shell(SEND.replace("bc1q...", payee))
    (sent,) = node.call("getrawmempool")
    bumped = node.call("bumpfee", sent)["txid"]
    assert node.call("getrawmempool") == [bumped]
    assert node.received(payee) == Decimal("0.42")

    with pytest.raises(AssertionError, match="not approved automatically"):
        shell(SEND.replace("bc1q...", payee))
    assert len(requests(vault, "Cancelled")) == 1
    assert node.call("send", outputs={payee: "0.02"})["complete"]
    assert node.received(payee) == Decimal("0.44")


def test_a_large_payment_and_change_to_a_stranger_need_manual_approval(node, shell, vault, tmp_path):
    shell(CREATE_WALLET)
    node.fund(node.call("getnewaddress"))
    payee = node.outside_address()
    for amount, options in (("0.21", {}), ("0.01", {"change_address": node.outside_address()})):
        with pytest.raises(AssertionError, match="not approved automatically"):
            node.call("send", outputs={payee: amount}, **options)
    assert len(requests(vault, "Cancelled")) == 2
    assert (node.received(payee), node.call("getbalance")) == (0, 1)

    psbt = node.call("walletcreatefundedpsbt", [], {payee: "0.21"})["psbt"]
    (tmp_path / "payment.psbt").write_bytes(b64decode(psbt))
    with ThreadPoolExecutor() as pool:
        signing = pool.submit(shell, docs_example("quorate-bitcoin sign"))
        ManualApprovers(vault.stack).approve()
        signing.result()
    node.call("sendrawtransaction", (tmp_path / "payment.txn").read_text().strip())
    assert node.received(payee) == Decimal("0.21")


def requests(vault, state):
    found = vault.stack.api.get("/requests", state=state)["data"]
    return [each for each in found if each["vault_id"] == vault.id]
