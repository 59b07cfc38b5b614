"""The request bodies that nodes never see, and the JSON schemas of all bodies, derived from their parsers."""

from dataclasses import dataclass, fields
from types import UnionType
from typing import Annotated, Any, get_args, get_origin, get_type_hints

from chains.bitcoin.transfers import MAX_PAYMENTS
from quorate.cobo.drafts import BODIES
from quorate.cobo.estimates import CoboBitcoinEstimate, CoboCallEstimate, CoboTransferEstimate
from quorate.cobo.wallets import P2WPKH, SUBTYPE, TYPE
from vaults.api.operations import BOOLEAN, TEXT, Schema, array, strict_object
from wire.codec.fields import FieldReader
from wire.codec.record import Id, integer, text
from wire.signing.cobo_bitcoin import CoboBitcoinReplacement, CoboBitcoinTransfer, UtxoOutput
from wire.signing.cobo_request import CoboRecord, CoboReplacement, only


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


def _derive_schema(hint: Any) -> Schema:
    """Return the schema of a record, or of a field's annotation. Addresses and amounts are strings."""
    if get_origin(hint) is UnionType:
        return _derive_schema(get_args(hint)[0])
    if hint is bool:
        return BOOLEAN
    if get_origin(hint) is not Annotated:
        hints = get_type_hints(hint, include_extras=True)
        schemas = {each.name: _derive_schema(hints[each.name]) for each in fields(hint)}
        optional = {name: schemas.pop(name) for name in list(schemas) if hasattr(hint, name)}
        return strict_object(schemas, optional)
    if get_args(hint)[0] == tuple[UtxoOutput, ...]:
        return array(_derive_schema(UtxoOutput), maxItems=MAX_PAYMENTS)
    read = get_args(hint)[1].read
    rules = getattr(read, "keywords", {})
    match getattr(read, "func", read):
        case FieldReader.integer:
            return {"type": "integer", "minimum": rules["low"], "maximum": rules["high"]}
        case FieldReader.texts:
            return array(TEXT, maxItems=rules["max_length"])
        case FieldReader.take:
            return {"type": "object"}
    if choices := rules.get("choices"):
        return {str: TEXT, bool: BOOLEAN, list: array(TEXT)}[type(choices[0])] | {"enum": list(choices)}
    return TEXT | ({"maxLength": rules["max_length"]} if "max_length" in rules else {})


_RECORDS = CoboNewWallet, CoboNewAddresses, CoboReplacement, CoboTransferEstimate, CoboCallEstimate
_BITCOIN = CoboBitcoinTransfer, CoboBitcoinReplacement, CoboBitcoinEstimate
REQUEST_BODIES = {
    record.__name__: _derive_schema(record) for record in (*_RECORDS, *_BITCOIN, *BODIES.values())
}
