"""The cases of the failover campaign. Each causes one fault under load, and then repairs the topology."""

import statistics
import time
from collections import Counter
from collections.abc import Callable, Iterator
from contextlib import contextmanager
from dataclasses import dataclass, field
from functools import partial
from pathlib import Path

import pytest

from tests.campaigns.failover.callers import Callers
from tests.campaigns.failover.monitoring import Monitoring, fetch_alerts
from tests.campaigns.failover.network import Machine
from tests.campaigns.failover.payer import Payer
from tests.campaigns.failover.topology import Topology, fetch_status
from tests.campaigns.failover.verdicts import Outage, find_resumption, judge_alerts, judge_health_checks
from tests.installation import TODAY, Program
from tests.waiting import wait_for

# This case has a topology of its own, which starts with the previous release.
UPGRADE = "rolling-upgrade"
# Signing must resume within this many seconds of each fault, or of the promotion where one is needed.
LIMITS_S = {"kill": 15, "freeze": 60, "cut": 60}
_JOB_LIMIT_S = 60
# The time that the failover manager takes to decide that the Postgres primary is gone.
_PROMOTE_AFTER_S = 20
# A fault lasts at least this long, so that Prometheus scrapes each machine and evaluates its rules.
_MIN_FAULT_S = 16
# Signing counts as resumed only if it then stays at its normal speed for this long.
_STEADY_S = 5
_WARM_UP_S = 5
# A signature is slow if it takes this long, and also several times as long as before the fault.
_SLOW_S, _SLOW_FACTOR = 2.0, 4


@dataclass
class Result:
    """The measurements of a case in seconds, and the promises that it broke."""

    promotion_s: float | None = None
    signing_s: float | None = None
    limit_s: int | None = None
    jobs_s: float | None = None
    slowest_s: float = 0.0
    signatures: int = 0
    failed_http: int = 0
    not_ready_s: float = 0.0
    alerts: list[str] = field(default_factory=list)
    notes: list[str] = field(default_factory=list)
    problems: list[str] = field(default_factory=list)


