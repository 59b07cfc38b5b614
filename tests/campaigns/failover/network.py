"""A private network of machines that can be killed, frozen and cut off.

Each machine is a network namespace on one bridge. The campaign runs in namespaces of its own, so no packet
can leave this network, and the kernel ends every process when the campaign ends.
"""

import os
import signal
import subprocess
from collections import Counter
from collections.abc import Iterable, Mapping, Sequence
from contextlib import suppress

from quickstart.processes import ChildProcess, ProcessSupervisor
from tests.waiting import wait_for

# The command prefix that starts a program as the first process of new namespaces.
ISOLATE = ("unshare", "--net", "--ipc", "--pid", "--fork", "--kill-child", "--mount-proc")
# The address of the campaign's own namespace, which has HAProxy, Prometheus, the nodes and the API clients.
GATEWAY = "10.0.0.1"
_BRIDGE = "switch"


class Machine:
    """A network namespace with one address, and the programs that run in it."""

    def __init__(self, name: str, address: str, processes: ProcessSupervisor) -> None:
        self.name, self.address = name, address
        self._processes = processes
        self._programs: dict[str, ChildProcess] = {}
        #: How often each program was started.
        self.starts = Counter[str]()

    def start(
        self, program: str, command: Sequence[str], environment: Mapping[str, str] | None = None
    ) -> None:
        self.starts[program] += 1
        self._programs[program] = self._processes.start(
            f"{self.name}-{program}", ("ip", "netns", "exec", self.name, *command), environment
        )

    def exited(self) -> list[str]:
        """Return the programs that are no longer running."""
        return [program for program, child in self._programs.items() if not child.running]

    def start_exited(self) -> None:
        """Start the programs again that have exited, as systemd would."""
        for program in self.exited():
            self.starts[program] += 1
            self._programs[program] = self._processes.restart(self._programs[program].name)

    def stop(self, number: signal.Signals = signal.SIGTERM) -> None:
        """Ask each program to shut down, and wait as long as the systemd units do."""
        for child in self._programs.values():
            child.process.send_signal(number)
        wait_for(lambda: len(self.exited()) == len(self._programs), f"{self.name} to shut down", 45)

    def kill(self) -> None:
        """Kill every process. The kernel resets their connections and refuses new connections."""
        self.freeze()  # No process may notice the death of another process, and say goodbye to its clients.
        self._signal(signal.SIGKILL)
        for child in self._programs.values():
            child.process.wait()

    def freeze(self) -> None:
        """Stop every process. The kernel still accepts connections, and acknowledges data and keepalives."""
        # The second pass stops the children that were forked during the first pass.
        self._signal(signal.SIGSTOP)
        self._signal(signal.SIGSTOP)

    def thaw(self) -> None:
        self._signal(signal.SIGCONT)

    def cut(self) -> None:
        """Drop every packet to and from the machine, without any error for the sender."""
        _ip(f"link set {self.name} nomaster")

    def isolate(self, isolated: bool) -> None:
        """Drop the packets between this machine and the other isolated machines, or stop doing so."""
        _ip(f"link set {self.name} type bridge_slave isolated {'on' if isolated else 'off'}")

    def repair(self) -> None:
        """Undo `freeze` and `cut`."""
        _ip(f"link set {self.name} master {_BRIDGE}")
        self.thaw()

    def _signal(self, number: signal.Signals) -> None:
        for pid in _ip(f"netns pids {self.name}").split():
            with suppress(ProcessLookupError):
                os.kill(int(pid), number)


def is_isolated() -> bool:
    """Return whether this process was started with `ISOLATE`, and so has an empty network of its own."""
    return os.getpid() == 1 and not _ip("-oneline address show").strip()


def build_network(addresses: Mapping[str, str], processes: ProcessSupervisor) -> dict[str, Machine]:
    """Create a machine for each name and address, and return the machines by name."""
    assert is_isolated(), "The campaign must not change the network of the host."
    # `ip netns` and HAProxy write to /run. This mount exists only in the campaign's mount namespace.
    subprocess.run(["mount", "-t", "tmpfs", "tmpfs", "/run"], check=True)
    everybody = [GATEWAY, *addresses.values()]
    _ip("link set lo up", f"link add name {_BRIDGE} address {_mac(GATEWAY)} type bridge")
    _ip(*_configure(_BRIDGE, GATEWAY, everybody))
    for name, address in addresses.items():
        _ip(
            f"netns add {name}",
            f"link add name {name} type veth peer name eth0 address {_mac(address)} netns {name}",
            f"link set {name} master {_BRIDGE} up",
        )
        _ip("link set lo up", *_configure("eth0", address, everybody), namespace=name)
    return {name: Machine(name, address, processes) for name, address in addresses.items()}


def _configure(device: str, address: str, everybody: Iterable[str]) -> list[str]:
    # Without permanent neighbours, ARP would fail after a cut and report "no route to host" to the sender.
    return [
        f"address add {address}/24 dev {device}",
        f"link set {device} up",
        *(f"neighbour add {other} lladdr {_mac(other)} dev {device} nud permanent" for other in everybody),
    ]


def _mac(address: str) -> str:
    return "02:00:" + ":".join(f"{int(part):02x}" for part in address.split("."))


def _ip(*commands: str, namespace: str = "") -> str:
    prefix = ["ip", *(("-netns", namespace) if namespace else ())]
    return "".join(
        subprocess.run([*prefix, *command.split()], check=True, stdout=subprocess.PIPE, text=True).stdout
        for command in commands
    )
