"""The request state machine: transitions, preconditions, expiry, and the effects of a successful request."""
