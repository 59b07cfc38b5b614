"""The coordinator's side of the second copies of users' backup files, with a simulated wallet signer."""

import asyncio
import json
from base64 import b64decode, b64encode
from dataclasses import dataclass, replace
from datetime import timedelta
from hashlib import sha256
from io import StringIO
from uuid import UUID

import pytest
from django.core.management import call_command
from django.db.models import F

from quorate.waas import metrics
from quorate.waas.models import Backup, Ceremony, ShareSet, StoredShare, Wallet
from quorate.waas.services import second_copies
from tests.quorate.waas.signed_states import LAPTOP, ROOM, push, state_report, store
from tests.quorate.waas.wallet_environment import NOBODY, WalletTestEnvironment
from tests.tss.node_api_client import post_as_node
from wire.wallets.wallet_report import COPIES_PATH, CopyRequest, CopyResponse

pytestmark = [pytest.mark.security, pytest.mark.django_db(transaction=True)]


@dataclass
class Signer:
    """A signer that keeps the last copy that it was given."""

    env: WalletTestEnvironment
    wallet_id: str = NOBODY
    share_set: str = "v2"
    sealed: str = ""

    def exchange(self, *new_files, revision=None, room_id="", new_set="", interim=""):
        revision = (
            revision or Wallet.objects.filter(pk=self.wallet_id).values_list("revision", flat=True).first()
        )
        hashes = tuple(sha256(each.encode()).hexdigest() for each in new_files)
        request = CopyRequest(
            self.wallet_id, revision or 0, self.share_set, self.sealed, room_id, hashes, new_set, interim
        )
        status, body = asyncio.run(post_as_node(self.env.signer, COPIES_PATH, request.encode()))
        assert status == 200, body
        response = CopyResponse.from_json(body)
        self.sealed = response.sealed or self.sealed
        return response

    def settle(self):
        self.exchange()
        assert self.exchange() == CopyResponse()

    def refills(self):
        """Return the files that a coordinator without any gets from the copy."""
        StoredShare.objects.all().delete()
        replace(self).exchange()
        return sorted(StoredShare.objects.values_list("content", flat=True))


def listed(*options):
    output = StringIO()
    call_command("wallets", "backups", *options, stdout=output)
    statuses = [each["status"] for each in json.loads(output.getvalue())["wallets"]]
    # A wallet without any backup has nothing to copy.
    statuses = [each for each in statuses if options or each != "no_backup"]
    assert options or list(metrics.collect())[1].samples[0].value == len(statuses)
    return statuses


def open_room(env, **fields):
    earlier = list(Ceremony.objects.values_list("pk", flat=True))
    env.call(f"{NOBODY}/rooms", ROOM | {"operation": "backup"} | fields)
    return str(Ceremony.objects.exclude(pk__in=earlier).get().room_id)


@pytest.fixture
def signer(wallet_env):
    """The signer of a wallet from before 0.7.0, whose only file is "first"."""
    push(wallet_env, state_report(wallet_env))
    store(wallet_env, NOBODY, "first", "junk")
    return Signer(wallet_env)


@pytest.mark.embedded
def test_an_existing_wallet_is_listed_until_the_signer_has_shown_its_copy(wallet_env, signer):
    assert (listed(), push(wallet_env)["wanted"]) == (["pending"], [NOBODY])
    assert b"first" not in b64decode(signer.exchange().sealed)
    assert listed() == ["pending"]
    signer.exchange()
    assert (listed(), push(wallet_env)["wanted"]) == ([], [])
    assert signer.refills() == ["first"]
    Wallet.objects.update(copy_checked_at=F("copy_checked_at") - timedelta(days=8))
    assert (listed(), push(wallet_env)["wanted"]) == ([], [NOBODY])
    signer.exchange()
    # A signer that has returned to 0.6.0 reports revisions, but shows no copy.
    assert push(wallet_env, state_report(wallet_env, 2))["wanted"] == [NOBODY]
    assert listed() == ["pending"]


def test_the_old_file_stays_in_the_copy_until_both_sides_know_of_the_commit(wallet_env, signer):
    signer.settle()
    room_id = open_room(wallet_env)
    store(wallet_env, NOBODY, "second")
    signer.exchange("second", room_id=room_id)
    # The signer has committed, and this database has not heard of it.
    assert signer.exchange(revision=2) == CopyResponse()
    assert signer.refills() == ["first"]
    push(wallet_env, state_report(wallet_env, 2, "second"))
    signer.settle()
    assert signer.refills() == ["second"]
    push(wallet_env, state_report(wallet_env, 3, "first"))
    assert signer.refills() == []


