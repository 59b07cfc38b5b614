"""The command `manage.py audit (verify | export | checkpoint)`."""

import json
import os
import sys
from collections.abc import Iterator
from contextlib import suppress
from dataclasses import asdict
from pathlib import Path
from typing import Any

from django.core.management.base import CommandError, CommandParser

from foundation.audit import selectors, sequencer, services
from foundation.audit.hash_chain import AuditEntry, BrokenChainError, verify_chain
from foundation.runtime.commands import QuorateCommand
from wire.audit_checkpoint import Checkpoint, parse_checkpoint
from wire.codec.canonical_json import CanonicalError, parse_json
from wire.codec.fields import WireError

_MAX_LINE_BYTES = 1 << 20


class Command(QuorateCommand):
    help = "Verify or export the audit log, or sign a checkpoint to store elsewhere."

    def add_arguments(self, parser: CommandParser) -> None:
        subcommands = parser.add_subparsers(dest="act", required=True)
        verify = subcommands.add_parser(
            "verify", help="verify the log; if it was altered, name the first bad row and exit with status 1"
        )
        verify.add_argument(
            "--checkpoint",
            action="append",
            default=[],
            metavar="FILE",
            help="also verify against this saved checkpoint (repeatable)",
        )
        verify.add_argument("--file", metavar="FILE", help="verify this exported log instead of the database")
        verify.add_argument(
            "--key",
            action="append",
            default=[],
            metavar="HEX",
            help="also accept checkpoints signed by this public key (repeatable)",
        )
        subcommands.add_parser("export", help="print the audit log as JSON lines")
        subcommands.add_parser("checkpoint", help="sign the newest row and print the checkpoint")

    def handle(self, *args: Any, **options: Any) -> None:
        getattr(self, f"_{options['act']}")(options)

    def _verify(self, options: dict[str, Any]) -> None:
        keys = {_parse_public_key(text) for text in options["key"]}
        if options["file"] is None:
            keys.add(bytes(services.signing_key().verify_key))
        checkpoints = [_read_checkpoint(name) for name in options["checkpoint"]]
        for name, checkpoint in zip(options["checkpoint"], checkpoints, strict=True):
            if keys and checkpoint.key not in keys:
                raise CommandError(
                    f"{name} is signed by the unknown key {checkpoint.key.hex()}. "
                    "If this is an earlier key of the coordinator, pass it with --key."
                )
        try:
            if options["file"] is None:
                sequence, digest = selectors.verify_log(checkpoints, keys=keys)
            else:
                sequence, digest = verify_chain(
                    _read_export(options["file"]),
                    sorted(checkpoints, key=lambda checkpoint: checkpoint.sequence),
                )
        except BrokenChainError as error:
            raise CommandError(f"The audit log failed verification at {error}.") from None
        self.stdout.write(json.dumps({"rows": sequence, "head": digest}, indent=2))

    def _export(self, options: dict[str, Any]) -> None:
        sequencer.append_pending()
        try:
            for entry in selectors.iter_entries():
                self.stdout.write(json.dumps(asdict(entry), ensure_ascii=False, separators=(",", ":")))
        except BrokenPipeError:
            # The reader closed the pipe. Redirect stdout, or Python fails again when it flushes on exit.
            os.dup2(os.open(os.devnull, os.O_WRONLY), sys.stdout.fileno())

    def _checkpoint(self, options: dict[str, Any]) -> None:
        try:
            checkpoint = services.checkpoint()
        except BrokenChainError as error:
            raise CommandError(
                f"The checkpoint was not signed. The audit log failed verification at {error}."
            ) from None
        if checkpoint is None:
            raise CommandError("The audit log is empty, so there is nothing to sign.")
        self.stdout.write(json.dumps(checkpoint.to_json(), indent=2))


def _parse_public_key(text: str) -> bytes:
    with suppress(ValueError):
        if len(key := bytes.fromhex(text)) == 32:
            return key
    raise CommandError("--key must be an Ed25519 public key of 64 hex digits.")


def _read_checkpoint(name: str) -> Checkpoint:
    try:
        return parse_checkpoint(Path(name).read_bytes())
    except OSError as error:
        raise CommandError(f"Cannot read {name}: {error.strerror}.") from None
    except (CanonicalError, WireError) as error:
        raise CommandError(f"{name} is not a valid checkpoint: {error}.") from None


def _read_export(name: str) -> Iterator[AuditEntry]:
    """Yield the entries of an exported audit log file. Raises CommandError."""
    try:
        with Path(name).open("rb") as lines:
            for number, line in enumerate(iter(lambda: lines.readline(_MAX_LINE_BYTES + 1), b""), start=1):
                yield _parse_entry(name, number, line)
    except OSError as error:
        raise CommandError(f"Cannot read {name}: {error.strerror}.") from None


def _parse_entry(name: str, number: int, line: bytes) -> AuditEntry:
    try:
        return AuditEntry.from_json(parse_json(line, max_bytes=_MAX_LINE_BYTES), f"line {number}")
    except (CanonicalError, WireError) as error:
        raise CommandError(f"{name}, line {number}, is not a valid audit event: {error}.") from None
