"""Generated PSBTs, checked against BDK wallets that know only the vault's descriptors."""

from base64 import b64encode
from collections import Counter
from random import Random

import bdkpython as bdk
from embit.networks import NETWORKS
from embit.script import Script

from chains.decoders.effects import NETWORK
from tests.chains.bitcoin.psbt_samples import ROOT
from tests.chains.psbt_builders import PATHS, PAYEE, Coin, payment
from tests.live.differential.oracle import DECODED, REJECTED, UNKNOWN, is_decoded, mutated
from tests.verifier.both_decoders import decode_psbt_with_both
from wire.address_list import AddressQuery, list_addresses
from wire.codec.fields import WireError
from wire.intents.payloads import complete_new_batch, decode_payloads
from wire.intents.sign_batch import SignBatch, SignPayload

# Bitcoin Core's default keypool.
LOOKAHEAD = 1000
STRANGERS = PAYEE, Script(b"\xa9\x14" + b"\7" * 20 + b"\x87"), Script(b"\x00\x20" + b"\7" * 32)
CHAINS = {
    "BTC": ("btc", bdk.Network.BITCOIN, bdk.NetworkKind.MAIN),
    "test BTC": ("btc-test", bdk.Network.TESTNET, bdk.NetworkKind.TEST),
}


def watching(chain, network, keys, type):
    descriptor = list_addresses([ROOT], AddressQuery(chain=chain, type=type, count=1))["descriptors"][0]
    store = bdk.Persister.new_in_memory()
    return bdk.Wallet.create_from_two_path_descriptor(
        bdk.Descriptor(descriptor, keys), network, store, LOOKAHEAD
    )


class Bitcoin:
    """Wallets for the four usual accounts of the main network, and of the test networks."""

    def __init__(self):
        self._wallets = {coin: [watching(*chain, type) for type in PATHS] for coin, chain in CHAINS.items()}

    def case(self, random: Random) -> str:
        psbt, accounts = generate(random)
        honest = random.random() < 0.8
        data = psbt.serialize() if honest else mutated(random, psbt.serialize())
        scheme = "bip340" if psbt.inputs[0].taproot_internal_key else "ecdsa"
        decode_psbt_with_both(data, scheme)
        try:
            (spend,) = decode_payloads(
                complete_new_batch(SignBatch(scheme, "", (), (SignPayload("psbt", data),)), ROOT), ROOT
            )
        except WireError:
            return REJECTED
        if not is_decoded(spend.effects):
            return UNKNOWN
        try:
            transaction = bdk.Psbt(b64encode(data).decode()).extract_tx_unchecked_fee_rate()
        except bdk.PsbtParseError:
            return REJECTED
        # What the inputs spend is on the chain, whatever the PSBT claims.
        coins = {(each.txid[::-1].hex(), each.vout): each.non_witness_utxo.vout[1] for each in psbt.inputs}
        spent = [coins.get(outpoint(each)) for each in transaction.input()]
        claimed = [(each.amount, each.script) for each in spend.spent]
        if None in spent or claimed != [(each.value, each.script_pubkey.data) for each in spent]:
            # A Taproot signature commits to all amounts and scripts, so a lie makes it worthless.
            assert scheme == "bip340", data.hex()
            return REJECTED
        moves = [(each.script_pubkey.data, -each.value) for each in spent]
        moves += [(each.script_pubkey.to_bytes(), each.value.to_sat()) for each in transaction.output()]
        try:
            self._compare(spend.effects, moves, accounts, honest)
        except AssertionError as error:
            raise AssertionError(f"{error}\n{spend.text}\n{data.hex()}") from None
        return DECODED

    def _compare(self, effects, moves, accounts, honest):
        """Compare decoded effects with balances.

        `moves` has the script and the balance change of each input and output. `accounts` maps the vault's
        scripts to their accounts.
        """
        coin = effects[-1].asset.symbol
        network = NETWORKS["main" if coin == "BTC" else "test"]
        changes, said, strange = Counter(), Counter(), Counter()
        for each in effects:
            said[each.to] += each.amount
        assert said[NETWORK] == -sum(change for _, change in moves), "the fee is another"
        for script, change in moves:
            party = self._watcher(script) or accounts.get(script, script)
            changes[party] += change
            if change > 0:
                address = Script(script).address(network)
                strange[party] += min(change, said[address])
        for party, change in changes.items():
            if party != coin:
                assert change <= strange[party], f"{party} gains {change}; decoded: {strange[party]}"
        for name in CHAINS:
            decoded = sum(said.values()) if name == coin else 0
            assert -changes[name] <= decoded, f"the wallet loses {-changes[name]} {name}; decoded: {decoded}"
        # A receiving address takes as change only what it has paid in itself.
        paid_in, deposits = Counter(), Counter()
        for script, change in (each for each in moves if self._watcher(each[0]) == coin):
            is_deposit = self._is_receiving(script, coin) and change > paid_in[script]
            paid_in[script] -= 0 if is_deposit else change
            deposits[script] += change if is_deposit else 0
        for script, amount in deposits.items():
            decoded = said[Script(script).address(network)]
            assert decoded >= amount, "a payment to a receiving address is decoded as change"
            # A changed byte may have taken away the path by which change is recognised.
            assert not honest or decoded == amount, "the wallet's own change is decoded as a payment"

    def _is_receiving(self, script, coin):
        places = (wallet.derivation_of_spk(bdk.Script(script)) for wallet in self._wallets[coin])
        return any(place and place.keychain == bdk.KeychainKind.EXTERNAL for place in places)

    def _watcher(self, script):
        """Return the coin of the wallet that finds the script, or None."""
        wanted = bdk.Script(script)
        found = (coin for coin, wallets in self._wallets.items() if any(w.is_mine(wanted) for w in wallets))
        return next(found, None)


