"""A generated hostile coordinator that attacks real nodes, checked against an independent model."""
