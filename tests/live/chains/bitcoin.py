"""An in-memory Bitcoin regtest chain on Bitcoin Core's consensus code, and watch-only wallets for a vault."""

from collections.abc import Sequence
from hashlib import sha256
from pathlib import Path
from typing import Any

from embit.descriptor import Descriptor
from embit.psbt import PSBT, DerivationPath
from embit.script import Script, Witness
from embit.transaction import Transaction, TransactionInput, TransactionOutput

COIN = 10**8
_MATURE = 100  # The number of blocks after which a coinbase output can be spent.
_ANYBODY = Script(b"\x51")  # Anybody can spend this script.
_EASIEST = bytes.fromhex("ffff7f20")


def sha256d(data: bytes) -> bytes:
    return sha256(sha256(data).digest()).digest()


class Regtest:
    """A regtest chain that stores its blocks in `folder`."""

    def __init__(self, folder: Path) -> None:
        import pbk

        context = pbk.make_context(pbk.ChainType.REGTEST)
        options = pbk.ChainstateManagerOptions(context, str(folder), str(folder / "blocks"))
        options.update_block_tree_db_in_memory(True)
        options.update_chainstate_db_in_memory(True)
        self._chain = pbk.ChainstateManager(options)
        self._time = int(self._chain.best_entry.block_header.timestamp.timestamp())

    def fund(self, scripts: Sequence[Script]) -> Transaction:
        """Pay one bitcoin to each script, and return the transaction."""
        minted = self._mine([TransactionOutput(COIN * len(scripts), _ANYBODY)])
        for _ in range(_MATURE):
            self._mine([])
        # Wallets wait for 100 confirmations of a coinbase output, so an ordinary transaction pays them.
        inputs = [TransactionInput(minted.txid(), 0)]
        paid = Transaction(vin=inputs, vout=[TransactionOutput(COIN, each) for each in scripts])
        assert self.takes(paid)
        return paid

    def takes(self, transaction: Transaction) -> bool:
        """Return whether a block with this transaction is accepted."""
        before = self._height
        self._mine([], transaction)
        return self._height > before

    @property
    def _height(self) -> int:
        height: int = self._chain.get_active_chain().height
        return height

    def _mine(self, paid: list[TransactionOutput], *transactions: Transaction) -> Transaction:
        """Mine a block and return its coinbase transaction, whose outputs are `paid`. An invalid block raises
        no error.
        """
        import pbk

        # BIP 141: the commitment covers all transactions with their witnesses.
        witnesses = _merkle_root([bytes(32), *(sha256d(each.serialize()) for each in transactions)])
        commitment = Script(b"\x6a\x24\xaa\x21\xa9\xed" + sha256d(witnesses + bytes(32)))
        # BIP 34: the coinbase script begins with the height as a script number, and has at least two bytes.
        height = self._height + 1
        size = height.bit_length() // 8 + 1
        number = bytes([0x50 + height]) if height <= 16 else bytes([size]) + height.to_bytes(size, "little")
        minted = TransactionInput(bytes(32), 0xFFFFFFFF, Script(number + b"\0"), witness=Witness([bytes(32)]))
        reward = Transaction(vin=[minted], vout=[*paid, TransactionOutput(0, commitment)])
        block = reward, *transactions
        self._time += 600
        head = (2**29).to_bytes(4, "little") + bytes(self._chain.best_entry.block_hash)
        head += (
            _merkle_root([each.txid()[::-1] for each in block]) + self._time.to_bytes(4, "little") + _EASIEST
        )
        tries = (head + nonce.to_bytes(4, "little") for nonce in range(2**32))
        head = next(each for each in tries if sha256d(each)[-1] < 0x80)
        data = head + bytes([len(block)]) + b"".join(each.serialize() for each in block)
        self._chain.process_block(pbk.Block(data))
        return reward


def _merkle_root(hashes: list[bytes]) -> bytes:
    while len(hashes) > 1:
        hashes += hashes[-1:] * (len(hashes) % 2)
        hashes = [sha256d(left + right) for left, right in zip(hashes[::2], hashes[1::2], strict=True)]
    return hashes[0]


class BdkWallet:
    """A BDK wallet that watches a vault's descriptor and builds payments."""

    def __init__(self, descriptor: str) -> None:
        import bdkpython as bdk

        network, kind = bdk.Network.BITCOIN, bdk.NetworkKind.MAIN
        self._bdk, self._seen = bdk, 0
        self._wallet = bdk.Wallet.create_from_two_path_descriptor(
            bdk.Descriptor(descriptor, kind), network, bdk.Persister.new_in_memory()
        )

    def receiving(self) -> Script:
        """Return the script of a new receiving address."""
        address = self._wallet.reveal_next_address(self._bdk.KeychainKind.EXTERNAL).address
        return Script(address.script_pubkey().to_bytes())

    def see(self, transaction: Transaction) -> None:
        self._seen += 1
        sent = self._bdk.Transaction(transaction.serialize())
        self._wallet.apply_unconfirmed_txs([self._bdk.UnconfirmedTx(tx=sent, last_seen=self._seen)])

    def pay(self, amount: int, to: Script) -> str:
        """Return the PSBT of a payment, in Base64."""
        payee, paid = self._bdk.Script(to.data), self._bdk.Amount.from_sat(amount)
        built: str = self._bdk.TxBuilder().add_recipient(payee, paid).finish(self._wallet).serialize()
        return built


class WatchOnlyAccount:
    """An account of a vault, as seen by software that knows only its descriptor."""

    def __init__(self, descriptor: str) -> None:
        self._descriptor = Descriptor.from_string(descriptor)

    def receiving(self) -> Descriptor:
        return self._descriptor.derive(0, branch_index=0)

    def change(self) -> Descriptor:
        return self._descriptor.derive(0, branch_index=1)


def build_psbt(
    spent: Sequence[tuple[Transaction, int, Descriptor]], paid: Sequence[tuple[int, Script | Descriptor]]
) -> PSBT:
    """Return a PSBT. `spent` lists transaction, output index and owner of each input; `paid` lists payments
    and change.
    """
    outputs = [
        TransactionOutput(amount, to if isinstance(to, Script) else to.script_pubkey()) for amount, to in paid
    ]
    inputs = [TransactionInput(previous.txid(), at) for previous, at, _ in spent]
    psbt = PSBT(Transaction(vin=inputs, vout=outputs))
    for scope, (previous, at, owner) in zip(psbt.inputs, spent, strict=True):
        scope.non_witness_utxo = previous
        if not owner.is_legacy:
            scope.witness_utxo = previous.vout[at]
        _describe(scope, owner)
    for scope, (_, to) in zip(psbt.outputs, paid, strict=True):
        if isinstance(to, Descriptor):
            _describe(scope, to)
    return psbt


def _describe(scope: Any, owner: Descriptor) -> None:
    (key,) = owner.keys
    origin = DerivationPath(key.fingerprint, key.derivation)
    if owner.is_taproot:
        scope.taproot_internal_key = key.get_public_key()
        scope.taproot_bip32_derivations[key.get_public_key()] = ([], origin)
    else:
        scope.bip32_derivations[key.get_public_key()] = origin
    scope.redeem_script = owner.redeem_script()