def test_a_commit_is_refused_if_its_room_or_its_announced_file_was_lost(wallet_env, signer):
    assert signer.exchange("second", room_id=open_room(wallet_env, storesFiles=True)).is_missing
    assert signer.exchange("first", room_id=NOBODY).is_missing
    assert Signer(wallet_env, LAPTOP.id).exchange("first", room_id=NOBODY).is_missing
    assert not signer.exchange("kept elsewhere", room_id=open_room(wallet_env)).is_missing
    assert not signer.exchange("first", room_id=open_room(wallet_env, storesFiles=True)).is_missing


def test_another_key_replaces_the_copy_only_beside_the_first_copy(wallet_env, signer, settings):
    signer.settle()
    first_key, settings.SECRET_KEY = settings.SECRET_KEY, "another key " * 5
    assert (listed(), StoredShare.objects.count()) == (["pending"], 2)
    signer.settle()
    assert (listed(), signer.refills()) == ([], ["first"])
    second_key, settings.SECRET_KEY = settings.SECRET_KEY, first_key
    assert (signer.refills(), signer.exchange(), listed()) == ([], CopyResponse(), ["unreadable"])
    settings.SECRET_KEY = second_key
    assert (push(wallet_env)["wanted"], signer.refills(), listed()) == ([NOBODY], ["first"], [])


def test_a_restored_database_keeps_an_unreadable_copy_of_a_newer_record(wallet_env, signer, settings):
    signer.settle()
    settings.SECRET_KEY = "another key " * 5
    # This database has the files of its own state, but the signer's later state may name others.
    assert signer.exchange(revision=2) == CopyResponse()
    assert listed() == ["pending"]


@pytest.mark.parametrize("is_refilled_first", [True, False])
def test_a_copy_from_the_signers_disk_joins_that_of_the_second_store(wallet_env, signer, is_refilled_first):
    signer.settle()
    earlier = Wallet.objects.values().get()
    store(wallet_env, NOBODY, "second")
    report = state_report(wallet_env, 2, "second")
    push(wallet_env, report)
    interim = Signer(wallet_env).exchange().sealed
    StoredShare.objects.all().delete()
    if not is_refilled_first:
        Wallet.objects.update(**earlier)
    assert signer.exchange(revision=2, interim=interim).sealed
    push(wallet_env, report)
    assert signer.refills() == ["second"]
    # A crash has kept the signer from deleting the copy on its disk.
    signer.settle()
    assert signer.exchange(interim=interim).sealed


def test_a_copy_from_the_signers_disk_refills_beside_one_of_an_earlier_key(wallet_env, signer, settings):
    signer.settle()
    first_key, settings.SECRET_KEY = settings.SECRET_KEY, "another key " * 5
    interim = Signer(wallet_env).exchange().sealed
    StoredShare.objects.all().delete()
    assert signer.exchange(interim=interim).sealed
    assert signer.refills() == ["first"]
    StoredShare.objects.all().delete()
    settings.SECRET_KEY = first_key
    assert Signer(wallet_env).exchange(interim=interim) == CopyResponse()


def test_another_signer_gets_no_copy_and_stores_no_file(signer):
    signer.settle()
    other = Signer(WalletTestEnvironment.make())
    assert other.exchange() == CopyResponse()
    assert replace(other, sealed=signer.sealed).refills() == []


def test_a_wallet_whose_application_stores_the_files_lacks_nothing(wallet_env):
    push(wallet_env, state_report(wallet_env))
    assert (Signer(wallet_env).exchange(), listed()) == (CopyResponse(), [])
    assert listed("--not-stored") == ["not_stored"]
    store(wallet_env, NOBODY, "first")
    assert listed() == ["pending"]


def register(env, wallet_id, content, set_id):
    body = {"encryptedAccountCredentials": [content], "passwordEncrypted": True}
    (share_id,) = env.call(f"{wallet_id}/keyShares/backup", body).json["keyShareIds"]
    location = {"location": "dynamic", "externalKeyShareId": share_id, "passwordEncrypted": True}
    env.call(f"{wallet_id}/keyShares/backup/locations", {"shareSetId": str(set_id), "locations": [location]})


