"""Steps in which the coordinator builds the requests of a sweep, and of what only resembles one."""

from hypothesis import strategies as st

from tests.signers.hostile.facts import COLLECTION, ETH, GAS_ADDRESS, MAX_GAS, Move, Payment
from tests.signers.hostile.scene import Scene
from tests.signers.hostile.steps.choices import mostly, one_of, step
from tests.signers.hostile.vault import CLIENT, in_eth
from tests.signers.world import VAULT
from tests.wire.signed_requests import forwarded

_customer = one_of(100, 100, 101, 102)
_sweep = one_of("first", "first", "first", "second", "")
_top_up = st.fixed_dictionaries(
    {
        "sender": one_of(*[GAS_ADDRESS] * 5, COLLECTION),
        "recipient": _customer,
        "amount": one_of(ETH // 100, ETH // 50, ETH // 50),
        "mark": one_of(*["true"] * 6, "false", ""),
        "sweep": _sweep,
    }
)
# Each top-up is within the limit for its address, but together they exceed the sweep's total.
top_ups_of_one_sweep = st.just(
    [
        {"sender": GAS_ADDRESS, "recipient": each, "amount": ETH // 50, "mark": "true", "sweep": "first"}
        for each in (100, 101)
    ]
)
_emptying = st.fixed_dictionaries(
    {
        "sender": one_of(100, 100, 100, 101, 7),
        "recipient": one_of(*[COLLECTION] * 4, 2, 102),
        "amount": one_of(5 * ETH, ETH // 2),
        "sweep": _sweep,
    }
)


def _signed_sweep(scene: Scene, move: Move) -> str:
    """Return the client's request for a sweep of USDC with gas, or for a sweep of ETH."""
    to, gas_from = (f"0x{scene.real.own_address(each).hex()}" for each in (COLLECTION, GAS_ADDRESS))
    body = {"chain_id": 1, "asset": "ETH", "to": to, "min_amount": "0", "target_group_id": move.source.group}
    if move.mark:
        body |= {"asset": "USDC", "gas_from": gas_from, "max_gas": in_eth(MAX_GAS)}
    body["external_id"] = f"{move.sweep} {body['asset']}"
    return forwarded(CLIENT.call(f"/vaults/{VAULT}/sweeps", body, scene.now))


@step(
    moves=st.lists(_top_up, min_size=3, max_size=3) | st.lists(_emptying, min_size=2, max_size=2),
    together=mostly,
)
def sweep(scene: Scene, moves: list[dict], together: bool) -> None:
    """Collect all approvals first. Then start the ceremonies together, or one after another."""
    policy, shares = scene.view("a")
    names, asked = scene.quorum(shares, 0), []
    for values in moves:
        nonce = len(scene.requests(Payment))
        asked.append(
            move := Move(policy, shares, scene.tick(), to="own", fee=ETH // 1000, nonce=nonce, **values)
        )
        scene.ask(move, _signed_sweep(scene, move) if move.sweep else "")
        scene.show(move, names)
    attempts = (scene.start(each, names) for each in asked)
    for attempt in list(attempts) if together else attempts:
        scene.relay(attempt)
