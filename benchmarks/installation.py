"""An installation of a given size, on which benchmarks/interfaces.py runs every interface.

Real nodes hold the keys of a tenth of the vaults. All other rows are copies of real rows, made in bulk.
"""

import random
import secrets
from collections import defaultdict
from dataclasses import dataclass, replace
from datetime import timedelta
from pathlib import Path
from unittest.mock import patch
from uuid import UUID

import pytest
from django.apps import apps
from django.contrib.auth.models import User
from django.db import connection
from django.db.models import Model
from django.utils import timezone

from benchmarks.seeding import seed_signs
from foundation.audit.sequencer import append_pending
from foundation.events.models import Delivery, OutboxEvent
from mpc.session import PairSetup
from quorate.bulk import planning
from quorate.dashboard.models import SearchProgress
from quorate.payments.models import Transfer
from quorate.search.index import index_next_requests
from tests.foundation.db.query_plans import copy_row
from tests.quorate.cobo.backend import Backend
from tests.quorate.console.forms.form_urls import ids_of_objects
from tests.quorate.deposits.large_vault import LargeVault
from tests.quorate.payments.conftest import BOOK, connect_pipeline
from tests.signers.world import ASK_POLICY, SECRET
from tests.tss.real_nodes import NAMES, CoordinatorWithRealNodes
from tests.tss.request_helpers import create_member
from tests.tss.sign_requests import batch
from tests.tss.simulation import SYSTEM, SimulatedCoordinator
from tss.models import TssRequest
from tss.services.comments import MAX_COMMENTS, add_comment
from vaults import services
from vaults.actors import Actor
from vaults.models import Holder, Node, Organisation, Vault, VaultLabel
from vaults.scopes import KNOWN_SCOPES

REQUESTS_PER_VAULT = 500
# This node is in the Main group of all copied vaults.
_IN_ALL_VAULTS = "Holder 0"
# The tables that are copied for each vault, with the lookup that leads to the vault.
_VAULT_ROWS = {
    "vaults.Vault": "pk",
    **dict.fromkeys(("vaults.Group", "vaults.RootKey", "tss.TssRequest", "tss.Ceremony"), "vault"),
    **dict.fromkeys(
        ("vaults.Holder", "vaults.KeyShareGroup", "tss.ShareSet", "tss.NodeEpoch"), "group__vault"
    ),
    **dict.fromkeys(("tss.Voter", "tss.Approval"), "request__vault"),
    "tss.Participant": "ceremony__vault",
    "tss.HistoryEntry": "vault",
}
# The words of the notes are in the search index, as the worker would have stored them.
_INDEX_NOTES = """
INSERT INTO dashboard_searchterm (request_id, term)
SELECT id, regexp_split_to_table(lower(description), '\\W+') FROM tss_tssrequest WHERE description <> ''
ON CONFLICT DO NOTHING
"""
_BACKUPS = """
INSERT INTO tss_sharebackup (made_at, drilled_at, node_id, share_set_id)
SELECT now(), now(), node_id, shares.id
FROM vaults_holder AS holder JOIN tss_shareset AS shares USING (group_id)
WHERE mod(holder.id, 5) > 0 ON CONFLICT DO NOTHING
"""
_AUDIT_EVENTS = """
INSERT INTO audit_pendingevent (time, organisation_id, actor, act, subject, detail)
SELECT extract(epoch FROM created_at) * 1000, organisation_id, 'system:test', 'tss_request.approved',
    'tss_request:' || id, '{}' FROM tss_tssrequest ORDER BY id
"""


@dataclass(frozen=True)
class Installation:
    """The ids of existing objects by the name of their parameter, an API key, and the folder of a node."""

    ids: dict[str, str]
    api_secret: str
    node_folder: Path


