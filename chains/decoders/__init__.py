"""Transaction decoders, which determine what a signature would do from the bytes that are signed (R34).

Every node and the coordinator decode independently. The entry point is `chains.decoders.registry`, and
`chains.decoders.effects` defines the results.

Everything that can leave an account is reported as a payment to a named party, an allowance, or a network
fee. Bytes that a chain accepts in a non-canonical form are decoded as the chain decodes them, or are reported
as unknown.

With `legacy=True`, a decoder returns the effects that release 0.2.0 found, including its mistakes. They count
the approvals that a node of that release demands (`wire.policy.required_approvals`), and keep rules of that
time from approving more (`RuleInput.as_of`). They are never displayed, and never allow anything.

A decoder that learns a new form sets `since` in its effects, so that existing rules do not approve it.
Where release 0.6.0 counts a known form differently, a payload has the older count as `former_effects`.
"""