class Trial:
    """One case in progress: the callers, the monitoring and the result so far."""

    def __init__(self, topology: Topology) -> None:
        self.topology = topology
        self.result = Result()
        self.outages: list[Outage] = []
        self.redis_has_fault = False
        self.expects_loss = False
        self.fault_at = time.monotonic()
        self.callers = Callers(topology)
        self._monitoring: Monitoring | None = None

    def warm_up(self) -> None:
        """Measure the normal speed of signing, and start the monitoring."""
        wait_for(lambda: all(len(calls) > 3 for calls in self.callers.signatures), "the first signatures")
        time.sleep(_WARM_UP_S)
        normal_s = statistics.median(call.seconds for call in self.callers.all_signatures)
        self._slow_s = max(_SLOW_S, _SLOW_FACTOR * normal_s)
        _wait_until_alerts_clear()
        self._monitoring = Monitoring(self.topology.webs)

    def inject(self, fault: Callable[[], None]) -> None:
        """Cause the fault at a moment when a signature is in progress."""
        deadline = time.monotonic() + 10
        while all(calls[-1].ended for calls in self.callers.signatures) and time.monotonic() < deadline:
            time.sleep(0.005)
        self.fault_at = time.monotonic()
        fault()

    def inject_in_transaction(self, victim: Machine, fault: str) -> None:
        """Cause the fault at the worst moment, when the machine holds locks in Postgres."""
        self.topology.postgres.freeze_in_transaction(victim)
        self.fault_at = time.monotonic()
        getattr(victim, fault)()
        if fault == "cut":
            victim.thaw()

    def measure_recovery(self, limit_s: int, promoted_at: float | None = None) -> float:
        """Wait until signing and jobs have resumed while the fault lasts, and return when signing did."""
        result, since = self.result, promoted_at or self.fault_at
        result.limit_s = limit_s
        result.promotion_s = promoted_at - self.fault_at if promoted_at else None
        while True:
            now = time.monotonic()
            signing_at = find_resumption(self.callers.signatures, self.fault_at, self._slow_s)
            jobs_at = find_resumption([self.callers.refreshes], self.fault_at, float("inf"))
            steady = signing_at and now > max(signing_at + _STEADY_S, since + _STEADY_S)
            if (steady and jobs_at and now > self.fault_at + _MIN_FAULT_S) or now > since + 90:
                break
            time.sleep(0.2)
        result.signing_s = max(0.0, signing_at - since) if signing_at else float("inf")
        result.jobs_s = max(0.0, jobs_at - since) if jobs_at else float("inf")
        if result.signing_s > limit_s:
            result.problems.append(f"signing did not resume within {limit_s} s")
        if result.jobs_s > _JOB_LIMIT_S:
            result.problems.append(f"no Refresh succeeded within {_JOB_LIMIT_S} s")
        return signing_at or now

    def judge(self) -> None:
        """Keep signing on the repaired topology, and then check the records of the whole case."""
        assert self._monitoring is not None
        topology, result, callers = self.topology, self.result, self.callers
        topology.wait_until_healthy()
        repaired_at = time.monotonic()
        wait_for(
            lambda: find_resumption(callers.signatures, repaired_at, self._slow_s),
            "signing after the repair",
            60,
        )
        self.stop()
        result.signatures = len(callers.all_signatures)
        result.slowest_s = max(call.seconds for call in callers.all_signatures)
        result.failed_http = len(callers.failures)
        checks, alerts = self._monitoring.checks, self._monitoring.alerts
        not_ready = [check for check in checks if check.path == "/readyz" and check.status != 200]
        if not_ready:
            result.not_ready_s = max(each.began + each.seconds for each in not_ready) - not_ready[0].began
        result.alerts = sorted({alert.name for alert in alerts if alert.critical or alert.firing})
        result.problems += judge_health_checks(checks, self.outages)
        lost, twice = callers.find_lost(), callers.find_signed_twice(self.fault_at)
        loss = f"{len(lost)} signatures were lost, and {len(twice)} messages were signed twice"
        if self.expects_loss:
            (result.notes if lost and twice else result.problems).append(loss)
            return
        result.problems += [loss] if lost or twice else []
        result.problems += [
            f"{text} ({count} times)" for text, count in Counter(callers.find_failed()).items()
        ]
        result.problems += judge_alerts(alerts, self.outages, self.redis_has_fault)
        result.problems += topology.find_passwords_in_logs()
        topology.processes.check()
        _wait_until_alerts_clear()

    def stop(self, patience_s: float = 60) -> None:
        if self._monitoring:
            self._monitoring.stop()
        self.callers.stop(patience_s)

    def write_timeline(self, path: Path) -> None:
        """Write the requests and the failed health checks, with their seconds since the fault."""
        events = [
            (call.began, call.seconds, f"{call.body['type']} {call.result.get('tss_request_id')}")
            for call in (*self.callers.all_signatures, *self.callers.refreshes)
        ]
        events += [
            (check.began, check.seconds, f"{check.address}{check.path} {check.status}")
            for check in (self._monitoring.checks if self._monitoring else ())
            if check.status != 200 or check.seconds > 1
        ]
        fault = time.strftime("%H:%M:%S", time.gmtime(time.time() - time.monotonic() + self.fault_at))
        lines = [
            f"{began - self.fault_at:7.2f} {seconds:6.2f} {text}\n" for began, seconds, text in sorted(events)
        ]
        path.write_text(f"The fault was at {fault} UTC.\n  began   took\n{''.join(lines)}")

    def expect_outage(self, began: float, recovered: float, certain_until: float | None = None) -> None:
        """Record that no web machine could commit."""
        addresses = [web.address for web in self.topology.webs]
        self.outages.append(Outage(addresses, began, recovered, responds=True, certain_until=certain_until))

    def allow_for_held_locks(self, resumed_at: float) -> None:
        """Accept failed readiness checks if callers had to wait too.

        A machine that falls silent in a transaction keeps its locks until Postgres ends the session.
        """
        if any(call.seconds > self._slow_s for call in self.callers.all_signatures):
            self.expect_outage(self.fault_at, resumed_at)

    def bring_back(self, machine: Machine, fault: str) -> None:
        """Undo the fault. Only killed programs are started again; all others must recover by themselves."""
        machine.repair()
        if fault == "kill":
            machine.start_exited()


def coordinator_fails(fault: str, trial: Trial) -> None:
    """Fail the web machine that has the most open requests, which include the nodes' event streams."""
    topology = trial.topology
    victim = max(topology.webs, key=topology.balancer.count_open_requests)
    trial.inject_in_transaction(victim, fault)
    resumed_at = trial.measure_recovery(LIMITS_S[fault])
    if fault != "kill":
        trial.allow_for_held_locks(resumed_at)
    repaired_at = time.monotonic()
    trial.bring_back(victim, fault)
    _wait_until_ready(victim)
    trial.outages.append(
        Outage([victim.address], trial.fault_at, time.monotonic(), responds=False, certain_until=repaired_at)
    )


