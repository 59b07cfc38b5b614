"""An RPC key keeps working when the vault gets a second Signing group, and can name its group."""

from base64 import b64encode
from dataclasses import replace

import pytest

from quorate.rpc import rpc_keys
from tests.chains.decoders.solana_samples import LASTING
from tests.quorate.payments.conftest import RECIPIENT
from tests.quorate.rpc.transit_client import call_transit
from tests.tss.request_helpers import group_with_shares
from tests.tss.simulation import SYSTEM
from tss.models import TssRequest


@pytest.mark.paired
def test_an_rpc_key_uses_its_own_signing_group_or_else_the_oldest(rpc_client, pipeline):
    vault = rpc_client.coordinator.vault
    first = group_with_shares(rpc_client.coordinator, "SigningGroup", "Desk", "Server")
    second = group_with_shares(rpc_client.coordinator, "SigningGroup", "Carol", "Dave")
    named = rpc_keys.create_key(actor=SYSTEM, vault=vault, name="named", signing_group_id=str(second.id))
    for index, (tool, group) in enumerate([(rpc_client, first), (replace(rpc_client, key=named), second)]):
        tool.ask("eth_sendTransaction", {"to": RECIPIENT, "value": hex(index + 1)})
        tool.ask("personal_sign", f"0x{f'Log in {index}'.encode().hex()}", pipeline.sender)
        call_transit(tool, "POST", f"sign/{vault.id}.{index}", {"input": b64encode(LASTING).decode()})
        assert TssRequest.objects.filter(type="Sign", target_group=group).count() == 3
