"""The recovery script's output spends every coin of a vault on a real Bitcoin node."""

import json
import subprocess
import sys
from contextlib import closing
from decimal import Decimal

import pytest
from embit.descriptor import Descriptor
from embit.finalizer import finalize_psbt
from embit.networks import NETWORKS
from embit.psbt import PSBT
from embit.transaction import Transaction, TransactionInput, TransactionOutput

from chains.address_types import ADDRESS_TYPES
from chains.bitcoin.transfers import FIRST_CUSTOMER_INDEX, LAST_INDEX
from tests.bitcoin_nodes import Btcd, Knots, start_node
from tests.chains.psbt_builders import PAYEE
from tests.services.server import running
from tests.signers.backup_files import back_up
from tests.signers.checks.bitcoin_transfers import root_key
from tests.signers.world import World
from verifier import quorate_recover

COIN, NEW_HOME = 10**6, PAYEE.address(NETWORKS["regtest"])
# These are branches and indexes: an own address, three customers, and the first and the last change address.
PLACES = ((0, 0), (0, FIRST_CUSTOMER_INDEX), (0, 5000), (0, LAST_INDEX), (1, 0), (1, 999))


class LostVault:
    """A vault of which only the backups of two holders are left."""

    def __init__(self, folder):
        with closing(World(folder / "world", ("a", "b", "c"))) as world:
            world.keygen()
            self._root, self._files = root_key(world).extended(), [back_up(world, name) for name in "ac"]
        self._passwords = folder / "passwords"
        self._passwords.write_text("a password for backups\n" * 2)

    def address(self, place, type="p2wpkh"):
        kind = ADDRESS_TYPES["btc-regtest"][type]
        return kind.address(self._root.derive((*kind.path, *place)).key)

    def imports(self, act):
        command = [sys.executable, "-S", quorate_recover.__file__, act, *self._files, "--core", "--testnet"]
        output = subprocess.check_output([*command, "--passwords", self._passwords], text=True)
        assert ("(tprv" in output) == (act == "reveal")
        return json.loads(output.partition("importdescriptors")[2])


@pytest.mark.campaign
@pytest.mark.timeout(1800)
def test_the_guides_two_wallets_find_and_spend_every_coin_on_knots(tmp_path):
    vault = LostVault(tmp_path)
    funded = [vault.address(place) for place in PLACES]
    funded += [vault.address((branch, 1500), type) for type in ADDRESS_TYPES["btc"] for branch in (0, 1)]
    with start_node(Knots) as online, running(Knots) as offline:
        deposit = online.pay(dict.fromkeys(funded, COIN))
        online.mine()
        for node, act in ((online, "verify"), (offline, "reveal")):
            node.rpc("createwallet", "recovery", node is online, True)
            assert all(each["success"] for each in node.rpc("importdescriptors", vault.imports(act)))
        assert online.rpc("getbalance") == Decimal("0.14")
        unsigned = online.rpc("sendall", [NEW_HOME], None, "unset", 10)["psbt"]
        online.rpc("sendrawtransaction", offline.rpc("walletprocesspsbt", unsigned)["hex"])
        online.mine()
        assert not any(online.rpc("gettxout", deposit, position) for position in range(len(funded)))


@pytest.mark.story
@pytest.mark.timeout(900)
def test_another_library_spends_the_change_and_the_customers_coins_on_btcd(tmp_path):
    vault = LostVault(tmp_path)
    imports = vault.imports("reveal")
    with start_node(Btcd) as node:
        deposit = node.pay({vault.address(place): COIN for place in PLACES})
        node.mine()
        inputs = [TransactionInput(bytes.fromhex(deposit), position) for position in range(len(PLACES))]
        psbt = PSBT(Transaction(vin=inputs, vout=[TransactionOutput(len(PLACES) * COIN - 5000, PAYEE)]))
        assert all(index <= imports[branch]["range"][1] for branch, index in PLACES)
        keys = [Descriptor.from_string(imports[branch]["desc"]).derive(index) for branch, index in PLACES]
        for scope, key in zip(psbt.inputs, keys, strict=True):
            scope.witness_utxo = TransactionOutput(COIN, key.script_pubkey())
        for key in keys:
            psbt.sign_with(key.keys[0].private_key)
        sweep = node.rpc("sendrawtransaction", finalize_psbt(psbt).serialize().hex())
        node.mine()
        assert node.rpc("gettxout", sweep, 0)["confirmations"] == 1
