"""Transaction decoders, which determine what a signature would do from the bytes that are signed (R34).

Every node and the coordinator decode independently. The entry point is `chains.decoders.registry`, and
`chains.decoders.effects` defines the results.

Everything that can leave an account is reported as a payment to a named party, an allowance, or a network
fee. Bytes that a chain accepts in a non-canonical form are decoded as the chain decodes them, or are reported
as unknown.
"""
