"""Templates of the systemd units for the coordinator's processes."""

import re
from pathlib import Path

import product
from quorate.setup.environment_file import write
from signers.platforms import systemd_quoting

FOLDER = Path("/etc/systemd/system")
TARGET, BACKUP_TIMER = "quorate.target", "quorate-backup.timer"
BACKUP_FOLDER = "/var/lib/quorate-backups"
PROCESSES = {
    "web": "API, web console and node API",
    "worker": "ceremonies, webhooks and e-mails",
    "beat": "scheduler for periodic tasks",
}
# The sandbox in `_SERVICE` hides these folders from a service.
_HIDDEN = tuple(Path(folder) for folder in ("/home", "/root", "/run/user", "/tmp", "/var/tmp"))  # noqa: S108

_TARGET = f"""\
# Written by `quorate setup`.
[Unit]
Description=Quorate: web, worker and beat
Wants={" ".join(f"quorate-{name}.service" for name in PROCESSES)} {BACKUP_TIMER}

[Install]
WantedBy=multi-user.target
"""

# The processes store everything in Postgres, so they need neither a permanent user nor a writable folder.
# MemoryDenyWriteExecute is not set, because ctypes callbacks need memory that is writable and executable.
_SERVICE = """\
# `quorate setup` overwrites this file on every run. Make changes with `systemctl edit quorate-{name}`.
[Unit]
Description=Quorate: {description}
PartOf=quorate.target
Wants=network-online.target
After=network-online.target postgresql.service redis-server.service

[Service]
EnvironmentFile={environment}
ExecStart={command}
{run}
TimeoutStopSec=45
DynamicUser=yes
LimitCORE=0
UMask=0077
CapabilityBoundingSet=
LockPersonality=yes
PrivateDevices=yes
ProtectClock=yes
ProtectControlGroups=yes
ProtectHome=yes
ProtectHostname=yes
ProtectKernelLogs=yes
ProtectKernelModules=yes
ProtectKernelTunables=yes
ProtectProc=invisible
RestrictAddressFamilies=AF_INET AF_INET6 AF_NETLINK AF_UNIX
RestrictNamespaces=yes
RestrictRealtime=yes
SystemCallArchitectures=native
SystemCallErrorNumber=EPERM
SystemCallFilter=@system-service
SystemCallFilter=~@privileged
"""
_PROCESS = "Restart=always\nRestartSec=2"
_INSTALL = "\n[Install]\nWantedBy=quorate.target\n"
_BACKUP = f"Type=oneshot\nStateDirectory={Path(BACKUP_FOLDER).name}\nStateDirectoryMode=0700"
# The command makes one backup a day, so a failed one is tried again after an hour.
_TIMER = """\
# Written by `quorate setup`.
[Unit]
Description=Quorate: daily backup of the database
PartOf=quorate.target

[Timer]
OnCalendar=hourly
"""


def process_command(process: str, port: int) -> tuple[str, ...]:
    """Return the command line of the web, worker or beat process."""
    return (*product.command_line(process), *(("--port", str(port)) if process == "web" else ()))


def write_units(folder: Path, environment: Path, port: int) -> None:
    """Write the target, one service per process and the backup's timer. Raises EnvironmentFileError."""

    def write_service(name: str, description: str, command: tuple[str, ...], run: str, end: str = "") -> None:
        text = _SERVICE.format(
            name=name,
            description=description,
            environment=systemd_quoting.escape_specifiers(str(environment)),
            command=systemd_quoting.format_exec_start(command),
            run=run,
        )
        write(folder / f"quorate-{name}.service", text + end, mode=0o644)

    for name, description in PROCESSES.items():
        write_service(name, description, process_command(name, port), _PROCESS, _INSTALL)
    backup = (*product.command_line("manage"), "backup", "make", "--daily", BACKUP_FOLDER)
    write_service("backup", "backup of the database", backup, _BACKUP)
    write(folder / BACKUP_TIMER, _TIMER, mode=0o644)
    write(folder / TARGET, _TARGET, mode=0o644)


def read_exec_start(folder: Path, process: str) -> list[str]:
    """Return the command line in the unit of `process`, or an empty list if there is no unit."""
    unit = folder / f"quorate-{process}.service"
    match = re.search(r"^ExecStart=(.*)$", unit.read_text(), re.MULTILINE) if unit.exists() else None
    return systemd_quoting.parse_exec_start(match[1]) if match else []


def find_configured_port(folder: Path) -> int | None:
    """Return the web port that an earlier setup wrote to the unit, or None."""
    arguments = read_exec_start(folder, "web")
    return int(arguments[arguments.index("--port") + 1]) if "--port" in arguments else None


def find_hidden_program() -> Path | None:
    """Return the path of the `quorate` program if the sandbox would hide it from a service, else None."""
    program = Path(product.command_line("web")[0]).resolve()
    return program if any(program.is_relative_to(folder) for folder in _HIDDEN) else None
