/* The properties of history.pml. They are checked after every request, for every subset of the entries. */

inline print_state() {
    printf("STATE %d %d %d %d\n", v, counted, disputed, disputed_sets);
    for (side : 0 .. count - 1) {
        if
        :: HAS(sides, side) ->
            compute_side(side, chain[side]);
            /* Which of two rivals is listed as live is arbitrary, and no rule uses it. */
            m = 0; k = 0;
            for (g : 0 .. count - 1) { k = k | (HAS(rivals, g) -> BIT(group[g]) : 0) }
            for (g : 0 .. count - 1) { m = m | (live[g] == NONE || HAS(k, g) -> 0 : BIT(live[g])) }
            printf("SIDE %d %d %d %d %d %d %d %d\n", side, main_group[side], policy[side], retired, m, rivals,
                (rivals -> 0 : obsolete), erased)
        :: else
        fi
    }
}

/* The coordinator can wait until an earlier promotion has expired, and can date a later one freely. So this is
 * what remains of the guards: a node ignores an Erase if it has approved a promotion of that group that is
 * later or has the same `after`, and has not seen that promotion's entry. */
#ifdef WITHOUT_GUARDS
#define IS_GUARDED(node, erase) false
#else
#define IS_GUARDED(node, erase) (promoted[node] & ~v & (-BIT(erase) | followers[after[erase]]))
#endif

/* The reasons UNCONFIRMED and UNSAVED of `list_reasons_to_keep`. Without LOSSES nobody makes the statements, and
 * the reasons are left out, which only lets nodes erase more. */
#ifdef WITHOUT_OTHER_SUCCESSORS
#define NEEDS_STATEMENTS (group[s] == main_group[side] || RECOVERS(successor))
#define HAS_ENDED HAS(retired, group[s])
#else
#define NEEDS_STATEMENTS (!IS_RECOVERY(successor))
#define HAS_ENDED (HAS(retired, group[s]) && (live[group[s]] == s || live[group[s]] == NONE))
#endif
#define IS_ASSURED(node) (HOLDS(node, s) || HAS(known[node], successor))
#if defined(OLD_ERASURE) || defined(WITHOUT_UNCONFIRMED)
#define IS_UNCONFIRMED false
#else
#define IS_UNCONFIRMED (LOSSES && NEEDS_STATEMENTS && \
    !(IS_ASSURED(holder[2 * successor]) && IS_ASSURED(holder[2 * successor + 1])))
#endif
#define IS_UNSAVED (WAIT_FOR_BACKUPS && !HAS(backed_up, successor))

/* A settlement need not overrule an Erase of the losing side, whose group may have erased the other side. */
#if defined(OLD_ERASURE) || defined(WITHOUT_LATEST_SETTLEMENT)
#define IS_OUTDATED(erase) false
#else
#define IS_OUTDATED(erase) (settlements_made & chain[side] & ~chain[erase])
#endif

/* Adds to `lost` the shares that their holders erase if they are shown the entries `v`. Nodes erase
 * independently, and fewer shares are never better, so only the worst case for all nodes is checked. */
inline erase_shares() {
    for (m : 0 .. 2 * count - 1) {
        s = m / 2; n = holder[m];
        if
        :: MAKES_SET(s) && !(known[n] & ~v) ->
            is_retired = HAS(obsolete & v, s);
            for (k : 0 .. (erased -> count - 1 : 0)) {
                if
                :: HAS(erased, k) && group[k] == group[s] && !IS_GUARDED(n, k) && !IS_OUTDATED(k) ->
                    check_main_stays(k, recovered[n]);
                    g = target[k];
                    do :: epoch[g] > epoch[s] -> g = target[g] :: else -> break od;
#ifdef WITHOUT_ERASED_ENTRY
                    is_retired = is_retired || main_stays && (g == s || !HAS(v, s))
#else
                    is_retired = is_retired || main_stays && g == s && HAS(v, s)
#endif
                :: else
                fi
            }
            successor = live[(HAS_ENDED -> main_group[side] : group[s])];
            lost = lost | (is_retired && (successor == NONE || !IS_UNCONFIRMED && !IS_UNSAVED) -> BIT(m) : 0)
        :: else
        fi
    }
}

/* Authority: holders that were removed do not decide alone. If they have decided without knowing of their
 * removal, a node that knows of it reports a conflict, until a settlement or their successors follow. */
inline check_deciders() {
    for (m : 1 .. count - 1) {
        for (k : 1 .. (HAS(chain[side], m) -> count - 1 : 0)) {
            if
            :: HAS(dealt | erased, k) && !HAS(chain[k], m) && group[k] == group[source[m]] &&
               (kind[k] == ERASE || kind[k] != REFRESH && epoch[k] > epoch[source[m]]) ->
                is_found = 0;
                for (s : m + 1 .. count - 1) {
                    is_found = is_found || HAS(chain[side], s) && (IS_SETTLEMENT(s) ||
                        kind[k] != ERASE && group[source[s]] == group[k] && epoch[source[s]] >= epoch[k])
                }
                authority = authority && is_found
            :: else
            fi
        }
    }
}

/* Continuity: whichever other entries are lost, a set whose holders have their own entries is live, unless a
 * successor, a Recovery or a settlement has replaced it. A settled group stays on the line of its kept set. */
inline check_lines() {
    for (s : 0 .. count - 1) {
        if
        :: MAKES_SET(s) && !(proof[s] & ~v) ->
            i = group[s]; g = live[i]; winner = NONE;
            if :: winners -> find_kept(chain[side], winner) :: else fi;
            continuity = continuity && (HAS(chain[side], g) && epoch[g] > 1 ||
                (winner == NONE -> HAS(line[g], s) :
                    HAS(line[g], winner) && (HAS(line[g], s) || !ARE_RELATED(s, winner))))
        :: else
        fi
    }
    skip
}

