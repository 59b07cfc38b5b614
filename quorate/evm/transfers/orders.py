"""The two steps from what a caller ordered to its transfers: ask the chain, and then write."""

from collections.abc import Sequence
from dataclasses import dataclass

from quorate.evm.accounts import Sender
from quorate.evm.transfers import services
from quorate.evm.transfers.preparation import PreparedTransfers, TransferOrder, prepare_transfers
from quorate.evm.transfers.whole_balance import resolve_amount
from quorate.payments.models import Transfer
from quorate.restore.held import release_repeated
from vaults.actors import Actor
from vaults.errors import ServiceError
from vaults.models import Vault
from wire.signing.signed_request import SignedHttpRequest

# A plan is either ready to be created, or lists the transfers that already have the external ids.
Plan = PreparedTransfers | list[Transfer]


@dataclass(frozen=True)
class OrderedTransfers:
    """The transfers of one account that share a Sign request. `description` is that of the request."""

    vault: Vault
    chain_id: int
    sender: Sender
    orders: Sequence[TransferOrder]
    description: str = ""
    target_group_id: str = ""

    def plan(self) -> Plan:
        """Ask the RPC provider, outside any transaction. Raises ServiceError like `prepare_transfers`."""
        account = self.vault, self.chain_id, self.sender
        # A repeated request succeeds even if the provider is down, or the first request has spent the funds.
        if existing := services.find_existing(*account, self.orders):
            return existing
        try:
            orders = [resolve_amount(*account, each) if each.sends_all else each for each in self.orders]
            return prepare_transfers(*account, orders)
        except ServiceError:
            if existing := services.find_existing(*account, self.orders):
                return existing
            raise

    def create(
        self, plan: Plan, actor: Actor, signed_call: SignedHttpRequest | None = None
    ) -> list[Transfer]:
        """Return the plan's transfers, after creating or releasing them. Raises ServiceError."""
        if not isinstance(plan, PreparedTransfers):
            release_repeated(plan, actor, self.description, signed_call)
            return plan
        return services.create_transfers(
            plan,
            actor=actor,
            description=self.description,
            target_group_id=self.target_group_id,
            signed_call=signed_call,
        )
