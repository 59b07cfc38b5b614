"""API views for sweeps."""

from quorate.evm.sweeps.creation import SweepPlan, create_sweep, plan_sweep
from quorate.evm.sweeps.sweep_senders import find_senders
from quorate.evm.transfers.representation import serialize_sweep
from quorate.networks.api.schemas import NEW_SWEEP
from quorate.payments import responses
from quorate.payments.models import Sweep
from tss.api import filters
from tss.api.schemas import EXPECTED_GROUP_PARAMETER
from vaults import policies
from vaults.api.base import ApiRequest, ApiView, PreparingApiView
from vaults.api.operations import ApiOperation
from vaults.api.views import require_vault
from vaults.errors import as_api_errors
from vaults.scopes import SWEEP_SCOPE
from vaults.selectors import get_by_uuid
from wire.signing.sweep_request import SweepRequest

_READ_SCOPE, _TAG = "mpc_key_group.read", "Transfers"


class VaultSweepsView(PreparingApiView[SweepPlan]):
    def prepare(self, request: ApiRequest, **ids: str) -> SweepPlan:
        vault = require_vault(request, ids["vault_id"])
        filters.parse_uuids(request, EXPECTED_GROUP_PARAMETER.name)
        with as_api_errors():
            order = SweepRequest.parse(request.body().fields(), policies.current_policy(vault).book)
        return plan_sweep(vault, order, request.actor, find_senders)

    @ApiOperation(
        SWEEP_SCOPE,
        "Start a sweep, which funds and empties many of a vault's addresses",
        _TAG,
        (EXPECTED_GROUP_PARAMETER,),
        body=NEW_SWEEP,
        uses_provider=True,
        description="Give `senders`, `min_amount` or both. A repeated `external_id` returns the same sweep.",
    )
    def handle_post(self, request: ApiRequest, **ids: str) -> responses.Sweep:
        return serialize_sweep(
            create_sweep(self.prepared(), request.actor, request.credential.signed_request)
        )


class SweepDetailView(ApiView):
    @ApiOperation(
        _READ_SCOPE,
        "Get a sweep",
        _TAG,
        waits_until="the sweep has finished",
        description=(
            "A sender is skipped if it is empty or below the minimum, if its transfer would fail, or if"
            " another running sweep on the chain has yet to empty it. It is skipped if it lacks gas, and"
            " `max_gas` or the gas address is used up, or its index is above 999,999. It is skipped if its"
            " top-up was rejected, or no longer covers the fee: for a typical token, that is about 45% above"
            " the default maximum fee. It is also skipped if its request cannot be created, or the sweep has"
            " stopped. A stopped sweep stays `Running` until its transfers are final. A failing or lagging"
            " provider only delays a sweep."
        ),
    )
    def handle_get(self, request: ApiRequest, **ids: str) -> responses.Sweep:
        sweeps = Sweep.objects.filter(vault__organisation=request.organisation)
        sweep = get_by_uuid(sweeps, ids["sweep_id"], "sweep")
        request.check_vault(sweep.vault_id, "sweep")

        def poll() -> tuple[responses.Sweep, bool]:
            sweep.refresh_from_db()
            return serialize_sweep(sweep), sweep.look_at is None

        request.listen(sweep.wakeup_key)
        # The sweep is read again after subscribing, so that no wake-up is lost.
        result, is_final = poll()
        if not is_final:
            request.wait_until_final(_READ_SCOPE, poll)
        return result