def build(folder: Path, vaults: int, seed: int, monkeypatch: pytest.MonkeyPatch) -> Installation:
    """Fill the empty database, and create the nodes in `folder`."""
    generator = random.Random(seed)  # noqa: S311 - the run must be repeatable
    real = CoordinatorWithRealNodes(folder)
    vault, organisation = real.vault, real.organisation
    services.set_first_policy(actor=SYSTEM, vault=vault, changes={"book": BOOK})
    for name in NAMES:
        real.join(name)
    real.succeed("KeyGen", group := real.group(*NAMES))
    signed = real.succeed("Sign", batch=batch())
    site = SimulatedCoordinator(organisation, SYSTEM, Vault.objects.get(pk=vault.pk), [], group)
    site.signers = site.join(*(f"Holder {number}" for number in range(max(6, vaults * 3 // 2))))
    # The pairwise setup for ECDSA takes most of a KeyGen's time, and the further vaults never sign.
    with patch("wire.ceremonies.ceremony_context.pair_setup_for", return_value=PairSetup.NONE):
        _add_real_vaults(real, real_vaults := max(1, vaults // 10))
        _add_copied_vaults(site, vaults - 1 - real_vaults, generator)

    ann, bob = (create_member(site, name, "admin") for name in ("ann", "bob"))
    leaver = create_member(site, "leaver", "operator")
    User.objects.create(username="root", is_staff=True, is_superuser=True)
    members = [ann, *(create_member(site, f"member-{number}") for number in range(vaults // 4))]
    for node in Node.objects.all():
        Node.objects.filter(pk=node.pk).update(
            owner=ann if node.name == "Alice" else generator.choice(members)
        )
    Node.objects.filter(name=_IN_ALL_VAULTS).update(owner=leaver)
    scopes = sorted(KNOWN_SCOPES)
    key = services.generate_api_key(actor=SYSTEM, organisation=organisation, name="payouts", scopes=scopes)
    site.actor = Actor.of_api_key(organisation.api_keys.get())
    pipeline = connect_pipeline(site, key.secret, monkeypatch)
    LargeVault(pipeline).grow_to(vaults * 50)
    backend = Backend(pipeline)
    ids = ids_of_objects(site, signed) | {
        "tss_node_id": real.nodes["Bob"].identity.node_id,
        "spare_node_id": site.join("Spare")[0].node_id,
        "member_id": bob.pk,
        "leaver_id": leaver.pk,
        "leaver_node_id": leaver.nodes.get().pk,
        "api_key_id": organisation.api_keys.get(name="payouts").pk,
        "bulk_change_id": _add_bulk_change(site),
        "wallet_id": backend.wallet,
        "address": backend.address,
        "transaction_id": backend.create(),
        "from": pipeline.sender,
        "open_request_id": Transfer.objects.latest("created_at").attempts.get().request_id,
        "project_id": pipeline.api.post(
            "/wallets/mpc/projects", {"name": "Project", "participants": 3, "threshold": 2}
        ).json["project_id"],
        "digest": signed.digest,
    }
    for number in range(min(vaults // 2, MAX_COMMENTS - 1)):
        add_comment(
            actor=Actor.of_member(generator.choice(members)), request=signed, text=f"Comment {number}"
        )
    _fill_node(real, signed, vaults * REQUESTS_PER_VAULT // 10)
    # The pages judge a vault further if its nodes are online.
    Node.objects.update(last_seen_at=timezone.now() + timedelta(days=1))
    _add_history(signed, vaults * REQUESTS_PER_VAULT, generator)
    return Installation({name: str(value) for name, value in ids.items()}, key.secret, folder / "Alice")


def _add_real_vaults(real: CoordinatorWithRealNodes, count: int) -> None:
    """Add vaults whose keys the real nodes hold. The last vault has an open request."""
    for number in range(count):
        real.vault = _create_vault(real.organisation, f"Real {number}")
        real.succeed("KeyGen", group := real.group(*NAMES))
    real.ask("Refresh", group)


def _add_copied_vaults(site: SimulatedCoordinator, count: int, generator: random.Random) -> None:
    """Add vaults with three groups that have shares. Every fifth vault has an open request."""
    vault = _create_vault(site.organisation, "Original")
    main = site.new_group(vault=vault, signers=site.signers[:3])
    site.succeeded(main)
    for type, signers in (("SigningGroup", site.signers[2:5]), ("RecoveryGroup", site.signers[3:6])):
        group = site.new_group(type=type, vault=vault, signers=signers)
        site.succeeded(group, type="KeyGenFromKeyGroup", source_group_id=str(main.pk))
    _copy_vault(vault, count - 1 - count // 5, generator)
    site.request(main, type="Refresh")
    _copy_vault(vault, count // 5, generator)


def _add_bulk_change(site: SimulatedCoordinator) -> UUID:
    """Give all vaults the label "all", and plan their Refresh. Every second item has a request."""
    VaultLabel.objects.bulk_create(VaultLabel(vault=each, name="all") for each in Vault.objects.all())
    change = planning.start_change(
        actor=site.actor, organisation=site.organisation, type="Refresh", parameters={"vault_labels": ["all"]}
    )
    for item in list(change.items.all())[::2]:
        request = TssRequest.objects.filter(vault=item.vault_id).last()
        change.items.filter(pk=item.pk).update(task="", request=request)
    change.items.filter(pk=change.items.latest("pk").pk).update(task="", problem="The group was busy.")
    return change.pk


def _create_vault(organisation: Organisation, name: str) -> Vault:
    return services.create_vault(actor=SYSTEM, organisation=organisation, name=name, type="Org-Controlled")


def _copy_vault(vault: Vault, count: int, generator: random.Random) -> None:
    """Copy the vault's rows with new ids and random nodes. The signed documents are not changed."""
    tables = {apps.get_model(label): lookup for label, lookup in _VAULT_ROWS.items()}
    originals = {model: list(model.objects.filter(**{lookup: vault.pk})) for model, lookup in tables.items()}
    others = Node.objects.filter(name__startswith="Holder").exclude(name=_IN_ALL_VAULTS)
    nodes = list(others.order_by("name").values_list("pk", flat=True))
    holders = sorted({each.node_id for each in originals[Holder]}.intersection(nodes))
    copies = defaultdict[type[Model], list[Model]](list)
    for _ in range(count):
        new: dict[object, object] = dict(zip(holders, generator.sample(nodes, len(holders)), strict=True))
        for model, rows in originals.items():
            for row in rows:
                values = {field.attname: getattr(row, field.attname) for field in model._meta.fields}
                for field in (x for x in model._meta.fields if x.unique and not x.is_relation):
                    new[values[field.attname]] = _draw_key(values[field.attname], generator)
                values = {
                    name: new.get(x, x) if isinstance(x, str | UUID) else x for name, x in values.items()
                }
                if isinstance(row.pk, int):
                    del values["id"]
                if model is Vault:
                    policy = vault.policy.replace(str(vault.pk), str(values["id"]))
                    values |= {"name": f"Vault {values['id'].hex[:8]}", "policy": policy}
                copies[model].append(model(**values))
    for model, rows in copies.items():
        model.objects.bulk_create(rows)


def _draw_key(old: object, generator: random.Random) -> object:
    """Return a random key of the same form. A request's id keeps the time with which it starts."""
    if isinstance(old, UUID):
        return UUID(int=generator.getrandbits(128), version=4)
    return f"{str(old)[:-16]}{generator.randrange(10**16):016}"


def _fill_node(real: CoordinatorWithRealNodes, like: TssRequest, requests: int) -> None:
    """Give Alice's node the open requests to decide, and copies of a closed request."""
    real.close()
    (real.folder / "Alice" / "policy.toml").write_text(ASK_POLICY)
    (real.folder / "password").write_bytes(SECRET.value)
    (real.folder / "password").chmod(0o600)
    (node := real.open("Alice")).sync_once(0)
    record = node.store.requests.get(like.digest)
    with node.store.database.transaction():
        for number in range(requests):
            node.store.requests.save(
                replace(record, digest=secrets.token_hex(32), request_id=f"{number:032}")
            )
    node.store.close()


def _add_history(like: TssRequest, requests: int, generator: random.Random) -> None:
    """Add requests, of which half are in the first vault, with an audit event for each, and webhooks."""
    while index_next_requests():
        pass
    vaults = [f"'{pk}'" for pk in Vault.objects.order_by("name").values_list("pk", flat=True)]
    states = ["'Succeeded'"] * 16 + ["'Failed'", "'Rejected'", "'Expired'", "'Cancelled'"]

    def draw(values: list[str]) -> str:
        index = f"mod(abs(hashint8extended(n, {generator.getrandbits(31)})), {len(values)})"
        return f"(ARRAY[{', '.join(values)}])[1 + {index}]"

    vault = draw(vaults + [f"'{like.vault_id}'"] * len(vaults))
    seed_signs(like=like, requests=requests, vault_id=f"{vault}::uuid", state=draw(states))
    delivery, numbers = Delivery.objects.earliest("pk"), range(requests // 10)
    with connection.cursor() as cursor:
        cursor.execute(f"SET statement_timeout = 0; {_INDEX_NOTES}; {_BACKUPS}; {_AUDIT_EVENTS}")
        _copy_events(delivery, numbers)
        append_pending()
        cursor.execute("SELECT max(sequence) FROM audit_auditrow")
        SearchProgress.objects.update(audit_sequence=cursor.fetchone()[0], marked_request_id="")
        while index_next_requests():
            pass
        cursor.execute("VACUUM ANALYZE")
        cursor.execute("RESET statement_timeout")


def _copy_events(delivery: Delivery, numbers: range) -> None:
    event = OutboxEvent.objects.values().get(pk=delivery.event_id)
    del event["sequence"], event["event_id"]
    events = OutboxEvent.objects.bulk_create((OutboxEvent(**event) for _ in numbers), batch_size=5000)
    copy_row(
        Delivery._meta.db_table,
        delivery.pk,
        range(events[0].pk, events[-1].pk + 1),
        event_id="n",
        status="CASE WHEN mod(n, 20) = 0 THEN 'Failed' ELSE 'Success' END",
        next_attempt_at="NULL",
    )