def worker_fails(fault: str, trial: Trial) -> None:
    """Fail a machine with its worker and its beat."""
    victim = trial.topology.workers[0]
    trial.inject_in_transaction(victim, fault)
    resumed_at = trial.measure_recovery(LIMITS_S[fault])
    if fault != "kill":
        trial.allow_for_held_locks(resumed_at)
    trial.bring_back(victim, fault)


def postgres_fails(fault: str, trial: Trial) -> None:
    """Fail the primary, promote a standby, and replace the old primary with a new standby."""
    postgres = trial.topology.postgres
    victim = postgres.primary
    began = time.monotonic()
    if fault == "cut":
        # The standbys lose the primary before the coordinator does, so unreplicated commits would be lost.
        postgres.isolate_servers(True)
        time.sleep(3)
    trial.inject(getattr(victim, fault))
    for standby in postgres.standbys:
        standby.isolate(False)
    time.sleep(_PROMOTE_AFTER_S)
    promoting_at = time.monotonic()
    promoted_at = postgres.promote()
    trial.measure_recovery(LIMITS_S[fault], promoted_at)
    # Callers are served as soon as one machine can commit. The other machine has the same time limit.
    trial.expect_outage(
        trial.fault_at if trial.expects_loss else began, promoted_at + LIMITS_S[fault], promoting_at
    )
    victim.kill()
    victim.repair()
    postgres.rebuild_as_standby(victim)


def redis_fails(fault: str, trial: Trial) -> None:
    """Fail the machine with the master and one of the Sentinels."""
    victim = trial.topology.redis.master()
    trial.inject(getattr(victim, fault))
    _measure_redis_failover(trial, victim, LIMITS_S[fault])
    trial.bring_back(victim, fault)


def redis_switches_over(trial: Trial) -> None:
    """Demote a working master, whose clients get no network error that would make them look for another."""
    old = trial.topology.redis.master()
    trial.inject(trial.topology.redis.switch_over)
    _measure_redis_failover(trial, old, LIMITS_S["cut"])


def redis_is_demoted(trial: Trial) -> None:
    """Make the master read-only until Sentinel notices and promotes another server. No worker may exit."""
    old = trial.topology.redis.master()
    trial.inject(partial(trial.topology.redis.demote, old))
    _measure_redis_failover(trial, old, LIMITS_S["cut"])


def standbys_are_cut_off(trial: Trial) -> None:
    """Leave the primary without a standby for longer than `statement_timeout`. Nothing may be signed."""
    postgres = trial.topology.postgres
    trial.inject(partial(postgres.isolate_servers, True))
    time.sleep(_PROMOTE_AFTER_S)
    if any(call.ended and call.began > trial.fault_at + 1 for call in trial.callers.all_signatures):
        trial.result.problems.append("a request was answered although no standby had it")
    repaired_at = time.monotonic()
    postgres.isolate_servers(False)
    trial.measure_recovery(LIMITS_S["cut"], repaired_at)
    trial.expect_outage(trial.fault_at, repaired_at + LIMITS_S["cut"], repaired_at)


def asynchronous_primary_fails(trial: Trial) -> None:
    """Repeat `postgres-cut` without synchronous replication. The campaign must notice what is lost."""
    trial.expects_loss = True
    trial.topology.postgres.make_asynchronous()
    postgres_fails("cut", trial)
    # Nodes refuse or await requests that the database has forgotten, so no recovery time is promised.
    trial.result.problems.clear()
    trial.result.limit_s = None


def rolling_restart(trial: Trial) -> None:
    """Restart every web and worker machine as the guide says. No HTTP request may fail, even once."""
    with _without_failed_requests(trial):
        for machine in (*trial.topology.webs, *trial.topology.workers):
            _restart(trial, machine, TODAY)


