"""The tables and periodic tasks of e-mails, key plans, drafts and the search index.

Released tables, task names and settings contain this app's name. The pages are in `quorate.console`.
"""
