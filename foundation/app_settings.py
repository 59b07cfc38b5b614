"""Quorate's own settings, with their types and defaults. Code reads them as `app_settings.NAME`.

A Django settings module sets them in its dictionary `QUORATE`. In production, an environment variable of the
same name overrides each integer. Names that end in _S are in seconds, and names that end in _MS are in
milliseconds.
"""

from collections.abc import Collection, Mapping, Sequence
from typing import Any, Literal, cast

from django.conf import settings

import product


class AppSettings:
    # The largest allowed difference between an API request's nonce and the server's clock
    # (docs/reference/rest-api.md).
    API_CLOCK_SKEW_MS: int = 120_000
    # The sustained number of requests per second that one API key may send. 0 means no limit.
    API_RATE: int = 50
    # The number of requests that one API key may send in a burst.
    API_BURST: int = 500
    # The sustained number of page requests per second for one user, or for one IP address before login.
    # 0 means no limit.
    PAGE_RATE: int = 10
    # The number of page requests that one user or IP address may send in a burst.
    PAGE_BURST: int = 100
    # The number of event streams (GET /v2/events/stream) that one API key may have open in a web process.
    STREAMS_PER_KEY: int = 4
    # The total number of event streams that one web process may have open.
    STREAMS: int = 200
    # The maximum duration of an event stream. The client then reconnects with Last-Event-ID.
    STREAM_S: int = 600
    # The interval between heartbeats on an open stream.
    STREAM_HEARTBEAT_S: int = 15
    # How long an Idempotency-Key and its response are stored.
    IDEMPOTENCY_S: int = 24 * 3600
    # The hard deadline for a whole ceremony (R15).
    CEREMONY_DEADLINE_S: int = 600
    # How long one round of a ceremony may wait for a participant.
    ROUND_TIMEOUT_S: int = 60
    # Another worker takes over a job whose lease has not been renewed for this long.
    JOB_LEASE_S: int = 15
    # One step of a job loses its lease after this long, and another thread or worker begins it again.
    JOB_STEP_S: int = 15 * 60
    # The queues that have their own workers: "requests", "chains" or "deliveries".
    SEPARATE_QUEUES: Collection[str] = ()
    # How long a TSS request may wait for approvals, as the default for new vaults. It must be well over a
    # day, because nodes wait for a day before they approve a Recovery (R17).
    REQUEST_LIFETIME_MS: int = 3 * 24 * 3600 * 1000
    # How long nodes keep a retired share after its successor was certified, as the default for new vaults
    # (R26).
    ERASE_GRACE_MS: int = 24 * 3600 * 1000
    # The minimum number of source holders who must approve, even if the protocol needs fewer, as the default
    # for new vaults (R12).
    REQUIRED_APPROVALS: int = 2
    # The maximum duration of a long poll.
    LONG_POLL_S: int = 25
    # A node counts as online for this long after its last request.
    NODE_ONLINE_S: int = 60
    # A node is shown in red if it has not passed a restore test of its backup for this long.
    DRILL_OVERDUE_S: int = 90 * 24 * 3600
    # The messages of a signing ceremony are deleted this long after it has succeeded.
    MAILBOX_GRACE_S: int = 600
    # The messages of other ceremonies, and the records of wallet ceremonies, are deleted this long after the
    # end (docs/operators/high-availability.md).
    MAILBOX_RETENTION_S: int = 7 * 24 * 3600
    # A request is compacted this long after the longest possible lifetime of seven days has passed.
    COMPACTION_DELAY_S: int = 24 * 3600
    # The timeout for one complete webhook POST.
    WEBHOOK_TIMEOUT_S: int = 15
    # The number of webhook endpoints to which one worker process delivers concurrently.
    WEBHOOK_COURIERS: int = 32
    # A failing webhook endpoint is disabled after this long without a successful delivery.
    WEBHOOK_DISABLE_AFTER_S: int = 3 * 24 * 3600
    # How long webhook events are stored.
    WEBHOOK_RETENTION_S: int = 30 * 24 * 3600
    # The ports on public addresses to which webhooks may be sent.
    WEBHOOK_PORTS: Collection[int] = (443, 8443)
    # The private networks (CIDR) to which webhooks may be sent. All other private addresses are blocked.
    WEBHOOK_NETWORKS: Collection[str] = ()
    # The coordinator's base URL for links in e-mails, without a trailing slash.
    SITE_URL: str = "http://localhost:8700"
    # Whether e-mails are sent to approvers.
    LETTERS: bool = True
    # Approvers get their last reminder this long before a request expires.
    REMIND_BEFORE_S: int = 4 * 3600
    # The command that runs a node, as shown to holders. In the demo it is this machine's own command.
    SIGNER_COMMAND: str = product.command("signer")
    # Nodes with an older software version cannot take part in new requests. A value below the default
    # demands nothing more, because the coordinator does not work with such nodes.
    MIN_SOFTWARE: str = product.PREVIOUS_VERSION
    # How waiting requests are woken: "memory" works within one process, and "redis" works across processes.
    WAKEUPS: Literal["memory", "redis"] = "memory"
    # A connection is closed if Postgres does not reply for this long. It must exceed `statement_timeout`.
    DATABASE_TIMEOUT_S: int = 20
    # How long the result of /readyz is cached.
    READINESS_S: int = 1
    # /readyz reports jobs as late if a due job has waited this long for a worker.
    LATE_JOB_S: int = 60
    # The bearer token for /metrics. If it is empty, only loopback clients may read the metrics.
    METRICS_TOKEN: str = ""
    # How long the parties have to join a relay room.
    ROOM_JOIN_S: int = 600
    # How long a full relay room is kept, so that a party that missed the end can still fetch it.
    ROOM_KEPT_S: int = 24 * 3600
    # The maximum total size of the messages in one relay room.
    ROOM_BYTES: int = 64 * 1024 * 1024
    # The number of relay rooms that may be created per second.
    ROOM_RATE: int = 50
    # The number of requests per second that one party may send to one relay room.
    ROOM_CALL_RATE: int = 50
    # The URLs of RPC providers for EVM chains, by chain id: one URL, or several in the order of preference
    # (`quorate.evm.provider`).
    ETHEREUM_NODES: Mapping[int, str | Sequence[str]] = {}
    # The number of blocks after which a transfer is final, by chain id. Other chains use their provider's
    # "finalized" block.
    ETHEREUM_CONFIRMATIONS: Mapping[int, int] = {}
    # The URLs of Bitcoin nodes by network, and the number of blocks that make a transaction final there.
    BITCOIN_NODES: Mapping[str, str | Sequence[str]] = {}
    BITCOIN_CONFIRMATIONS: Mapping[str, int] = {}
    # The ids of the chains that are not scanned for deposits, whose blocks are not traced, and whose logs are
    # not compared with their bloom filters (`quorate.evm.scanning.reading`).
    CHAINS_WITHOUT_DEPOSITS: Collection[int] = ()
    CHAINS_WITHOUT_TRACES: Collection[int] = ()
    CHAINS_WITHOUT_BLOOMS: Collection[int] = ()
    # The most requests a second that the scan for deposits sends, by chain id.
    DEPOSIT_SCAN_RATES: Mapping[int, int] = {}
    # The reading of each chain, "selective" or "full". Other chains keep the one that they began with.
    DEPOSIT_SCAN_MODES: Mapping[int, str] = {}
    # The time from one pass of the selective reading to the next.
    DEPOSIT_SCAN_INTERVAL_S: int = 20
    # The pause between two comparisons of all of a vault's recorded balances with the chain.
    BALANCE_CHECK_S: int = 60 * 60
    # A signed transfer that is not mined after this long counts as stuck in the metrics.
    TRANSFER_STUCK_S: int = 15 * 60
    # A mined transfer that is not final after this long gets a reason, and counts in the metrics.
    TRANSFER_FINAL_S: int = 60 * 60
    # The bearer token for POST /relay/v1/rooms. If it is empty, only the coordinator itself creates rooms.
    RELAY_TOKEN: str = ""
    # How long a wallet's new share set waits for the request that activates it.
    WALLET_PENDING_S: int = 24 * 3600
    # The number of wallet ceremonies that one user may have open at the same time.
    WALLET_CEREMONIES: int = 20
    # The number of wallet ceremonies that one environment may have open. A wallet signer accepts up to 200.
    ENVIRONMENT_CEREMONIES: int = 100
    # The Ed25519 seed (32 bytes) of a test issuer of wallet user tokens. Production never sets it.
    WALLET_TEST_ISSUER_KEY: bytes | None = None
    # The Ed25519 seed (32 bytes) of the key that signs API responses. Every deployment sets it.
    RESPONSE_SIGNING_KEY: bytes = cast(bytes, None)
    # The seed of the next response signing key. While it is set, clients can switch to it one at a time.
    NEXT_RESPONSE_SIGNING_KEY: bytes | None = None
    # The Redis for wake-ups, rate limits and heartbeats. Without it, each process keeps them in its memory.
    REDIS_URL: str = ""
    # Whether the web process also runs the worker and the scheduler, as in the demo.
    EMBEDDED_WORKER: bool = False


DEFAULTS: Mapping[str, Any] = {name: getattr(AppSettings, name) for name in AppSettings.__annotations__}


class _ConfiguredSettings:
    """A view of `settings.QUORATE`. It copies nothing, so Django's `override_settings` applies to it."""

    __slots__ = ()

    def __getattr__(self, name: str) -> Any:
        default = getattr(AppSettings, name)
        return settings.QUORATE.get(name, default)


app_settings = cast(AppSettings, _ConfiguredSettings())
