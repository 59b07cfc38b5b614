"""The requests that wait for a decision: their admission, description and approval."""
