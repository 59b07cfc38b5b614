"""The request bodies that nodes never see."""

from dataclasses import dataclass
from typing import Annotated

from quorate.cobo.wallets import P2WPKH, SUBTYPE, TYPE
from wire.codec.record import Id, integer, text
from wire.signing.cobo_request import CoboRecord, only


@dataclass(frozen=True)
class CoboNewWallet(CoboRecord):
    wallet_type: Annotated[str, only(TYPE)]
    wallet_subtype: Annotated[str, only(SUBTYPE)]
    name: Annotated[str, text(max_length=100)]
    vault_id: Id
    enable_auto_sweep: Annotated[bool, only(False)] = False


@dataclass(frozen=True)
class CoboNewAddresses(CoboRecord):
    chain_id: Id
    count: Annotated[int, integer(low=1, high=50)] = 1
    encoding: Annotated[str, only("ENCODING_DEFAULT", P2WPKH)] = ""
