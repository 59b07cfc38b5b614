"""A vault on real nodes whose API client requests sweeps."""

from contextlib import closing
from dataclasses import replace

import pytest

from chains.addresses import evm_account
from tests.chains.evm_builders import BOOK, ETH, PAYEE, USDC, abi_call
from tests.signers.builders import vault_policy
from tests.signers.checks.client_requests import CLIENT, PAYMENT, RULE, Transfers, unsigned_request
from tests.signers.node_records import no_rule_message
from tests.signers.world import GROUP, VAULT, World
from tests.wire.signed_requests import forwarded
from wire.intents.intent import ExpectedKey
from wire.intents.sign_batch import BatchItem, SignBatch

PATH, GAS = (44, 60, 0, 0), ETH // 100
WITHDRAWALS = (
    f'{RULE}requesters = ["{CLIENT.key}"]\nper_day = {{ ETH = "2", USDC = "1000" }}\naction = "auto"\n'
)
SWEEPS = f'{WITHDRAWALS}collect_to = [0, 1]\ngas_per_address = {{ ETH = "0.02" }}\n'
ANYBODY = SWEEPS.replace(CLIENT.key, "*")


class Sweeping(Transfers):
    """A client that sweeps USDC into address 0, with gas from address 4 for two top-ups and their fees."""

    def use(self, rules):
        for name in "abc":
            (self.world.state(name) / "policy.toml").write_text(f"version = 7\n{rules}")

    def account(self, index):
        keys = ExpectedKey.of(self.world.mailbox.groups[GROUP].certificate.statement)
        return evm_account(next(each for each in keys if each.curve == "secp256k1").child_key((*PATH, index)))

    def address(self, index):
        return f"0x{self.account(index).hex()}"

    def order(self, age=0, **changes):
        body = {"chain_id": 1, "asset": "USDC", "to": self.address(0), "min_amount": "5"}
        body |= {"gas_from": self.address(4), "max_gas": "0.02168", "target_group_id": GROUP}
        return self.call(f"/vaults/{VAULT}/sweeps", body | {"external_id": "sweep"} | changes, age)

    def coins(self, sender, recipient, **changes):
        sent = replace(PAYMENT, **{"to": self.account(recipient), "value": GAS} | changes)
        return BatchItem(sent.encode(), (*PATH, sender))

    def tokens(self, sender, recipient=0, amount=5000, **changes):
        data = abi_call("transfer(address,uint256)", int.from_bytes(self.account(recipient)), amount * 10**6)
        return self.coins(sender, recipient, **{"to": USDC, "value": 0, "data": data} | changes)

    def ask(self, order, *items, **changes):
        request = unsigned_request(self.world, SignBatch("ecdsa", "keccak256", items), **changes)
        request.signed_request = forwarded(order) if order else ""
        return request

    def fund(self, order, index, sender=4, **changes):
        return self.ask(order, self.coins(sender, index, **changes), gas_for=(index,))

    def withdraw(self):
        data = abi_call("transfer(address,uint256)", int.from_bytes(PAYEE), 10 * 10**6)
        call = self.create(asset="USDC", amount="10", target_group_id=GROUP)
        return self.present(replace(PAYMENT, to=USDC, value=0, data=data), call)

    def refusal(self, request):
        return no_rule_message(self.world, request)

    def sign_by_hand(self, request):
        for name in "ab":
            assert self.verdict(request, name) == "ask"
            self.world.nodes[name].approve(self.world.store(name).requests.get(request.digest))
        assert self.sign_by("ab", request)


@pytest.fixture(scope="module")
def template(tmp_path_factory):
    world = World(tmp_path_factory.mktemp("sweeps") / "world", ("a", "b", "c"))
    world.ask.policy = vault_policy(book=BOOK)
    world.run(world.open_request(policy=world.ask.policy))
    for node in world.nodes.values():
        node.signing.pairwise_setup.finish_one()
    world.close()
    return world


@pytest.fixture
def vault(template, tmp_path):
    with closing(template.copied(tmp_path / "world")) as world:
        world.ask.policy = template.ask.policy
        yield Sweeping(world, f"version = 7\n{SWEEPS}{WITHDRAWALS}")
