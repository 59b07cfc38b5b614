"""The second state machine, which attacks a vault's history: who is Main, which sets live, which policy.

It is separate because the first machine's coordinator has no database.

* The vault has a proved history from the start, never gets one, or switches to one. The attacker has the
  identity keys of all former holders and of one current holder, but no share. It invents certificates and
  approvals, misdates requests, reuses ids, and withholds and reorders results. Nodes sleep or are restored,
  and holders create and settle conflicts. The search creates no rival of the switch.
* A switch may name an invented Main set, of which the attacker knows t - 1 secrets. The attacker approves
  large payments in the names of former and invented holders.
* `oracle.py` checks that no node accepts a forgery or erases a share too early, that some share set stays
  usable, and that nodes with the same entries agree.
* In most scenarios, the real coordinator then takes over, with a database that knows only the vault's first
  key. After the nodes' uploads it must change the policy and sign.
"""
