"""Who the holders are: node identities, passkeys, the rosters of groups, and pairing."""
