"""Recovery after a database restore: successful requests that the dump lacks are rebuilt from the nodes'
copies.
"""
