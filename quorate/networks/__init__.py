"""What all kinds of network use: their interfaces, API routes, statements, files and RPC providers.

Every request to an RPC provider goes through `FailoverClient` in `providers/failover.py`. A network's
subclass says how to verify a URL's chain, and whether a URL is at the chain's head. `providers/endpoints.py`
keeps the notes about each URL in Redis, under a keyed hash of the URL. Failures count separately for each
purpose, so that neither the scan nor an API client can pause a URL for broadcasts. A height that one URL
claims never displaces another for long: Bitcoin compares with the scan's verified block, and an EVM URL with
a recent block is never behind.
"""
