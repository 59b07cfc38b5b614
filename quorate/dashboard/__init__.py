"""The web UI: pages for requests, ceremonies, vaults and nodes, forms, and e-mails to approvers.

A GET request never changes anything. All changes are made by the views in the `forms` subpackage.
"""