def outpoint(spending):
    previous = spending.previous_output
    return bytes.fromhex(str(previous.txid))[::-1].hex(), previous.vout


def generate(random):
    """Return a PSBT, and the account of each of the vault's scripts in it."""
    network = random.choice((0, 0, 0, 1))
    odd = [account(random, network, usual=False) for _ in range(2)]

    def coin(amount):
        kind, path = random.choice(odd) if random.random() < 0.35 else account(random, network, usual=True)
        branch = random.choice((0, 1, 1, 1, 1, 1, 1, 2))
        index = random.choice((0, 1, 2, 3, 19, 20, 500, 999, 1000, 999_999))
        return Coin(amount, kind, path=f"{path}/{branch}/{index}")

    coins = [coin(random.choice((600, 10**5, 10**8, 10**10))) for _ in range(random.choice((1, 2, 2, 3, 4)))]
    left, outputs = sum(each.amount for each in coins), []
    for _ in range(random.choice((0, 1, 2, 2, 3, 4))):
        amount = min(left, random.choice((0, 600, 601, left // 2, left * 9 // 10, coins[0].amount)))
        left -= amount
        others = STRANGERS if random.random() < 0.9 else (Script(b"\x6a\1a"), Script(b""))
        outputs.append(coin(amount) if random.random() < 0.65 else (amount, random.choice(others)))
    psbt = payment(ROOT, coins, outputs)
    scripts = [each.non_witness_utxo.vout[1] for each in psbt.inputs] + psbt.outputs
    accounts = {
        found.script_pubkey.data: (each.kind, each.path.rsplit("/", 2)[0])
        for each, found in zip((*coins, *outputs), scripts, strict=True)
        if isinstance(each, Coin)
    }
    return psbt, accounts


def account(random, network, usual):
    """Return the script type and the path of an account."""
    kind = random.choice([*PATHS])
    purpose = PATHS[kind].split("/")[1]
    if usual:
        return kind, f"m/{purpose}/{network}/0"
    far = f"m/{purpose}/1873402911/2019283746/77"
    paths = f"m/{purpose}/{network}/7", f"m/{purpose}/{1 - network}/0", f"m/85/{network}/0", far, "m"
    return kind, random.choice(paths)