def rolling_upgrade(trial: Trial) -> None:
    """Migrate, upgrade, roll back, upgrade again and finish, while callers sign and pay."""
    topology = trial.topology
    machines = [*topology.webs, *topology.workers]
    payer = Payer(topology, trial.callers.failures)

    def roll(order: list[Machine], release: Program) -> None:
        for machine in order:
            _restart(trial, machine, release)
            _wait_for_work(trial, payer)

    with _without_failed_requests(trial):
        try:
            _wait_for_work(trial, payer)
            topology.manage("migrate", "--no-input")
            _wait_for_work(trial, payer)
            roll(machines, TODAY)
            # The same order gives the opposite mixture: old web processes with new workers.
            roll(machines, topology.release)
            roll(machines[:-1], TODAY)
            with pytest.raises(AssertionError, match=rf"another release: \d+ from {machines[-1].address}\."):
                topology.manage("upgrade", "finish")
            roll(machines[-1:], TODAY)
            topology.manage("upgrade", "finish")
            _wait_for_work(trial, payer)
        finally:
            payer.stop()
        trial.result.problems += payer.find_problems()
    topology.manage("audit", "verify")
    trial.result.notes.append(f"{len(payer.transfers)} transfers were compared with the chain")
    trial.result.problems += [
        f"{log.name} contains a traceback"
        for machine in machines
        for log in topology.logs.glob(f"{machine.name}-*.log")
        if "Traceback" in log.read_text(errors="replace")
    ]


def _wait_for_work(trial: Trial, payer: Payer) -> None:
    """Wait until the current mixture of releases has signed, refreshed and paid from beginning to end."""
    since, ordered = time.monotonic(), len(payer.transfers)
    callers = [*trial.callers.signatures, trial.callers.refreshes]
    wait_for(lambda: find_resumption(callers, since, float("inf")), "a request of every caller")
    wait_for(lambda: payer.count_mined() > ordered + 1, "a new transfer to be mined")


def _restart(trial: Trial, machine: Machine, release: Program) -> None:
    topology, is_web = trial.topology, machine in trial.topology.webs
    if is_web:
        topology.balancer.set_state(machine, "drain")
        time.sleep(2)
    stopped_at = time.monotonic()
    machine.stop()
    topology.start_coordinator(machine, release)
    if is_web:
        _wait_until_ready(machine)
        trial.outages.append(Outage([machine.address], stopped_at, time.monotonic(), responds=False))
        topology.balancer.set_state(machine, "ready")
    topology.wait_until_healthy()


@contextmanager
def _without_failed_requests(trial: Trial) -> Iterator[None]:
    balancer = trial.topology.balancer
    failed_before = balancer.count_failed_requests()
    trial.fault_at = time.monotonic()
    yield
    if trial.callers.failures:
        trial.result.problems.append(
            f"requests of API clients failed: {dict(Counter(trial.callers.failures))}"
        )
    if failed := balancer.count_failed_requests() - failed_before:
        trial.result.problems.append(f"HAProxy counted {failed} failed requests")


CASES: dict[str, Callable[[Trial], None]] = {
    UPGRADE: rolling_upgrade,
    **{
        f"{component}-{fault}": partial(case, fault)
        for component, case in (
            ("coordinator", coordinator_fails),
            ("worker", worker_fails),
            ("postgres", postgres_fails),
            ("redis", redis_fails),
        )
        for fault in LIMITS_S
    },
    "rolling-restart": rolling_restart,
    "sentinel-switchover": redis_switches_over,
    "redis-demoted": redis_is_demoted,
    "standbys-cut": standbys_are_cut_off,
    # This case is last, because it leaves the nodes with a state that the database has lost.
    "asynchronous-standby": asynchronous_primary_fails,
}


def run_case(name: str, topology: Topology) -> Result:
    """Run a case. Raise AssertionError or ProcessDied if the topology does not become healthy again."""
    if name.startswith("postgres"):
        topology.postgres.return_to_first_machine()
    topology.wait_until_healthy()
    trial = Trial(topology)
    try:
        trial.warm_up()
        CASES[name](trial)
        trial.judge()
    finally:
        trial.stop(patience_s=0)
        trial.write_timeline(topology.logs / f"{name}.txt")
    return trial.result


def _measure_redis_failover(trial: Trial, old: Machine, limit_s: int) -> None:
    trial.redis_has_fault = True
    wait_for(lambda: trial.topology.redis.has_promoted(old), "Sentinel to promote a replica", 90)
    trial.measure_recovery(limit_s, time.monotonic())


def _wait_until_ready(web: Machine) -> None:
    # Each request may reach another process of the machine.
    wait_for(lambda: all(fetch_status(web, "/readyz") == 200 for _ in range(6)), f"{web.name} to be ready")


def _wait_until_alerts_clear() -> None:
    wait_for(lambda: not any(alert.critical for alert in fetch_alerts()), "the critical alerts to clear", 60)
