"""The wallet signer's periodic work: it repairs its two stores, and fills the coordinator's copy."""

import logging
import threading
import time
from contextlib import suppress
from dataclasses import replace
from pathlib import Path

from signers.backups.second_store import RULES, StoreDown
from signers.coordinator.transport import HttpTransport, TransportError, parse_response
from signers.errors import NodeError, RefusalError
from signers.rooms.party import RoomParty
from signers.wallets.backup_copies import BackupCopies
from signers.wallets.state_store import StateStore
from signers.wallets.stored_wallet import StoredWallet
from wire.codec.canonical_json import Json
from wire.codec.fields import FieldReader
from wire.wallets.wallet_report import (
    MAX_REPORTS,
    MAX_WANTED,
    NO_STORE,
    STATES_PATH,
    STORE_DOWN,
    STORE_OK,
    Listing,
    WalletReport,
)

log = logging.getLogger("quorate.wallets")
_TICK_S, _SWEEP_S, _MAX_REFILL_PAUSE_S, _READ_ALL_S = 5, 60, 3600, 24 * 3600


class Upkeep:
    """The sweeps of `store`, and the reports to the coordinator. `publish` is thread-safe.

    `wanted` has the IDs of the wallets whose backup files the coordinator wants to compare.
    """

    def __init__(self, store: StateStore, transport: HttpTransport, rules_path: Path) -> None:
        self._store, self._transport, self._rules_path = store, transport, rules_path
        self.copies = BackupCopies(store, transport)
        self.wanted: set[str] = set()
        self._status, self._due = "", threading.Event()
        # Reports are sent one at a time, so that the last one has the newest revision.
        self._report_lock = threading.Lock()
        # The first sweep reads everything, because an earlier release changes keys but not revisions.
        self._read_all_at = 0.0
        self._difference, self._refill_at, self._refill_pause_s = 0, 0.0, 0

    def run(self) -> None:
        """Sweep every minute, and every few seconds after a failure, until the process ends."""
        sweep_at = 0.0
        while True:
            try:
                has_failed = self._store.needs_copies and not self._store.is_swept
                if has_failed or self._due.is_set() or time.monotonic() > sweep_at:
                    self._due.clear()
                    self.run_once()
                    sweep_at = time.monotonic() + _SWEEP_S
                self.publish(list(self._store.unreported))
            except NodeError as error:
                log.warning("event=upkeep_failed code=%s detail=%s", error.code, error.message)
                sweep_at = 0.0
            except Exception:
                log.exception("event=upkeep_failed")
            time.sleep(_TICK_S)

    def request_sweep(self) -> None:
        self._due.set()

    def run_once(self) -> None:
        """Sweep the stores, and refill the coordinator if its copy differs. Raises NodeError."""
        status, cause = self._sweep()
        if status != self._status:
            log.log(
                logging.ERROR if cause else logging.INFO,
                "event=second_store status=%s detail=%s",
                status,
                cause,
            )
        self._status = status
        self._refill()
        self._renew_copies(list(self.wanted))

    def publish(self, wallet_ids: list[str]) -> None:
        """Report these wallets with their backup files. If that fails, a later sweep finds the difference."""
        with suppress(TransportError):
            self._report_all(wallet_ids)
            self._renew_copies(wallet_ids)

    def _renew_copies(self, wallet_ids: list[str]) -> None:
        for wallet_id in filter(self.wanted.__contains__, wallet_ids):
            self.wanted.discard(wallet_id)
            # The sweep reports an unusable record or store, and the coordinator asks for the copy again.
            with suppress(RefusalError):
                self.copies.renew(wallet_id)

    def _sweep(self) -> tuple[str, str]:
        """Return the second store's status after a sweep, with the cause of any fault."""
        read_all = time.monotonic() > self._read_all_at
        try:
            faults = self._store.sweep(read_all=read_all)
            if not self._store.needs_copies:
                return NO_STORE, "a lost disk would lose wallets: run `wallet-store init`"
            self._store.second.probe()
            self._store.second.copy_file(RULES, self._rules_path)
        except StoreDown as error:
            return STORE_DOWN, error.cause
        if read_all:
            self._read_all_at = time.monotonic() + _READ_ALL_S
        if faults:
            return STORE_DOWN, f"unusable records: {faults}"
        try:
            self._store.second.require_independent()
        except StoreDown as error:
            return NO_STORE, error.cause
        return STORE_OK, ""

    def _refill(self) -> None:
        difference = self._compare()
        # Wallets that the coordinator rejects leave the same difference, and repeating them helps little.
        is_new = difference != self._difference
        if difference and (is_new or time.monotonic() > self._refill_at):
            self._report_all([wallet.wallet_id for wallet in self._store.disk.summaries()])
            self._refill_pause_s = _SWEEP_S if is_new else min(2 * self._refill_pause_s, _MAX_REFILL_PAUSE_S)
            self._difference, self._refill_at = self._compare(), time.monotonic() + self._refill_pause_s

    def _compare(self) -> int:
        """Return the difference between both sides' sums of revisions, or 0 if wallets keep changing."""
        for _ in range(3):
            total = self._store.disk.total_revisions()
            self._report_all(list(self._store.unreported))
            difference = total - self._report([])
            if total == self._store.disk.total_revisions():
                return difference
        return 0

    def _report_all(self, wallet_ids: list[str]) -> None:
        for start in range(0, len(wallet_ids), MAX_REPORTS):
            self._report(wallet_ids[start : start + MAX_REPORTS])

    def _report(self, wallet_ids: list[str]) -> int:
        """Send one request, keep the listings that it returns, and return the coordinator's total."""

        def parse(value: Json) -> tuple[int, dict[str, Listing]]:
            fields = FieldReader(value, "answer")
            listed = fields.object("listings")
            self.wanted.update(fields.texts("wanted", max_length=MAX_WANTED))
            return fields.integer("total"), {
                x: Listing.from_json(listed.take(x)) for x in wallet_ids if listed.has(x)
            }

        with self._report_lock:
            reports = []
            for wallet_id in wallet_ids:
                # The sweep logs an unreadable wallet, which must not keep the others from being reported.
                with self._store.lock(wallet_id), suppress(NodeError):
                    self._store.unreported.discard(wallet_id)
                    reports.append(_describe(self._store.disk.read(wallet_id)).to_json())
            body = {"second_store": self._status, "wallets": reports}
            total, listings = parse_response(self._transport.call(STATES_PATH, body, 0), parse)
        for wallet_id, listing in listings.items():
            with self._store.lock(wallet_id), suppress(RefusalError):
                wallet = self._store.load(wallet_id)
                if wallet.keys and not wallet.state and not wallet.listing:
                    self._store.commit(wallet, replace(wallet, listing_text=listing.encode().decode()))
        return total


def _describe(wallet: StoredWallet) -> WalletReport:
    active = wallet.keys_of(wallet.share_set)
    return WalletReport(
        environment_id=wallet.environment_id,
        wallet_id=wallet.wallet_id,
        issuer=wallet.issuer,
        subject=wallet.subject,
        revision=wallet.revision,
        state=wallet.state_text,
        listing=wallet.listing,
        exported=any(key.exported for key in active),
        certificate=active[0].certificate if active else b"",
        server_ids=tuple(sorted(RoomParty(key.party).name for key in active)),
    )
