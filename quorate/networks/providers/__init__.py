"""JSON-RPC requests to providers, with failover and pacing."""
