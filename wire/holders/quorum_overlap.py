"""The overlap of a group's signing quorums, on which "one payment for one external id" depends (R35)."""


def overlap_warning(threshold: int, holders: int, service_signers: int) -> str:
    """Return a warning if two quorums need not share an honest node when the coordinator is compromised.

    Two quorums share at least 2t - n nodes, and service signers count as compromised together with the
    coordinator (R1). Return "" if the threshold is high enough.
    """
    if 2 * threshold - holders > service_signers:
        return ""
    shared = "only service signers" if 2 * threshold > holders else "no node"
    needed = (holders + service_signers) // 2 + 1
    return (
        f"Two quorums of {threshold} out of {holders} may have {shared} in common, so a compromised"
        f" coordinator could get two different payments signed for one external_id. A threshold of {needed}"
        " prevents this."
    )