def test_a_copy_under_rules_1_keeps_the_files_of_the_signers_active_set(wallet_env):
    wallet_id = wallet_env.wallet()
    Wallet.objects.update(revision=1)
    old = ShareSet.objects.get()
    signer = Signer(wallet_env, wallet_id, old.certificate_hash)
    register(wallet_env, wallet_id, "old", old.pk)
    signer.settle()
    new_id = wallet_env.opened(f"{wallet_id}/refresh")["shareSetId"]
    wallet_env.finish()
    register(wallet_env, wallet_id, "new", new_id)
    signer.settle()
    assert signer.refills() == ["new"]
    # The signer never commits, and a restore brings back its active set without the rows of its backups.
    Backup.objects.all().delete()
    ShareSet.objects.filter(pk=new_id).update(state="abandoned")
    ShareSet.objects.filter(pk=old.pk).update(state="active")
    assert signer.refills() == ["old"]
    (share,) = wallet_env.call(f"{wallet_id}/keyShares/recover").json["keyShares"]
    assert share["encryptedAccountCredential"] == "old"
    # Both sides have the same record again, so the other set's file leaves the copy.
    assert signer.exchange().sealed


def test_an_activation_that_a_restore_has_undone_is_refused(wallet_env, settings):
    wallet_id = wallet_env.wallet()
    Wallet.objects.update(revision=1)
    signer = Signer(wallet_env, wallet_id, ShareSet.objects.get().certificate_hash)
    register(wallet_env, wallet_id, "old", ShareSet.objects.get().pk)
    signer.settle()
    new_id = wallet_env.opened(f"{wallet_id}/refresh")["shareSetId"]
    wallet_env.finish()
    new_set = ShareSet.objects.get(pk=new_id).certificate_hash
    assert signer.exchange(new_set=new_set).is_missing
    assert Signer(wallet_env).exchange(new_set=new_set).is_missing
    register(wallet_env, wallet_id, "new", new_id)
    # The activation also replaces a copy under an earlier key.
    settings.SECRET_KEY = "another key " * 5
    assert not signer.exchange(new_set=new_set).is_missing
    assert signer.refills() == ["new"]


def test_files_that_do_not_fit_are_reported_and_the_newest_are_copied(wallet_env, signer):
    for letter in "abc":
        register(wallet_env, NOBODY, letter * 60_000, LAPTOP.id)
    signer.settle()
    assert listed() == ["too_large"]
    assert [each[:5] for each in signer.refills()] == ["bbbbb", "ccccc", "first"]


def test_a_new_file_is_copied_although_the_earlier_copy_is_unreadable(wallet_env, signer, settings):
    signer.settle()
    settings.SECRET_KEY = "another key " * 5
    room_id = open_room(wallet_env)
    store(wallet_env, NOBODY, "second")
    signer.exchange("second", room_id=room_id)
    push(wallet_env, state_report(wallet_env, 2, "second"))
    assert signer.refills() == ["second"]


def test_only_a_check_of_the_current_record_confirms_the_copy(wallet_env, signer):
    signer.exchange()
    signer.exchange(revision=2)
    signer.exchange("first", room_id=open_room(wallet_env))
    assert listed() == ["pending"]


def test_a_copy_of_a_later_version_is_unreadable(signer):
    box = second_copies._box(Wallet(pk=UUID(NOBODY)))
    signer.sealed = b64encode(box.encrypt(b'{"v": 2, "files": []}')).decode()
    assert (signer.refills(), listed()) == ([], ["unreadable"])


def test_under_rules_1_only_the_own_active_set_has_the_first_copy(wallet_env, settings):
    other_id, wallet_id = wallet_env.wallet(), wallet_env.wallet(chain="SVM")
    old, other = (ShareSet.objects.get(wallet=each) for each in (wallet_id, other_id))
    register(wallet_env, wallet_id, "old", old.pk)
    assert (push(wallet_env)["wanted"], listed()) == ([], ["pending"])
    Wallet.objects.update(revision=1)
    register(wallet_env, other_id, "other", other.pk)
    Signer(wallet_env, other_id, other.certificate_hash).settle()
    signer = Signer(wallet_env, wallet_id, old.certificate_hash)
    signer.settle()
    assert listed() == []
    ShareSet.objects.filter(pk=old.pk).update(state="superseded")
    settings.SECRET_KEY = "another key " * 5
    signer.exchange()
    assert sorted(listed()) == ["pending", "unreadable"]
