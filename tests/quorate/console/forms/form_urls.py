"""The URLs of the console's forms."""

import re

from django.urls import URLPattern, reverse
from django.utils import timezone

from foundation.events import outbox
from foundation.events.models import WebhookEndpoint
from quorate.console import urls as form_urls
from quorate.deposits.models import AddressBalance, ChainCursor
from quorate.evm import addresses
from quorate.evm.accounts import find_sender
from quorate.evm.scanning.holding import Holding
from quorate.evm.transfers.preparation import TransferOrder, prepare_transfers
from quorate.evm.transfers.services import create_transfers
from quorate.rpc.rpc_keys import create_key
from tests.quorate.deposits.recorded import deposit
from tests.quorate.deposits.sweeping import create_finished_sweep
from tests.tss.simulation import SimulatedCoordinator
from tests.vaults.api.endpoints import insert_bulk_change
from tss.models import TssRequest
from vaults.models import ApiKey, Member
from vaults.services import create_read_token
from wire.signing.transfer_request import EvmCall, FeeChoice


def ids_of_objects(coordinator, request):
    """Create an object for each parameter of the forms' URLs, and return the ids."""
    endpoint = WebhookEndpoint.objects.create(
        organisation_id=coordinator.organisation.id,
        url="https://a.example/",
        subscribed_events=["mpc_vaults.created"],
    )
    data = {"data_type": "MPCVault"}
    event = outbox.emit(organisation_id=str(endpoint.organisation_id), type="mpc_vaults.created", data=data)
    order = TransferOrder(EvmCall(b"\1" * 20, 1, b""), nonce=0, fees=FeeChoice(max_fee_per_gas=10**10))
    prepared = prepare_transfers(coordinator.vault, 1, find_sender(coordinator.vault, None), [order])
    (transfer,) = create_transfers(prepared, actor=coordinator.actor)
    address = addresses.allocate_address(
        actor=coordinator.actor, vault=coordinator.vault, external_id="payer", label=""
    )
    ChainCursor.objects.get_or_create(
        chain_id=1, defaults=dict.fromkeys(("look_at", "starts_at"), timezone.now())
    )
    received = deposit(address.checksummed, token="")
    ann = Member.objects.get(name="ann")
    return {
        "token_id": create_read_token(actor=coordinator.actor, member=ann, name="wall").token.pk,
        "bulk_change_id": insert_bulk_change(coordinator.organisation, coordinator.vault.pk),
        "deposit_id": received.pk,
        "balance_id": AddressBalance.objects.get(Holding.of(received).select()).pk,
        "sweep_id": create_finished_sweep(coordinator.vault.pk).pk,
        "transfer_id": transfer.pk,
        "organisation_id": coordinator.organisation.id,
        "vault_id": coordinator.vault.id,
        "group_id": coordinator.group.id,
        "request_id": request.id,
        "member_id": ann.id,
        "tss_node_id": coordinator.signers[1].node_id,
        "key_id": ApiKey.objects.first().id,  # type: ignore[union-attr]
        "endpoint_id": endpoint.id,
        "event_id": event.event_id,
        "tool_id": create_key(actor=coordinator.actor, vault=coordinator.vault, name="cast").key.id,
    }


def urls_of_forms(coordinator: SimulatedCoordinator, request: TssRequest) -> dict[str, str]:
    """Return the URL of every form by name, with the ids of existing objects. `request` is a finished
    request.
    """
    things = ids_of_objects(coordinator, request)
    paths = [each for each in form_urls.urlpatterns if isinstance(each, URLPattern)]
    return {
        str(each.name): reverse(
            f"desk:{each.name}",
            kwargs={name: things[name] for name in re.findall(r"<\w+:(\w+)>", str(each.pattern))},
        )
        for each in paths
    }
