"""A Redis master with two replicas, and a Sentinel on each of their machines."""

from pathlib import Path
from typing import Any

import redis

from tests.campaigns.failover import guide
from tests.campaigns.failover.network import Machine
from tests.services import programs
from tests.waiting import wait_for

_MASTER_NAME = "quorate"


class RedisCluster:
    """Three Redis servers. The Sentinels alone decide when to fail over."""

    def __init__(self, machines: list[Machine], folder: Path) -> None:
        self.machines = machines
        self._folder = folder

    def start(self) -> None:
        first = self.machines[0]
        for machine in self.machines:
            folder = self._folder / machine.name
            folder.mkdir(parents=True)
            replica = "" if machine is first else f"replicaof {first.address} 6379\n"
            for program, more, options in (("redis", replica, ()), ("sentinel", "", ("--sentinel",))):
                file = folder / f"{program}.conf"
                file.write_text(f"{guide.read_file(file.name)}{more}dir {folder}\n")
                machine.start(program, programs.redis().command("redis-server", str(file), *options))

    def master(self, asking: Machine | None = None) -> Machine:
        """Return the master, as the Sentinel on the machine `asking` knows it."""
        address = _sentinel(asking or self.machines[0]).sentinel_masters()[_MASTER_NAME]["ip"]
        return next(machine for machine in self.machines if machine.address == address)

    def has_promoted(self, old: Machine) -> bool:
        """Return whether a Sentinel on another machine names a new master."""
        return any(self.master(machine) is not old for machine in self.machines if machine is not old)

    def switch_over(self) -> None:
        """Ask for a failover although the master works, as an operator does before maintenance."""
        _sentinel(self.machines[0]).execute_command("SENTINEL", "FAILOVER", _MASTER_NAME)

    def demote(self, master: Machine) -> None:
        """Make the master a read-only replica. Unlike Sentinel, this leaves its clients connected."""
        other = next(machine for machine in self.machines if machine is not master)
        with redis.Redis(
            master.address, password=guide.SECRETS["REDIS_PASSWORD"], socket_timeout=10
        ) as server:
            server.replicaof(other.address, "6379")

    def wait_until_replicating(self) -> None:
        wait_for(
            lambda: all(map(self._sees_everybody, self.machines)), "two Redis replicas and three Sentinels"
        )

    def _sees_everybody(self, machine: Machine) -> bool:
        try:
            sentinel = _sentinel(machine)
            replicas: Any = sentinel.sentinel_slaves(_MASTER_NAME)
            others: Any = sentinel.sentinel_sentinels(_MASTER_NAME)
            # A Sentinel that was frozen does nothing for 30 seconds, which it calls TILT mode.
            tilt = sentinel.info("sentinel")["sentinel_tilt"]
        except redis.RedisError:
            return False
        linked = [each for each in replicas if each["master-link-status"] == "ok" and not each["is_sdown"]]
        return not tilt and len(linked) == len([each for each in others if not each["is_sdown"]]) == 2


def _sentinel(machine: Machine) -> Any:
    password = guide.SECRETS["SENTINEL_PASSWORD"]
    return redis.Redis(machine.address, 26379, password=password, socket_timeout=10, retry=None, protocol=2)
