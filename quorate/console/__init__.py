"""The web console: the pages and forms for requests, vaults, payments and the organisation.

A GET request never changes anything. The forms make their changes through the services.
"""
