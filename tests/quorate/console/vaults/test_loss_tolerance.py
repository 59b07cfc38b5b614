"""Which groups can still act when nodes are lost: the computed table against a search of all combinations."""

from itertools import combinations

import pytest
from django.test import Client as Browser

from quorate.console.selectors import vault_groups
from quorate.console.vaults import loss_tolerance
from tests.quorate.console.browsing import read_page
from tests.tss.simulation import SimulatedCoordinator
from vaults.models import Group, Node, NodeKind


@pytest.fixture
def groups(keyed: SimulatedCoordinator, recovery_group: Group) -> list[Group]:
    signing = keyed.new_group(type="SigningGroup", signers=[*keyed.join("Dora"), keyed.signers[0]])
    keyed.succeeded(signing, type="KeyGenFromKeyGroup", source_group_id=str(keyed.group.id))
    return vault_groups(keyed.vault)


def test_the_table_counts_every_choice_of_lost_holders(groups: list[Group]) -> None:
    nodes = sorted({holder.node_id for group in groups for holder in group.holders.all()})
    assert len(nodes) == 6
    rows = loss_tolerance.loss_table(groups)
    assert rows is not None
    for row in rows:
        verdicts = [
            loss_tolerance.simulate_loss(groups, set(gone)).verdict for gone in combinations(nodes, row.lost)
        ]
        assert row.ways == len(verdicts)
        assert (row.safe, row.recoverable, row.stuck, row.gone) == tuple(
            verdicts.count(name) for name in ("safe", "recoverable", "stuck", "lost")
        )
        assert sum(percent for _, percent, _ in row.cells) in range(98, 103)
    assert rows[0].safe == rows[0].ways == 1
    assert rows[-1].gone == rows[-1].ways
    assert any(row.stuck for row in rows)
    assert any(row.recoverable for row in rows)


def test_a_nonzero_count_is_never_rounded_to_zero_percent() -> None:
    row = loss_tolerance.LossTableRow(lost=3, ways=1000, safe=999, recoverable=1, stuck=0, gone=0)
    assert {name: percent for name, percent, _ in row.cells} == {
        "safe": 99,
        "recoverable": 1,
        "stuck": 0,
        "lost": 0,
    }


def test_too_many_combinations_are_not_counted(groups: list[Group], monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(loss_tolerance, "_MAX_STATES", 10)
    assert loss_tolerance.loss_table(groups) is None


def test_r35_the_vault_page_says_what_limits_on_each_node_add_up_to(
    keyed: SimulatedCoordinator, groups: list[Group], ann: Browser
) -> None:
    """Of who signs: the Main group only where there is no Signing group."""
    main = [group for group in groups if group.type == "MainGroup"]
    assert [(each, worst) for _, each, worst in loss_tolerance.spending_limit_factors(main)] == [("1.5", 2)]
    assert [group.type for group, *_ in loss_tolerance.spending_limit_factors(groups)] == ["SigningGroup"]
    page = " ".join(read_page(ann, "vault_policy", str(keyed.vault.id)).split())
    assert "Signing group (2 of 2): <strong>1 \u00d7 the daily limit</strong>, or 1 \u00d7 the daily" in page
    assert "limit if 1 node is compromised" in page


def test_the_vault_page_shows_whether_the_key_survives_the_loss_of_chosen_holders(
    keyed: SimulatedCoordinator, groups: list[Group], ann: Browser
) -> None:
    page = " ".join(read_page(ann, "vault_recovery", str(keyed.vault.id)).split())
    assert "With all current holders, the key can be used" in page
    a, b, c = (signer.node_id for signer in keyed.signers)
    query = f"?gone={a}&gone={b}&gone=quoNobody"
    page = " ".join(read_page(ann, "vault_recovery", str(keyed.vault.id), query=query).split())
    assert "With 2 holders lost, no group can sign, but the Recovery group can recover the key." in page
    assert page.count("assumed lost") == 3
    erin = next(each for each in keyed.others if each.name == "Erin").node_id
    page = read_page(ann, "vault_recovery", str(keyed.vault.id), query=f"{query}&gone={c}&gone={erin}")
    assert "the key is lost unless holders come back" in page


def test_r35_the_vault_page_warns_of_quorums_that_share_only_a_service_signer(
    keyed: SimulatedCoordinator, ann: Browser
) -> None:
    assert "external_id" not in read_page(ann, "vault_policy", str(keyed.vault.id))
    Node.objects.filter(pk=keyed.signers[0].node_id).update(
        kind=NodeKind.SERVICE, organisation=None, owner=None
    )
    assert "only service signers in common" in read_page(ann, "vault_policy", str(keyed.vault.id))
