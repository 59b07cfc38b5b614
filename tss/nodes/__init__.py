"""The node API, through which signer nodes enrol, submit decisions and messages, and receive updates.

`http_views` and `stream` are the HTTP layer, `handlers` authenticates and dispatches, and `sync_response`
collects a node's updates. Each other module handles one subject, such as backup reports or holder cards.
"""
