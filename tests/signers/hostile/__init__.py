"""A generated hostile coordinator against real nodes, judged by an independent model."""
