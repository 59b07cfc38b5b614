"""Quorate's multi-party computation (MPC) protocols, as pure state machines without I/O, clock or threads.

The package imports nothing else from the project. Curve arithmetic comes from coincurve (libsecp256k1) and
PyNaCl (libsodium). Secret scalars are 32-byte strings on which these two libraries compute, or numpy arrays
of a fixed shape (`mpc.limbs`). Signing and the pairwise setup never make Python integers of them, and
`bin/campaign instruction-counts` checks the effect. It is a known limit that Python cannot wipe secrets from
memory.
"""
