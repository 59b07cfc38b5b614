"""The failover campaign (`bin/campaign failover`), on the topology of docs/operators/high-availability.md."""
