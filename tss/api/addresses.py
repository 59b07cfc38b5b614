"""API view for a vault's addresses, optionally with signatures that let a payer verify them offline."""

from chains.address_types import ADDRESS_TYPES, COSMOS_PREFIX
from mpc.xpub import HARDENED
from tss.nodes import key_risk
from tss.reports.verification_documents import build_attestation
from vaults import representation
from vaults.api.base import ApiRequest, ApiView
from vaults.api.operations import TEXT, ApiOperation, QueryParameter, choice
from vaults.api.views import require_vault
from vaults.errors import as_api_errors, missing
from vaults.responses import AddressList
from wire.address_list import DEFAULT_COUNT, MAX_COUNT, AddressQuery


class AddressListView(ApiView):
    @ApiOperation(
        "mpc_vault.read",
        "List a vault's addresses",
        "Vaults",
        (
            QueryParameter("chain", choice(*ADDRESS_TYPES), "The chain", required=True),
            QueryParameter(
                "type",
                choice(*dict.fromkeys(type for kinds in ADDRESS_TYPES.values() for type in kinds)),
                "The script type on Bitcoin (default p2wpkh), the signature scheme on other chains",
            ),
            QueryParameter(
                "path", TEXT, "The parent derivation path, such as m/0, to use instead of the chain's default"
            ),
            QueryParameter(
                "prefix",
                TEXT,
                f"The address prefix, for chains that use the same address format as {COSMOS_PREFIX}",
            ),
            QueryParameter(
                "from",
                {"type": "integer", "minimum": 0, "maximum": HARDENED - 1},
                "The index of the first address",
            ),
            QueryParameter(
                "count",
                {"type": "integer", "minimum": 1, "maximum": MAX_COUNT, "default": DEFAULT_COUNT},
                "The number of addresses",
            ),
            QueryParameter(
                "attest",
                choice("0", "1"),
                "Set to 1 to include the certificate that the holders' nodes signed, so that payers "
                "can verify the addresses",
            ),
        ),
    )
    def handle_get(self, request: ApiRequest, **ids: str) -> AddressList:
        vault = require_vault(request, ids["vault_id"])
        if not request.query_value("chain"):
            raise missing("chain")
        with as_api_errors():
            query = AddressQuery(
                chain=request.query_value("chain").lower(),
                type=request.query_value("type").lower(),
                path=request.query_value("path"),
                prefix=request.query_value("prefix"),
                first=request.query_int("from", high=HARDENED - 1, default=0),
                count=request.query_int("count", low=1, high=MAX_COUNT, default=DEFAULT_COUNT),
            )
            result = representation.addresses(vault, query)
        if request.query_int("attest", high=1, default=0):
            result["attested"] = build_attestation(vault)
        key_risk.release_addresses(vault)
        return result
