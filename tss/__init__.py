"""The coordinator's workflow for threshold signature (TSS) requests, from creation to result.

`services` creates a request from a draft of `builders`. `voting` counts the holders' decisions, `ceremonies`
runs the approved request, and `requests` holds its state machine. `api` serves API clients, `nodes` serves
signer nodes, and `sync` keeps those nodes up to date. `reports` explains requests, and `restore` rebuilds the
requests that a restored database has lost.
"""