inline check_subset() {
    compute_state(v);
    /* Convergence: these entries give one state, or a conflict with something to settle. */
    convergence = convergence && sides && (IN_CONFLICT || !(sides & (sides - 1)) && !rivals);
    REACH(0, tips & (tips - 1), "REACHED two tips\n");
    REACH(1, disputed_sets, "REACHED rival sets\n");
    REACH(2, sides != tips, "REACHED overtaken tip\n");
    for (side : 0 .. count - 1) {
        if
        :: HAS(tips, side) && !IN_CONFLICT -> erase_shares(); check_deciders(); check_lines()
#ifdef WITHOUT_CONFLICT_STOP
        :: HAS(tips, side) && IN_CONFLICT -> compute_side(side, chain[side]); erase_shares()
#endif
        :: else
        fi
    }
}

/* An honest coordinator has shown all entries to all nodes. This tries the request of set `s` after `side`. */
inline try_to_lead() {
    kind[count] = (IS_RECOVERY(s) -> RECOVER : POLICY); after[count] = side; source[count] = s;
    overrules[count] = over; keeps[count] = keep;
    counted = ALL; compute_side(side, (chain[side] | BIT(count)));
    target[count] = live[main_group[side]]; complete_request();
    is_decider = 1; check_request(ALL);
    can_lead = can_lead | (is_accepted -> BIT(s) : 0);
    clear_request()
}

/* Finds the live Main and Recovery sets of all sides (`must_lead`), and the sets that can alone complete a
 * request after which the vault has a Main group with shares and no conflict (`can_lead`). */
inline find_leaders() {
    compute_state(ALL);
    all_sides = sides; all_tips = disputed & tips; all_over = disputed & ~tips; all_keeps = keepable;
    can_lead = 0; must_lead = 0;
    for (side : 0 .. count - 1) {
        for (s : 0 .. (HAS(all_sides, side) -> count - 1 : -1)) {
            if
            :: MAKES_SET(s) && (group[s] == main_group[side] || IS_RECOVERY(s)) ->
                counted = ALL; compute_side(side, chain[side]);
                must_lead = must_lead | (live[group[s]] == s && !HAS(retired, group[s]) -> BIT(s) : 0);
                v = 0; keep = 0;
                do
                :: over = all_tips | v; try_to_lead();
                    keep = NEXT_SUBSET(keep, all_keeps); v = (keep -> v : NEXT_SUBSET(v, all_over));
                    if :: HAS(can_lead, s) || !keep && !v -> break :: else fi
                od
            :: else
            fi
        }
    }
}

inline check_properties() {
    d_step {
        lost = 0; authority = 1; convergence = 1; continuity = 1;
#ifdef RECOVERY_LOST
        /* The Recovery group loses its shares in the end. An Erase would do the same, but costs a request. */
        lost = 3 << (2 * (FIRST - 1));
#endif
        settlements_made = 0;
        for (m : 0 .. count - 1) {
            settlements_made = settlements_made | (IS_SETTLEMENT(m) -> BIT(m) : 0);
            followers[m] = 0; followers[after[m]] = followers[after[m]] | BIT(m)
        }
        for (v : 0 .. BIT(count - FIRST) - 1) {
            v = (v << FIRST) | (BIT(FIRST) - 1); check_subset(); v = v >> FIRST
        }
        skip
    };
    d_step { find_leaders(); skip };
    d_step {
        REACH(3, lost, "REACHED erasure\n");
        for (m : 2 * FIRST .. 2 * count - 1) {
            lost = lost | (LOSSES == UNSAVED && !HAS(backed_up, m / 2) ||
                LOSSES == UNINFORMED && holder[m] == m && !HAS(known[m], m / 2) -> BIT(m) : 0)
        }
        lost = lost & ~in_backup;
        no_loss = 0; no_lockout = 0; recovery = !(must_lead & ~can_lead);
        for (s : 0 .. count - 1) {
            m = (lost >> (2 * s)) & 3;
            /* No loss: the honest holders of some set have t shares. */
            no_loss = no_loss || MAKES_SET(s) && !m;
            /* No lockout: a set that can lead has t shares, of which one may be the service signer's. */
            no_lockout = no_lockout || HAS(can_lead, s) && (!m || m != 3 && HAS(SIGNER, group[s]))
        }
#ifdef IGNORE_LOCKOUT
        no_lockout = 1;
#endif
        REACH(4, RECOVERS(count - 1), "REACHED Recovery\n");
        REACH(5, IS_SETTLEMENT(count - 1), "REACHED settlement\n");
        histories++;
        if
        :: histories % REPLAY_EVERY == 0 ->
            print_entries();
            for (v : 0 .. BIT(count - FIRST) - 1) {
                v = (v << FIRST) | (BIT(FIRST) - 1); compute_state(v); print_state(); v = v >> FIRST
            }
        :: else
        fi;
        if
        :: !(authority && convergence && continuity && recovery && no_loss && no_lockout) ->
            printf("COUNTEREXAMPLE\n"); print_entries();
            for (m : 0 .. 2 * count - 1) {
                if
                :: MAKES_SET(m / 2) ->
                    printf("SHARE set %d, node %d, which knows %d, lost: %d\n", m / 2, holder[m],
                        known[holder[m]], HAS(lost, m))
                :: else
                fi
            }
            printf("UNANIMOUS %d, saved sets %d, restores %d\n", unanimous, backed_up, restores);
            printf("LEADERS must %d, can %d\n", must_lead, can_lead)
        :: else
        fi;
        assert(authority); assert(convergence); assert(continuity);
        assert(recovery); assert(no_loss); assert(no_lockout)
    }
}
