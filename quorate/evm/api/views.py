"""The API view for batches of transfers, which exist only on EVM chains."""

from django.db.models import prefetch_related_objects

from quorate.evm.api import bodies
from quorate.evm.transfers.orders import OrderedTransfers, Plan
from quorate.evm.transfers.representation import serialize_transfer
from quorate.networks.api.schemas import FROM_INDEX_PARAMETER, NEW_BATCH
from quorate.payments import responses
from quorate.restore.state import refusals_postponed
from vaults.api.base import ApiRequest, PreparingApiView
from vaults.api.operations import ApiOperation
from vaults.api.views import require_vault
from vaults.scopes import PAY_SCOPE


class TransferBatchView(PreparingApiView[tuple[OrderedTransfers, Plan]]):
    def prepare(self, request: ApiRequest, **ids: str) -> tuple[OrderedTransfers, Plan]:
        vault = require_vault(request, ids["vault_id"])
        with refusals_postponed(vault), bodies.naming_rows():
            ordered = bodies.parse_batch(request, vault)
            return ordered, ordered.plan()

    @ApiOperation(
        PAY_SCOPE,
        "Create several transfers from one address, with one approval",
        "Transfers",
        (FROM_INDEX_PARAMETER,),
        body=NEW_BATCH,
        description=(
            "All transfers are created, or none. A repeated batch returns the existing transfers. If only"
            " some of its external ids have been used, it gets error 2040. A batch needs an RPC provider."
        ),
        uses_provider=True,
    )
    def handle_post(self, request: ApiRequest, **ids: str) -> responses.TransferBatch:
        ordered, plan = self.prepared()
        with bodies.naming_rows():
            transfers = ordered.create(plan, request.actor)
        prefetch_related_objects(transfers, "attempts")
        return {"data": [serialize_transfer(each) for each in transfers]}
