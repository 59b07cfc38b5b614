"""The prefixes that the command `vault_history` takes in place of a hash."""

import pytest
from django.core.management.base import CommandError

from tests.tss.history.sides import fork_policy, stored_entries, tip_of
from tests.tss.restore.helpers import vault_history
from tss.models import UnconfirmedUpload
from vaults.models import Node


@pytest.mark.core
def test_follow_takes_the_16_digits_that_nodes_print(keyed):
    lost, _ = fork_policy(keyed)
    for text, error in [(lost.digest[:15], "first 16 to 64"), ("0" * 16, "No hash")]:
        with pytest.raises(CommandError, match=error):
            vault_history(keyed, "--follow", text)
    vault_history(keyed, "--follow", lost.digest[:16].upper())
    assert tip_of(keyed) == lost.digest


@pytest.mark.core
def test_accept_takes_only_a_unique_prefix(keyed):
    first, second = "a" * 64, "a" * 16 + "b" * 48
    fields = {"vault": keyed.vault, "intent": stored_entries()[0].texts["intent"]}
    for digest in (first, second):
        for node in Node.objects.all():
            UnconfirmedUpload.objects.create(node=node, digest=digest, **fields)
    with pytest.raises(CommandError, match="More than one"):
        vault_history(keyed, "--accept", first[:16])
    listed = vault_history(keyed, "--accept", first[:17])["unconfirmed"]
    assert {each["digest"]: each["accepted"] for each in listed} == {first: True, second: False}
