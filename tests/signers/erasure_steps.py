"""Steps that lead to an erasure on real nodes, and helpers that read what is left."""

import shutil
from dataclasses import replace

from signers.backups import backup_restore, file_format
from signers.checks.share_sets import retired_shares
from signers.workflow.node import open_store
from tests.signers.backup_files import PASSWORD, confirm_copy
from tests.signers.proved_vaults import SPARE, Withholding, with_intent
from tests.signers.world import CHEAP, GROUP, SECRET


def held_epochs(world, name, group=GROUP):
    world.sync(name)
    return [each.epoch for each in world.store(name).shares.final_of_group(group)]


def reasons(world, name):
    world.sync(name)
    return [reason for each in retired_shares.list_retired(world.store(name)) for reason in each.reasons]


def make_backup(world, name):
    path = world.folder / f"{name}{len(list(world.folder.glob('*.quorate')))}.quorate"
    backup_restore.create_backup(world.nodes[name], path, PASSWORD)
    return path


def save_backup(world, name):
    """Make a backup, test it, and say where its copy is."""
    path = make_backup(world, name)
    confirm_copy(world.nodes[name], path)
    return path


def lose_and_restore(world, name, path):
    world.store(name).close()
    shutil.rmtree(folder := world.state(name))
    contents, store = backup_restore.verify_backup(file_format.read(path), PASSWORD), open_store(folder)
    backup_restore.restore_node(contents, store, SECRET, folder, CHEAP)
    store.close()
    world.reopen(name)


def withhold_recovery(world):
    """Run a Recovery from f and g to x and y, whose last round reaches nobody. Return its `Withholding`."""
    box = world.mailbox

    def drop_last_round(_, response):
        messages = [each for each in response["messages"] if each["round"] != 3]
        response |= {"messages": messages, "ended": [], "certificates": [], "closed": []}

    with Withholding(world, "fgxy") as withheld:
        box.tamper, request = drop_last_round, world.ask.recovery_into("xy", SPARE)
        world.approve(request)
        for name in "fgxy" * 10:
            if request.digest not in box.entries:
                world.sync(name)
        assert request.digest in box.entries
    box.requests.remove(request)
    box.certificates.pop()
    box.tamper = None
    return withheld


def by_everybody(world, erase):
    """Return the Erase in the form that every Main holder must approve."""
    link = replace(erase.intent.history, approvals=erase.intent.source.participants)
    return with_intent(world, erase, history=link)


def complete_erase(world, erase, names):
    """Let these Main holders complete an Erase, and return it as the coordinator shows it to the group."""
    world.approve(erase, *names)
    world.sync(*names * 6)
    box = world.mailbox
    return {"documents": box.documents(erase), "proof": box.entries[erase.digest]["certificate"]}


def show_erase(world, erasure, names):
    world.mailbox.tamper = lambda _, response: response.update(erasures=[erasure], messages=[], ended=[])
    world.sync(*names * 2)
    world.mailbox.tamper = None
