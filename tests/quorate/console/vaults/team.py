"""A team of laptops with real nodes, and their administrator at the real console."""

import shutil

import pytest

from signers.backups import backup_restore, file_format
from signers.backups.automatic import AutomaticBackups
from signers.backups.saved_copy import SavedCopy
from signers.workflow.node import open_store
from tests.quorate.console.browsing import page, submit_form, words
from tests.quorate.console.conftest import recently_logged_in
from tests.signers.backup_files import PASSWORD
from tests.signers.desktop.pages import Visitor, start_page
from tests.signers.world import CHEAP, SECRET
from tests.tss.real_nodes import CoordinatorWithRealNodes
from tests.tss.real_vaults import PAYMENT
from tests.tss.request_helpers import create_member, go_offline
from tests.tss.restore.helpers import add_nodes, deal_group, only
from tests.tss.simulation import SYSTEM
from tests.vaults.client import Client
from tss.models import OPEN_STATES, Participant
from tss.services import guarded_group_changes
from vaults.models import Group, Node
from vaults.scopes import ALL_SCOPES
from vaults.selectors import groups_in_use
from vaults.services import generate_api_key, set_email


@pytest.fixture
def team(db, template, tmp_path, settings):
    settings.QUORATE = settings.QUORATE | {"NODE_ONLINE_S": 1800}
    real = CoordinatorWithRealNodes.keyed(template, tmp_path / "nodes")
    yield Team(real)
    real.close()


class Team:
    """Alice, Bob and Carol start with a 2-of-3 key. `kits` has the file that each holder keeps elsewhere."""

    def __init__(self, real):
        self.real, self.offline, self.kits = real, set(), {}
        create_member(real, "ada", "admin")
        self.admin = recently_logged_in("ada")

    def id(self, name):
        return self.real.nodes[name].identity.node_id

    def add_owner(self, name, role):
        """Give a node an owner of the same name, who has an e-mail address."""
        member = create_member(self.real, name, role)
        set_email(actor=SYSTEM, user=member.user, email=f"{name.lower()}@example.com")
        Node.objects.filter(pk=self.id(name)).update(owner=member)
        return member

    def api(self):
        key = generate_api_key(
            actor=SYSTEM, organisation=self.real.organisation, name="api", scopes=list(ALL_SCOPES)
        )
        return Client(key.secret)

    def groups(self, *types):
        rows = groups_in_use().order_by("created_at")
        return list(rows.filter(type__in=types) if types else rows)

    def read(self, tab="vault", id=None):
        return words(self.open(tab, id))

    def open(self, tab, id=None):
        return page(self.admin, tab, id or self.real.vault.id)

    def online(self):
        return only(self.real, *(name for name in self.real.nodes if name not in self.offline))

    def sync(self):
        with self.online():
            for node in self.real.nodes.values():
                node.sync_once(0)
                node.sync_once(0)
                node.setup_reporter.send_if_changed(node.transport)
        go_offline(*map(self.id, self.offline))

    def run(self, request):
        """Let the nodes that are online work, until the request ends or can only wait."""
        with self.online():
            for number in range(40):
                self.real.step(request)
                if request.state not in OPEN_STATES or (number > 1 and request.state == "AwaitingApproval"):
                    break
        return request.state

    def ask_payment(self, group=None, **fields):
        return self.real.ask("Sign", group, batch=PAYMENT, **fields)

    def signers(self, request):
        rows = Participant.objects.filter(ceremony=request.ceremonies.latest("attempt"))
        return set(rows.values_list("node__name", flat=True))

    def add_group(self, *names, type="SigningGroup"):
        return Group.objects.get(pk=deal_group(self.real, *names, type=type).target_group_id)

    def enrol(self):
        add_nodes(self.real, name := f"Laptop{len(self.real.nodes)}")
        return name

    def replace(self, name, only_in=None):
        """Choose a new node in the console, or for one group as the API does. Return its name."""
        new = self.enrol()
        if only_in:
            holder = only_in.holders.get(node=self.id(name))
            guarded_group_changes.replace_holder(actor=SYSTEM, holder=holder, new_tss_node_id=self.id(new))
        else:
            assert (
                submit_form(self.admin, "replace", self.id(name), new_tss_node_id=self.id(new)).status_code
                == 302
            )
        return new

    def undo(self, name):
        assert submit_form(self.admin, "replace", self.id(name), act="undo").status_code == 302

    def app(self, name):
        backups = AutomaticBackups(self.real.nodes[name])
        backups.set_password(PASSWORD.value)
        backups.set_confirmed(True)
        return Visitor(start_page(self.real.nodes[name]))

    def save_kit(self, name):
        self.kits[name] = self.real.folder / f"{name}.zip"
        self.kits[name].write_bytes(self.app(name).save_kit(PASSWORD.value.decode()))

    def keep_on_laptop(self, name):
        """Download a kit and make an automatic backup, neither of which leaves the laptop."""
        self.app(name).download(PASSWORD.value.decode())
        backup_restore.create_backup(
            self.real.nodes[name], self.real.folder / "local", PASSWORD
        ).path.unlink()

    def restore(self, name):
        if name not in self.kits:
            self.save_kit(name)
        self.real.nodes[name].store.close()
        shutil.rmtree(state := self.real.folder / name)
        contents = backup_restore.open_backup(file_format.read(self.kits[name]), PASSWORD)
        backup_restore.restore_node(contents, open_store(state), SECRET, state, CHEAP).store.close()
        (node := self.real.open(name)).resume_rules()
        SavedCopy(node.store).confirm("two USB sticks")
        for other in self.real.nodes.keys() - {name}:
            self.real.pin(name, other)
