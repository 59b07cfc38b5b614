"""Payments on chains built with the Cosmos SDK, before they are signed (SIGN_MODE_DIRECT)."""

import re
from collections.abc import Iterator
from dataclasses import dataclass

from mpc.signing import Signature
from wire.effects.effect import NETWORK, Asset, Effect, Pay, Text, Unreadable
from wire.effects.protobuf import fields, sized
from wire.scripts import visible_text

# cosmos/tx/v1beta1/tx.proto, bank/v1beta1/tx.proto, base/v1beta1/coin.proto.
_DOCUMENT = {1: bytes, 2: bytes, 3: bytes, 4: int}
_BODY, _STEP, _SEND = {1: list, 2: bytes, 3: int}, {1: bytes, 2: bytes}, {1: bytes, 2: bytes, 3: list}
_AUTHORIZATION, _FEE = {1: list, 2: bytes}, {1: list, 2: int, 3: bytes, 4: bytes}
_COIN = {1: bytes, 2: bytes}
_PAYS = b"/cosmos.bank.v1beta1.MsgSend"
# All of it is said to people: nothing there may be words.
_CHAIN = re.compile(rb"[A-Za-z0-9][A-Za-z0-9_.-]{0,49}")
_ACCOUNT = re.compile(rb"[a-z]{1,20}1[qpzry9x8gf2tvdw0s3jn54khce6mua7l]{38,58}")
_NAME, _AMOUNT = re.compile(rb"[A-Za-z][A-Za-z0-9/:._-]{2,127}"), re.compile(rb"[1-9][0-9]{0,77}")


@dataclass(frozen=True)
class Transaction:
    """body, authorization: as they are signed; signers: how many; paid: with the fees last."""

    body: bytes
    authorization: bytes
    signers: int
    paid: tuple[Pay | Text, ...]

    @classmethod
    def parse(cls, message: bytes) -> "Transaction":
        """Raises Unreadable for whatever does more than pay."""
        document = fields(message, _DOCUMENT)
        body, authorization = fields(document[1], _BODY), fields(document[2], _AUTHORIZATION)
        fee, signers = fields(authorization[2], _FEE), len(authorization[1])
        # Who else pays the fee is none of the signer's.
        if not signers or not body[1] or fee[3] or fee[4]:
            raise Unreadable("no payment on a chain of Cosmos")
        chain = chain_name(document[3])
        paid = [each for step in body[1] for each in _payments(chain, step)]
        fees = [_pay(chain, coin, NETWORK, paid[0].payer) for coin in fee[1]]
        return cls(document[1], document[2], signers, (*paid, *memo(body[2]), *fees))

    def effects(self, *, legacy: bool = False) -> Iterator[Effect]:
        """The fees last. Release 0.2.0 found the same effects."""
        yield from self.paid

    def signed(self, signature: Signature) -> bytes | None:
        """What a node of the chain takes; None where others sign too."""
        parts = self.body, self.authorization, signature.signature
        return b"".join(sized(at, part) for at, part in enumerate(parts, 1)) if self.signers == 1 else None


def _payments(chain: str, step: bytes) -> Iterator[Pay]:
    wrapped = fields(step, _STEP)
    if wrapped[1] != _PAYS:
        raise Unreadable("a transaction on a chain of Cosmos that does more than pay")
    sent = fields(wrapped[2], _SEND)
    payer, payee = account(sent[1]), account(sent[2])
    if not sent[3]:
        raise Unreadable("a payment of nothing")
    for coin in sent[3]:
        yield _pay(chain, coin, payee, payer)


def _pay(chain: str, coin: bytes, payee: str, payer: str) -> Pay:
    parts = fields(coin, _COIN)
    return payment(chain, parts[1], parts[2], payee, payer)


def chain_name(chain_id: bytes) -> str:
    """Return the chain's name as effects have it. This and the next three functions raise Unreadable."""
    return f"{_text(_CHAIN, chain_id)} (Cosmos)"


def account(address: bytes) -> str:
    return _text(_ACCOUNT, address)


def payment(chain: str, denomination: bytes, amount: bytes, payee: str, payer: str) -> Pay:
    return Pay(Asset(chain, _text(_NAME, denomination)), int(_text(_AMOUNT, amount)), payee, payer)


def memo(data: bytes) -> Iterator[Text]:
    """By which an exchange tells whose it is."""
    text = visible_text(data)
    if text is None:
        raise Unreadable("a note that is no visible text")
    if text:
        yield Text(text)


def _text(form: re.Pattern[bytes], value: bytes) -> str:
    if not form.fullmatch(value):
        raise Unreadable("a transaction on a chain of Cosmos in another form")
    return value.decode()
