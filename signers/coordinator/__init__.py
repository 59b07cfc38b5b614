"""The node's client for the coordinator: HTTP transport, event stream and response parsing."""
