"""The node's own REST API, modelled on Sodot's Vertex. It manages keys of the domain `local` for its users.

The API is off unless the operator enables and starts it (docs/reference/vertex-api.md). It cannot access the
keys of other domains, such as the keys of vaults (R2).
"""
