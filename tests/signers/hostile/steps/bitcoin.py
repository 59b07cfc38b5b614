"""Steps in which the coordinator attaches the client's signed Bitcoin transfers to PSBTs of its choice."""

from embit.networks import NETWORKS
from hypothesis import strategies as st

from tests.chains.psbt_builders import PAYEE
from tests.signers.checks.bitcoin_transfers import BODY, COBO_BODY
from tests.signers.hostile.facts import Spend
from tests.signers.hostile.scene import Scene
from tests.signers.hostile.steps.choices import one_of, quorum, step
from tests.signers.hostile.vault import BITCOIN_FORGERIES, CLIENT
from tests.signers.world import VAULT
from tests.wire.cobo_bodies import output
from tests.wire.signed_requests import forwarded
from wire.signing.cobo_ids import derive_transaction_id

_MAX_FEE = "0.0001"
_WITHOUT_AMOUNT = {
    "all": {"amount": "all"},
    "merge": {"to": None, "amount": None, "consolidate": {"max_fee_rate": "100"}},
}
_coins = one_of((0,), (0,), (0, 1), (1,), (1, 0), (2,))
# An attempt has an external id, the client's last request, its coins, and a forgery or another trick.
_attempts = st.tuples(
    one_of("x", "x", "x", "y", "all", "merge", "x in 1", "x in 2"),
    one_of("", "", "speed_up", "cancel"),
    _coins,
    one_of(*[""] * 12, "replay", "replay", "veto", *BITCOIN_FORGERIES),
)
# The coordinator aims the cancellation of one transfer at the coins of another.
rival_cancellation = _coins.map(lambda coins: [("x", "", coins, ""), ("y", "cancel", coins, "")])


def _signed_request(scene: Scene, spend: Spend, action: str, through_cobo: bool) -> str:
    id, is_test = spend.external_id, spend.forgery == "network"
    to = PAYEE.address(NETWORKS["regtest" if is_test else "main"])
    if through_cobo and not spend.names_no_amount and len(spend.ids) == 1:
        token = "REGTEST_BTC" if is_test else "BTC"
        last = {
            "request_id": "again",
            "fee": {"fee_type": "UTXO", "token_id": token, "max_fee_amount": _MAX_FEE},
        }
        body = COBO_BODY | last | {"request_id": id, "token_id": token, "destination": output(to, "0.01")}
        verb = "drop" if spend.cancels else "speedup"
        calls = [
            ("/transactions/transfer", body),
            (f"/transactions/{derive_transaction_id(VAULT, id)}/{verb}", last),
        ]
    else:
        body = BODY | {"network": "btc-regtest" if is_test else "btc", "to": to, "max_fee": _MAX_FEE}
        body |= {"external_id": id, "target_group_id": spend.source.group} | _WITHOUT_AMOUNT.get(id, {})
        for output_id in spend.ids - {id}:
            body["outputs"] = [{"to": body.pop("to"), "amount": body.pop("amount"), "external_id": output_id}]
        calls = [(f"/vaults/{VAULT}/transfers", body), (f"/transfers/1/{action}", {"external_id": id})]
    return forwarded(*(CLIENT.call(*each, spend.signature) for each in calls[: 2 if action else 1]))


@step(
    attempts=st.lists(_attempts, min_size=2, max_size=3),
    through_cobo=st.booleans(),
    together=st.booleans(),
    signers=quorum,
)
def spend_coins(
    scene: Scene, attempts: list[tuple], through_cobo: bool, together: bool, signers: int
) -> None:
    """Try the attempts in turn. With `together`, all approvals are collected before the first ceremony."""
    policy, shares = scene.view("a")
    names, waiting = scene.quorum(shares, signers), []
    for position, (id, action, coins, trick) in enumerate(attempts, start=1):
        now, forgery = scene.tick(), trick if trick in BITCOIN_FORGERIES else ""
        spend = Spend(policy, shares, now, id, coins, action == "cancel", forgery, now)
        text = _signed_request(scene, spend, action, through_cobo)
        if trick == "replay" and (earlier := [each for each in scene.requests(Spend) if not each.forgery]):
            last = earlier[-1]
            spend = Spend(policy, shares, now, last.external_id, coins, last.cancels, "", last.signature)
            text = scene.real.requests[last].signed_request
        scene.ask(spend, text)
        scene.show(spend, names)
        if trick == "veto":
            scene.veto(spend, names[0], "withdraw" if names[0] in spend.votes else "reject")
        waiting += [spend] * spend.has_votes()
        while waiting and (not together or position == len(attempts)):
            scene.relay(scene.start(waiting.pop(), names))
