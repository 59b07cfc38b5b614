"""A PSBT as the owner of a root key reads it: what is signed for it, and what that does (R34)."""

from base64 import b64encode
from collections.abc import Iterator, Mapping, Sequence
from dataclasses import dataclass
from functools import cached_property
from hashlib import sha256

from mpc.signing import MAX_ITEMS, Signature, Tweak
from mpc.xpub import ExtendedPublicKey, path_text
from wire import addresses
from wire.batch import BIP340, ECDSA, BatchItem
from wire.bitcoin import psbt, script
from wire.bitcoin.change import find_change, legacy_change
from wire.bitcoin.finish import finish, lacking
from wire.bitcoin.owner import P2PKH, P2TR, Key, Owner
from wire.bitcoin.psbt import Fields, Psbt
from wire.bitcoin.sighash import ALL, DEFAULT, Sighashes
from wire.bitcoin.sizes import Reader
from wire.bitcoin.transaction import Input, Output, Transaction
from wire.effects.effect import NETWORK, Asset, Effect, Pay, Unknown, Unreadable

_COIN = Asset("Bitcoin", symbol="BTC", decimals=8)
# Worth nothing, so that no limit for the other counts it.
_TEST_COIN = Asset("Bitcoin's test networks", symbol="test BTC", decimals=8)
_SATOSHIS = 10**8
_MAX_MONEY = 21_000_000 * _SATOSHIS
_RETURN = b"\x6a"
# Of bytes that no address stands for.
_MAX_SHOWN = 80


@dataclass(frozen=True)
class Spend:
    """spent: the outputs that the inputs spend; keys: the root's that spend them, None for others' inputs;
    output_keys: the root's keys of the outputs, None for others' outputs; scheme: of the signatures."""

    psbt: Psbt
    spent: tuple[Output, ...]
    keys: tuple[Key | None, ...]
    output_keys: tuple[Key | None, ...]
    scheme: str

    @classmethod
    def read(cls, data: bytes, root: ExtendedPublicKey, scheme: str) -> "Spend":
        """Raises Unreadable for what nobody should sign with this key."""
        read = Psbt.parse(data)
        transaction, owner = read.transaction, Owner(root)
        if len({each.outpoint for each in transaction.inputs}) < len(transaction.inputs):
            raise Unreadable("a PSBT that spends an output twice")
        spent = spent_by(read, scheme)
        if not _sum(transaction.outputs) <= _sum(spent) <= _MAX_MONEY:
            raise Unreadable("a PSBT that pays more than its inputs have")
        keys = keys_of(owner, spent, read)
        output_keys = tuple(
            owner.key(output.script, psbt.paths(fields, psbt.OUTPUT_KEYS))
            for output, fields in zip(transaction.outputs, read.outputs, strict=True)
        )
        found = cls(read, spent, keys, output_keys, scheme)
        if not 0 < len(found.mine) <= MAX_ITEMS:
            raise Unreadable(
                f"a PSBT with {len(found.mine)} inputs that this key signs with {scheme}: it needs 1 to"
                f" {MAX_ITEMS}, each with the path of its key"
            )
        if any(psbt.sighash(read.inputs[at]) not in (DEFAULT, ALL) for at in found.mine):
            raise Unreadable("a PSBT that wants signatures with which others can change it")
        return found

    @cached_property
    def change(self) -> tuple[Key | None, ...]:
        """Return the key of each output that is change, and None for each payment."""
        inputs = zip(self.keys, (each.amount for each in self.spent), strict=True)
        outputs = zip(self.output_keys, (each.amount for each in self.psbt.transaction.outputs), strict=True)
        return find_change(inputs, outputs)

    @property
    def mixes_networks(self) -> bool:
        """Return whether the vault's keys in the PSBT are at both test and main paths.

        Only the path tells real coins from test coins, so such a PSBT could turn the former into the latter.
        """
        return len({key.is_test for key in (*self.keys, *self.output_keys) if key}) > 1

    @cached_property
    def mine(self) -> dict[int, Key]:
        """The inputs that the items are for."""
        taproot = self.scheme == BIP340
        return {at: key for at, key in enumerate(self.keys) if key and (key.kind == P2TR) == taproot}

    @cached_property
    def items(self) -> tuple[BatchItem, ...]:
        """What is signed, hashed already."""
        sighashes = Sighashes(self.psbt.transaction, self.spent)
        return tuple(self._item(sighashes, at, key) for at, key in self.mine.items())

    def _item(self, sighashes: Sighashes, at: int, key: Key) -> BatchItem:
        if key.kind == P2TR:
            tweak = Tweak(script.tap_tweak(key.public), x_only=True)
            return BatchItem(sighashes.taproot(at, psbt.sighash(self.psbt.inputs[at])), key.path, (tweak,))
        digest = sighashes.legacy if key.kind == P2PKH else sighashes.segwit
        return BatchItem(digest(at, script.p2pkh(key.public)), key.path)

    @property
    def total(self) -> int:
        """Of all inputs."""
        return _sum(self.spent)

    @property
    def fee(self) -> int:
        return self.total - _sum(self.psbt.transaction.outputs)

    @cached_property
    def effects(self) -> tuple[Effect, ...]:
        """The fee last."""
        mixed = [Unknown("it mixes test and main paths, so real coins may pass for test coins")]
        return *(mixed if self.mixes_networks else ()), *self._effects(self.change)

    @property
    def legacy_effects(self) -> tuple[Effect, ...]:
        return tuple(self._effects(legacy_change(self.keys, self.output_keys)))

    def _effects(self, changes: Sequence[Key | None]) -> Iterator[Effect]:
        outputs = self.psbt.transaction.outputs
        if others := [str(at) for at, key in enumerate(self.keys) if key is None]:
            yield Unknown(f"others pay a part of it, with input {', '.join(others)}")
        for output, change in zip(outputs, changes, strict=True):
            if change is None:
                yield self._effect(output)
        yield Pay(self._coin, self.fee, NETWORK)

    def _effect(self, output: Output) -> Effect:
        if address := self._address(output):
            return Pay(self._coin, output.amount, address)
        data = f"0x{output.script[:_MAX_SHOWN].hex()}{'...' * (len(output.script) > _MAX_SHOWN)}"
        if output.script.startswith(_RETURN) and not output.amount:
            return Unknown(f"it publishes {data} (OP_RETURN)")
        return Unknown(f"{self._amount(output)} go to a script that has no address, {data}")

    @property
    def data(self) -> bytes:
        return self.psbt.encode()

    @property
    def text(self) -> str:
        """All inputs and outputs, for people."""
        return "\n".join(self._lines())

    def _lines(self) -> Iterator[str]:
        for name, outputs, keys in (
            ("Input", self.spent, self.keys),
            ("Output", self.psbt.transaction.outputs, self.change),
        ):
            for at, (output, key) in enumerate(zip(outputs, keys, strict=True)):
                whose = f" (this vault's, {path_text(key.path)})" if key else ""
                where = self._address(output) or f"script 0x{output.script.hex()}"
                yield f"{name} {at}: {self._amount(output)}, {where}{whose}"
        if left := [str(at) for at, key in enumerate(self.keys) if key and at not in self.mine]:
            yield f"Signed by another request, with another scheme: input {', '.join(left)}"

    def _amount(self, output: Output) -> str:
        whole, rest = divmod(output.amount, _SATOSHIS)
        return f"{whole:,}.{rest:08} {self._coin.symbol}"

    def _address(self, output: Output) -> str:
        return addresses.bitcoin(output.script, addresses.MAIN if self._coin == _COIN else addresses.TEST)

    @cached_property
    def _coin(self) -> Asset:
        """By the second step of all keys' paths (BIP 44)."""
        test = all(key.is_test for key in self.keys if key)
        return _TEST_COIN if test else _COIN

    def signed(self, signatures: Sequence[Signature]) -> Mapping[str, str]:
        """`psbt` with the signatures of the items, in Base64; once none is missing `transaction`, in hex;
        `next_scheme` where the root's own are missing."""
        made = (each.signature for each in signatures)
        signed, transaction = finish(self.psbt, self.keys, dict(zip(self.mine, made, strict=True)))
        finished = {"psbt": b64encode(signed.encode()).decode()}
        if transaction:
            finished["transaction"] = transaction.encode().hex()
        elif scheme := next_scheme(self.keys, signed):
            finished["next_scheme"] = scheme
        return finished


