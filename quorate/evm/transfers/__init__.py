"""The payment pipeline for EVM chains, which pays each transfer once and reports its true state.

The REST API, JSON-RPC and the web console all call `preparation.prepare_transfers`, which asks the chain, and
then `services.create_transfers`, which allocates nonces and creates the Sign request. From there on, workers
drive each account (`tracking`). `external_id` and `quorate/rpc/deduplication.py` prevent a second transfer
for the same payment, and `quorate/payments/lifecycle.py` has the invariants of a single transfer.

`wire/signing/transfer_request.py` validates addresses, amounts and assets, and nodes use the same code. The
preparation runs outside any transaction, and changes nothing. The creation locks the account, and checks the
balance less the queue. The order of locks is vault, account, transfer, request. In a burst, requests wait for
their turn before they take a thread (`foundation/runtime/concurrency_limit.py`). In the tracking, each chain
has its own thread, so a slow provider delays neither other chains nor ceremonies.
"""
