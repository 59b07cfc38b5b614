"""What a signature would do: read from the bytes that are signed, by each node and the site for itself (R34).

`reader.effects` is the way in; `words` says to people what it found.

Everything that can leave an account is a payment to a named party, an allowance, or a fee that the network
takes. Bytes that a chain accepts in a non-canonical form are decoded as the chain does, or called unknown.

With `legacy=True` a decoder returns the amounts that release 0.2.0 found, mistakes included. They serve only
to count the approvals that a node of that release demands (wire.electorate), never for rules or display.
"""
