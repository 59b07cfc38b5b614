"""Encrypted backups of a node. One file restores the node, and t holders' files recover the key (R30).

The offline recovery program, verifier/quorate_recover.py, reads the same files and shares no code with this
package.
"""
