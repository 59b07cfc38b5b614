"""Bitcoin's consensus code accepts the transactions that a vault signs."""

from collections.abc import Sequence
from pathlib import Path

import pytest
from embit.psbt import PSBT
from embit.transaction import Transaction

from chains.schemes import BIP340, ECDSA
from tests.chains.psbt_builders import PAYEE, SCRIPTS
from tests.live.chains.bitcoin import COIN, Regtest, WatchOnlyAccount, build_psbt
from tests.live.chains.conftest import LiveVault

pytestmark = [
    pytest.mark.story,
    pytest.mark.timeout(600),
]

FEE = 1000


def sign_psbts(vault: LiveVault, scheme: str, payments: Sequence[PSBT]) -> list[dict[str, str]]:
    payloads = [{"as": "psbt", "data": each.to_base64()} for each in payments]
    return vault.sign(scheme=scheme, payloads=payloads)


def final_transaction(finished: dict[str, str]) -> Transaction:
    return Transaction.parse(bytes.fromhex(finished["transaction"]))


def account(vault: LiveVault, kind: str) -> WatchOnlyAccount:
    listed = vault.stack.api.get(f"/vaults/{vault.id}/addresses", chain="btc-regtest", type=kind)
    return WatchOnlyAccount(listed["descriptors"][0])


def test_a_stuck_payment_is_replaced_with_a_higher_fee_and_mined_once(
    vault: LiveVault, tmp_path: Path
) -> None:
    ours, chain = account(vault, "p2tr"), Regtest(tmp_path)
    funds = chain.fund([ours.receiving().script_pubkey()])
    paid = build_psbt([(funds, 0, ours.receiving())], [(COIN // 2, PAYEE), (COIN // 2 - FEE, ours.change())])
    sign = {"scheme": BIP340, "payloads": [{"as": "psbt", "data": paid.to_base64()}]}
    stuck = vault.ask("Sign", sign=sign)
    path = f"/requests/{stuck['tss_request_id']}/replace"
    made = vault.finished(vault.stack.api.post(path, {"rise": 50}))
    first, second = (final_transaction(each["signed"][0]) for each in (stuck, made))
    assert second.vout[0].serialize() == first.vout[0].serialize()
    assert second.vout[1].value == first.vout[1].value - FEE // 2
    assert [chain.takes(each) for each in (second, first)] == [True, False]


def test_payments_from_each_kind_of_address_are_mined_and_their_change_is_the_vaults(
    vault: LiveVault, tmp_path: Path
) -> None:
    accounts = {kind: account(vault, kind) for kind in SCRIPTS}
    chain = Regtest(tmp_path)
    funds = chain.fund([each.receiving().script_pubkey() for each in accounts.values()])
    payments = [
        build_psbt(
            [(funds, at, each.receiving())], [(COIN // 10, PAYEE), (COIN * 9 // 10 - FEE, each.change())]
        )
        for at, each in enumerate(accounts.values())
    ]
    *others, taproot = payments
    made = [
        final_transaction(each)
        for each in sign_psbts(vault, ECDSA, others) + sign_psbts(vault, BIP340, [taproot])
    ]
    assert [chain.takes(each) for each in made] == [True] * 4

    # All change at once, in two requests: no scheme signs for all kinds.
    coins = [(each, 1, owner.change()) for each, owner in zip(made, accounts.values(), strict=True)]
    (half,) = sign_psbts(vault, ECDSA, [build_psbt(coins, [(3 * COIN, PAYEE)])])
    assert "transaction" not in half
    (whole,) = sign_psbts(vault, BIP340, [PSBT.from_base64(half["psbt"])])
    assert chain.takes(final_transaction(whole))
    assert not chain.takes(final_transaction(whole))
