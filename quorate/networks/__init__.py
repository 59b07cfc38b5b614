"""The interfaces through which all kinds of network are read, and the statement and API routes on them."""
