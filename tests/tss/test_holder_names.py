"""A holder is known by the node that holds the seat now, never by the name of a lost predecessor."""

from importlib import import_module

import pytest
from django.apps import apps

from tests.tss.request_helpers import replace_holder
from tss.models import Voter
from vaults import representation
from vaults.models import Holder, Node


def recover(coordinator, source, lost, new):
    replace_holder(coordinator, lost, new)
    return coordinator.succeeded(type="Recovery", source_group_id=str(source.id))


def names_in_the_api(group):
    return [holder["name"] for holder in representation.group(group)["key_share_holders"]]


def test_a_replacement_does_not_take_the_name_of_a_remaining_holder(keyed, recovery_group):
    (dave,) = keyed.join("Dave")
    Node.objects.filter(pk=dave.node_id).update(name="holder c")
    recover(keyed, recovery_group, keyed.signers[1], dave)
    assert names_in_the_api(keyed.group) == ["Holder A", "holder c 2", "Holder C"]


@pytest.mark.released
def test_a_replacement_has_its_own_name_also_if_an_older_release_recovered_the_group(keyed, recovery_group):
    (dave,) = keyed.join("Dave")
    request = recover(keyed, recovery_group, keyed.signers[1], dave)
    assert names_in_the_api(keyed.group) == ["Holder A", "Dave", "Holder C"]

    migration = import_module("tss.migrations.0020_replacement_names")
    for stored, expected in (("Holder B", "Dave"), ("A chosen name", "A chosen name")):
        for model in (Holder, Voter):
            model.objects.filter(node=dave.node_id).update(name=stored)
        migration.rename_replacements(apps, None)
        assert names_in_the_api(keyed.group) == ["Holder A", expected, "Holder C"]
        assert request.voters.get(node=dave.node_id).name == expected
