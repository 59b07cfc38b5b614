"""No two pinned nodes, and no two vaults, look the same to the holder."""

from dataclasses import replace

import pytest

from signers.store.engine.rows import upsert
from tests.signers.pairing_relay import entry_of, stranger
from tests.signers.web.page_client import hidden_fields, holder, words
from tests.signers.world import VAULT, now_ms
from wire.holders.pairing import PairingProposal
from wire.votes.freeze import SignedFreeze

__all__ = ["holder"]


def start_pairing(world, holder, *others):
    key = world.nodes["a"].anchor(VAULT).vault_fingerprint_hash()
    proposal = PairingProposal(VAULT, "Treasury", key, "main", 2, (entry_of("a", world.card("a")), *others))
    world.mailbox.pairing.shown[world.node_id("a")] = proposal
    holder.post("/pairing", **holder.hidden("/pairing"))
    return holder.get("/pairing")[1]


@pytest.mark.security
@pytest.mark.parametrize("name", ["c", "C", "\u0441", "This  node"])
def test_a_new_node_is_listed_and_pinned_under_a_name_of_its_own(keyed, holder, name):
    page = start_pairing(keyed, holder, new := stranger(name), entry_of("other", keyed.card("c")))
    ticks = {"entry-2": "on", "entry-3": "on"}
    holder.post("/pairing/confirm", **hidden_fields(page), **ticks, vault_name="Ours")
    label = keyed.store("a").pins.get(new.node_id, keyed.nodes["a"].data_key).label
    assert label.startswith(f"{name} (new on 20")
    assert (page.count(f"<bdi>{label}</bdi>"), page.count("<bdi>c</bdi>")) == (1, 1)


def test_the_date_cannot_be_used_to_repeat_a_name(keyed):
    pins, key = keyed.store("a").pins, keyed.nodes["a"].data_key
    for number, label in enumerate(("b (new on 1970-01-01)", "b", "b")):
        pins.add(replace(pins.all()[0], node_id=f"n{number}", label=label, pinned_at=number), key)
    assert len({pins.get(node_id, key).label for node_id in pins.labels()}) == 5


@pytest.mark.security
def test_equal_labels_of_an_older_release_differ_in_a_request(keyed, holder):
    store, key = keyed.store("a"), keyed.nodes["a"].data_key
    pin = replace(store.pins.get(keyed.node_id("c"), key), label="b", pinned_at=now_ms())
    upsert(store.database, "pins", "node_id", {**vars(pin), "mac": pin.mac(key)})
    request = keyed.ask.reshare(["a", "b"])
    keyed.sync("a")
    summary = words(holder.get(f"/request/{request.digest}")[1]).partition("Your decision")[0]
    assert "Loses its share b (new on" in summary
    assert "epoch" not in summary


def test_a_pin_can_be_renamed_and_a_freeze_shows_the_names(keyed, holder):
    for name, status in (("C", 409), (" ", 409), ("B", 303), ("Bob", 303)):
        response, _ = holder.post("/holders/rename", token=holder.token, node=keyed.node_id("b"), name=name)
        assert response.status == status
    keyed.store("a").vault_names.set(VAULT, "Treasury")
    signed = SignedFreeze(VAULT, keyed.card("b"), now_ms(), "").signed_by(keyed.nodes["b"].identity.sign)
    keyed.nodes["a"].updates.accept_freeze(signed)
    for path, count in (("/", 1), ("/backup", 1), ("/history", 2)):
        assert words(holder.get(path)[1]).count('Bob froze vault "Treasury"') == count


@pytest.mark.parametrize("known", ["Treasury", "TREAS URY"])
def test_a_node_never_vouches_under_the_name_of_another_vault(keyed, holder, known):
    keyed.store("a").vault_names.set("other", known)
    page = words(start_pairing(keyed, holder, stranger("Dora")))
    assert f"vouches for the vault with the id {VAULT}" in page
    assert "knows another vault by that name" in page
