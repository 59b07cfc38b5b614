"""The payment pipeline for EVM chains, which pays each transfer once and reports its true state.

The REST API, JSON-RPC and the web console all call `preparation.prepare_transfers`, which asks the chain, and
then `services.create_transfers`, which allocates nonces and creates the Sign request. From there on, workers
drive each account (`tracking`). docs/development/payments.md explains the design.
"""
