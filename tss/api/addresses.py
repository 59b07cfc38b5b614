"""API view for a vault's addresses, optionally with signatures that let a payer verify them offline."""

from chains.address_types import COSMOS_PREFIX, KINDS
from mpc.xpub import HARDENED
from tss.reports.verification_documents import attestation
from vaults import representation
from vaults.api.base import ApiView, Call
from vaults.api.operations import TEXT, Operation, Parameter, choice
from vaults.api.views import require_vault
from vaults.errors import invalid, missing
from vaults.responses import AddressList
from wire.address_list import DEFAULT_COUNT, MAX_COUNT, Wanted
from wire.fields import WireError


class AddressListView(ApiView):
    @Operation(
        "mpc_vault.read",
        "List a vault's addresses",
        "Vaults",
        (
            Parameter("chain", choice(*KINDS), "The chain", required=True),
            Parameter(
                "type",
                choice(*dict.fromkeys(type for kinds in KINDS.values() for type in kinds)),
                "The script type on Bitcoin (default p2wpkh), the signature scheme on other chains",
            ),
            Parameter("path", TEXT, "The parent path, such as m/0, instead of the chain's default"),
            Parameter(
                "prefix", TEXT, f"The prefix of a chain whose addresses are like those of {COSMOS_PREFIX}"
            ),
            Parameter("from", {"type": "integer", "minimum": 0, "maximum": HARDENED - 1}, "The first index"),
            Parameter(
                "count",
                {"type": "integer", "minimum": 1, "maximum": MAX_COUNT, "default": DEFAULT_COUNT},
                "The number of addresses",
            ),
            Parameter(
                "attest", choice("0", "1"), "1 adds what the holders' nodes signed, for payers to verify"
            ),
        ),
    )
    def handle_get(self, call: Call, **ids: str) -> AddressList:
        vault = require_vault(call, ids["vault_id"])
        if not call.query("chain"):
            raise missing("chain")
        try:
            query = Wanted(
                **{name: call.query(name) for name in ("chain", "type", "path", "prefix")},
                first=call.number("from", high=HARDENED - 1, default=0),
                count=call.number("count", low=1, high=MAX_COUNT, default=DEFAULT_COUNT),
            )
            result = representation.addresses(vault, query)
        except WireError as error:
            raise invalid(error.field, error.message) from None
        if call.number("attest", high=1, default=0):
            result["attested"] = attestation(vault)
        return result