def spent_by(read: Psbt, scheme: str) -> tuple[Output, ...]:
    """The outputs that its inputs spend. Raises Unreadable where that is not sure enough for the scheme."""
    inputs = zip(read.transaction.inputs, read.inputs, strict=True)
    return tuple(_spent(f"input {at}", *each, scheme) for at, each in enumerate(inputs))


def keys_of(owner: Owner, spent: Sequence[Output], read: Psbt) -> tuple[Key | None, ...]:
    """Of the inputs."""
    return tuple(
        owner.key(output.script, psbt.paths(fields, psbt.INPUT_KEYS))
        for output, fields in zip(spent, read.inputs, strict=True)
    )


def next_scheme(keys: Sequence[Key | None], read: Psbt) -> str:
    """Of signatures that the root's inputs lack, "" where they lack none. keys: as a Spend has them."""
    kinds = lacking(keys, read.inputs)
    if not kinds:
        return ""
    return BIP340 if kinds == {P2TR} else ECDSA


def _sum(outputs: Sequence[Output]) -> int:
    return sum(each.amount for each in outputs)


def _spent(name: str, spending: Input, fields: Fields, scheme: str) -> Output:
    """The output that an input spends.

    Signatures of ECDSA commit to no amount, or to that of their own input alone: two requests with different
    lies would add up to a huge fee. So the transaction that made the output has to be there, whose id says
    that it is true. Taproot's commit to all of them.
    """
    said = Output.read(Reader(fields[psbt.SPENT])) if psbt.SPENT in fields else None
    if psbt.PREVIOUS in fields:
        previous = Transaction.parse(fields[psbt.PREVIOUS])
        if previous.txid != spending.txid or spending.index >= len(previous.outputs):
            raise Unreadable(
                f"a PSBT whose {name} comes with another transaction than the one that it spends"
            )
        output = previous.outputs[spending.index]
        if said not in (None, output):
            raise Unreadable(f"a PSBT whose {name} spends something else than it says")
    elif said and scheme == BIP340:
        output = said
    else:
        raise Unreadable(f"a PSBT whose {name} lacks the transaction that it spends (non_witness_utxo)")
    _check_scripts(name, output.script, fields)
    return output


def _check_scripts(name: str, output: bytes, fields: Fields) -> None:
    """BIP 174, "Signer": a script that comes along is the one whose hash stands there."""
    redeem, witness = fields.get(psbt.REDEEM_SCRIPT), fields.get(psbt.WITNESS_SCRIPT)
    program = output if redeem is None else redeem
    right = redeem is None or output == script.to_script(redeem)
    if not right or (witness is not None and program != b"\0\x20" + sha256(witness).digest()):
        raise Unreadable(f"a PSBT whose {name} comes with another script than the one that it spends")
