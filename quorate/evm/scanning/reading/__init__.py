"""Reading what a block has moved from an RPC provider. Nothing here uses the database.

A URL that answers "no such method" three times in a row is not asked for that method for ten minutes. If it
has served the method before, the pause begins only after ten minutes of such answers. A rate limit slows the
scan without changing its methods, until a URL has been over its limit for ten minutes and counts as down.
"""
