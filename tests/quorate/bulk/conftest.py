"""A company with simulated nodes, an API client with every scope, and the worker of bulk changes."""

import itertools

import pytest

from quorate.bulk.worker import JOB
from quorate.dashboard.models import BulkItem
from tests.due_jobs import list_due, run_lane
from tests.quorate.console.conftest import _reset_throttles, ada, ann, coordinator, olga, sweep
from tests.tss.request_helpers import node_ids_of
from tests.tss.simulation import SYSTEM, reload_request
from tests.vaults.client import Client
from tss.models import OPEN_STATES, TssRequest
from vaults import services
from vaults.scopes import KNOWN_SCOPES

__all__ = ["_reset_throttles", "ada", "ann", "coordinator", "olga", "sweep"]


class Company:
    def __init__(self, site):
        self.site, self._ids = site, itertools.count()
        self.key, self.api = self.make_key()
        self.main = {"tss_node_ids": node_ids_of(*site.signers), "threshold": 2}

    def make_key(self, scopes=KNOWN_SCOPES, **options):
        organisation = self.site.organisation
        key = services.generate_api_key(
            actor=SYSTEM, organisation=organisation, name="key", scopes=scopes, **options
        )
        return key.api_key, Client(key.secret)

    def join(self, *names):
        return {"tss_node_ids": node_ids_of(*self.site.join(*names)), "threshold": 2}

    def post(self, type, client=None, **body):
        return (client or self.api).post(
            "/bulk_changes", {"type": type, "external_id": f"id-{next(self._ids)}", **body}
        )

    def start(self, type, client=None, **body):
        """Start a bulk change, and return its path."""
        reply = self.post(type, client, **body)
        assert reply.status == 201, reply.json
        return f"/bulk_changes/{reply.json['bulk_change_id']}"

    def work(self):
        for lane in list_due(JOB):
            run_lane(JOB, lane)

    def items(self, path, *fields):
        return [tuple(each[x] for x in fields) for each in self.api.get(path).json["items"]]

    def open_requests(self):
        rows = TssRequest.objects.filter(pk__in=BulkItem.objects.values("request"), state__in=OPEN_STATES)
        return list(rows.order_by("vault__name", "pk"))

    def complete(self, *requests):
        """Approve and run these requests, or else all that are open."""
        for request in requests or self.open_requests():
            self.site.start_job(self.site.approve(request))
            if reload_request(request).state == "Running":
                self.site.finish(request.ceremonies.latest("attempt"))
            assert reload_request(request).state == "Succeeded", reload_request(request).state_reason

    def finish(self):
        self.work()
        while self.open_requests():
            self.complete()
            self.work()

    def create_vaults(self, *names, **template):
        """Create vaults with the label "unit", and return their ids."""
        path = self.start("CreateVaults", names=list(names), main=self.main, labels=["unit"], **template)
        self.finish()
        assert self.api.get(path).json["state"] == "Succeeded"
        return [each for (each,) in self.items(path, "vault_id")][: len(names)]


@pytest.fixture
def company(transactional_db, coordinator):
    return Company(coordinator)
