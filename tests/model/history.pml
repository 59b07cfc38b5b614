/* The proved history of one vault under a coordinator that withholds and reorders entries.
 *
 * The coordinator asks for any request, and shows each node any entries. Honest holders approve everything that
 * their node accepts. It cannot forge an entry: authority.pml checks that. Dates and ids are absent, because
 * the rules do not read them.
 *
 * Each share set has a threshold of 2 and two honest holders. The groups in the mask SIGNER also have a hostile
 * service signer, so that one honest holder completes a request there.
 *
 * Bounds: STEPS requests of the KINDS, after the creation of the Main group, and of a Signing and a Recovery
 * group if SIGNING and RECOVERY are 1. RESTORES nodes are restored from a backup.
 */

#define FIRST (1 + SIGNING + RECOVERY)
#define SLOTS (FIRST + STEPS + 1) /* The last slot is for the honest coordinator's request. */
#define EVERY_GROUP 32767
#include "state.pml"

byte count;                 /* The number of entries, and the index of the request that is being built. */
short recovery_groups;
byte holder[2 * SLOTS];     /* The nodes that hold set s are holder[2 * s] and holder[2 * s + 1]. */
short known[2 * SLOTS];     /* The entries that each node has stored. */
short promoted[2 * SLOTS];  /* The promotions of its own group that each node has approved. */
byte restores;

/* The choices for the current request. They are cleared afterwards, so that equal histories are one state. */
byte pick, place, node;
int voters;
short view, offered, offered_sets, saved[2 * SLOTS];
bool is_valid;

hidden int k, m, n, s, g, v, is_accepted, is_decider, over, keep, all_over, all_keeps, all_sides;
hidden int all_tips, side, lost, can_lead, must_lead, goals, histories;
hidden int authority, no_loss, no_lockout, convergence, continuity, recovery;

#define ALL (BIT(count) - 1)
#define IS_RECOVERY(set) HAS(recovery_groups, group[set])
#define MAIN main_group[after[count]]
#define NEXT_SUBSET(subset, mask) (((subset) - (mask)) & (mask))
/* A voter is only warned about a set that it does not know, so such a set passes. */
#define IS_CURRENT(set) (!HAS(retired, group[set]) && !HAS(dropped, set) && (live[group[set]] == NONE \
    || live[group[set]] == set || epoch[live[group[set]]] < epoch[set]))

inline choose(variable, most) {
    variable = 0;
    do :: variable < most -> variable++ :: break od;
    skip
}

inline choose_subset(variable, mask) {
    variable = 0;
    do :: variable != (mask) -> variable = NEXT_SUBSET(variable, mask) :: break od;
    skip
}

/* Fills in the fields that follow from the kind, `after`, the source and the target. */
inline complete_request() {
    k = kind[count]; m = after[count];
    group[count] = (k == DEAL || k == RECOVER -> count : group[target[count]]);
    epoch[count] = (k == DEAL || k == RECOVER -> 1 : epoch[target[count]] + MAKES_SET(count));
    chain[count] = chain[m] | (GOVERNS(count) -> BIT(count) : 0);
    line[count] = (MAKES_SET(count) -> BIT(count) | (epoch[count] > 1 -> line[target[count]] : 0) : 0);
    proof[count] = BIT(count) | chain[count] | (SEVERAL(line[count]) -> proof[target[count]] : 0);
    policy[count] = (k == POLICY -> count : policy[m]);
    main_group[count] = (k == PROMOTE || k == RECOVER -> group[count] : MAIN);
    former_mains[count] = (former_mains[m] | (k == RECOVER -> BIT(MAIN) : 0)) & ~BIT(main_group[count])
}

inline clear_request() {
    kind[count] = 0; after[count] = 0; source[count] = 0; target[count] = 0; group[count] = 0;
    epoch[count] = 0; overrules[count] = 0; keeps[count] = 0; chain[count] = 0; policy[count] = 0;
    main_group[count] = 0; former_mains[count] = 0; holder[2 * count] = 0; holder[2 * count + 1] = 0;
    line[count] = 0; proof[count] = 0; recovery_groups = recovery_groups & ALL
}

/* The rules of a voter that has stored `entries`. The result is in `is_accepted`. */
inline check_request(entries) {
    compute_state(entries);
    if
    :: !IS_SETTLEMENT(count) -> is_accepted = !IN_CONFLICT && tips == BIT(after[count])
    :: else ->
        is_accepted = HAS(sides, after[count]) &&
            !(is_decider && ((overrules[count] & ~disputed) || (keeps[count] & ~keepable)));
        for (x : 0 .. (SEVERAL(keeps[count]) -> count - 1 : -1)) {
            for (y : 0 .. x - 1) {
                is_accepted = is_accepted && !(HAS(keeps[count], x) && HAS(keeps[count], y) && group[x] == group[y])
            }
        }
        if
        :: is_accepted ->
            compute_state((entries | BIT(count)));
            is_accepted = !IN_CONFLICT; counted = counted & ALL;
            compute_side(after[count], (chain[count]))
        :: else
        fi
    fi;
    is_accepted = is_accepted && IS_CURRENT(source[count]) && IS_CURRENT(target[count]);
#ifndef WITHOUT_ERASED_ENTRY
    is_accepted = is_accepted && (kind[count] != ERASE || HAS(dealt, target[count]));
#endif
#ifdef REFRESH_FIRST
    /* Holders reject an Erase that has the warning REFRESH FIRST. */
    for (x : 0 .. (kind[count] == ERASE -> count - 1 : -1)) {
        is_accepted = is_accepted &&
            !((kind[x] == PROMOTE || IS_SETTLEMENT(x)) && HAS(chain[count] & ~chain[source[count]], x))
    }
#endif
    is_accepted = is_accepted && (kind[count] != PROMOTE || HAS(dealt, target[count]))
}

/* The coordinator chooses a request that passes the checks of its type. */
inline choose_request() {
    choose(pick, ERASE); kind[count] = pick; is_valid = HAS(KINDS, pick);
    if :: is_valid -> choose(pick, count - 1); after[count] = pick; is_valid = GOVERNS(pick) :: else fi;
    if :: is_valid -> choose(pick, count - 1); source[count] = pick; is_valid = MAKES_SET(pick) :: else fi;
    if
    :: is_valid ->
        if
        :: kind[count] == REFRESH || kind[count] == RESHARE
        :: (kind[count] == POLICY || kind[count] == DEAL) && group[pick] == MAIN
        :: kind[count] == ERASE && group[pick] == MAIN ->
            choose(pick, count - 1); is_valid = group[pick] != MAIN
        :: kind[count] == PROMOTE && (group[pick] == MAIN || IS_RECOVERY(pick)) ->
            choose(pick, count - 1); is_valid = group[pick] != MAIN && !IS_RECOVERY(pick)
        :: (kind[count] == RECOVER || kind[count] == REPLACE) && IS_RECOVERY(pick) ->
            choose(pick, count - 1); is_valid = group[pick] == MAIN
        :: else -> is_valid = false
        fi;
        target[count] = pick; is_valid = is_valid && MAKES_SET(pick)
    :: else
    fi;
    if
    :: is_valid ->
        d_step { complete_request() };
        if
        :: kind[count] == PROMOTE -> former_mains[count] = former_mains[count] | BIT(MAIN)
        :: kind[count] == DEAL -> recovery_groups = recovery_groups | BIT(count)
        :: kind[count] == PROMOTE || kind[count] == DEAL /* The old Main group, or the new group, signs. */
        :: else
        fi
    :: else
    fi
}

inline choose_quorum(set) {
    if
    :: HAS(SIGNER, group[set]) -> voters = voters | BIT(holder[2 * set])
    /* The two holders are alike before the first request. */
    :: HAS(SIGNER, group[set]) && count > FIRST -> voters = voters | BIT(holder[2 * set + 1])
    :: !HAS(SIGNER, group[set]) -> voters = voters | BIT(holder[2 * set]) | BIT(holder[2 * set + 1])
    fi
}

/* A new set keeps or replaces each holder. Every holder that stays takes part. */
inline choose_participants() {
    choose_quorum(source[count]);
    if :: kind[count] == PROMOTE -> choose_quorum(target[count]) :: else fi;
    for (place : 0 .. 1) {
        if
        :: MAKES_SET(count) && epoch[count] > 1 ->
            holder[2 * count + place] = holder[2 * target[count] + place];
            voters = voters | BIT(holder[2 * count + place])
        :: MAKES_SET(count) && kind[count] != REFRESH -> holder[2 * count + place] = 2 * count + place
        :: else
        fi
    }
    skip;
    d_step {
        if
        :: (kind[count] == RESHARE || kind[count] == REPLACE) && holder[2 * count] != 2 * count &&
           holder[2 * count + 1] != 2 * count + 1 -> is_valid = false
        :: else
        fi;
#ifndef WITHOUT_R26
        /* A node that has prepared a set receives no other set of that group and epoch. */
        for (s : 0 .. count - 1) {
            is_valid = is_valid && !(MAKES_SET(count) && MAKES_SET(s) && epoch[s] == epoch[count] &&
                (holder[2 * s] == holder[2 * count] || holder[2 * s + 1] == holder[2 * count + 1]))
        }
#endif
        skip
    }
}

#define HOLDS(node, set) (holder[2 * (set) + (node) % 2] == (node))

/* The other participants only receive shares. */
#define IS_DECIDER(node) (HOLDS(node, source[count]) || kind[count] == PROMOTE)

/* A node that knows less can still be shown more later. So the coordinator shows further entries only if the
 * node refuses without them. */
inline collect_vote() {
    view = known[node] | chain[after[count]] | (HOLDS(node, source[count]) -> BIT(source[count]) : 0) |
        (HOLDS(node, target[count]) -> BIT(target[count]) : 0);
    /* Every participant needs the line of the new set. */
    view = view | (proof[count] & ALL);
    offered = 0;
    do
    :: d_step { is_decider = IS_DECIDER(node); check_request(view); is_valid = is_accepted };
        if :: is_valid || offered -> break :: else fi;
        choose_subset(offered, ALL & ~view); view = view | offered;
        if :: !offered -> break :: else fi
    od;
    known[node] = view;
    promoted[node] = promoted[node] | (kind[count] == PROMOTE && HOLDS(node, target[count]) -> BIT(count) : 0)
}

/* A settlement overrules every tip and any Erase entries, and keeps any sets, of a conflict among some entries. */
inline choose_settlement() {
    choose_subset(view, ALL & ~(chain[after[count]] | (BIT(FIRST) - 1)));
    d_step {
        view = view | chain[after[count]] | (BIT(FIRST) - 1);
        compute_state(view);
        is_valid = IN_CONFLICT && counted == view && HAS(sides, after[count]);
        overrules[count] = disputed & tips; offered = disputed & ~tips; offered_sets = keepable
    };
    if
    :: is_valid ->
        choose_subset(view, offered); overrules[count] = overrules[count] | view;
        choose_subset(view, offered_sets); keeps[count] = view;
        is_valid = IS_SETTLEMENT(count)
    :: else
    fi
}

/* A completed request is known only to the coordinator. Even its participants may not get the last round. */
inline run_request() {
    d_step { for (n : 0 .. 2 * SLOTS - 1) { saved[n] = known[n] }; skip };
    choose_request();
    if :: is_valid && GOVERNS(count) -> choose_settlement() :: true fi;
    if :: is_valid -> choose_participants() :: else fi;
    node = 0;
    do
    :: is_valid && voters ->
        d_step { do :: !HAS(voters, node) -> node++ :: else -> break od; voters = voters & ~BIT(node) };
        collect_vote()
    :: else -> break
    od;
    skip;
    d_step {
        for (n : 0 .. 2 * SLOTS - 1) {
            if
            :: !is_valid -> known[n] = saved[n]; promoted[n] = promoted[n] & ALL
            :: is_valid && n / 2 == count && MAKES_SET(count) && HOLDS(n, count) ->
                known[n] = (proof[count] & ALL) | (BIT(FIRST) - 1)
            :: else
            fi;
            saved[n] = 0
        }
        if :: is_valid -> count++ :: else -> clear_request() fi;
        pick = 0; place = 0; node = 0; voters = 0; view = 0; offered = 0; offered_sets = 0
    }
}

/* The backup is from the moment after the node received its last share. */
inline restore_node() {
    choose(node, 2 * count - 1);
    d_step {
        m = BIT(FIRST) - 1;
        for (s : 0 .. count - 1) { m = m | (MAKES_SET(s) && HOLDS(node, s) -> proof[s] : 0) }
        is_valid = (known[node] & ~m) || promoted[node];
        known[node] = known[node] & m; promoted[node] = 0; restores = restores + is_valid; node = 0
    }
}

#include "history_properties.pml"

inline create_group(is_recovery) {
    kind[count] = DEAL; complete_request();
    recovery_groups = recovery_groups | (is_recovery << count); count++
}

init {
    d_step {
        epoch[0] = 1; chain[0] = 1; line[0] = 1; proof[0] = 1; count = 1;
        if :: SIGNING -> create_group(0) :: else fi;
        if :: RECOVERY -> create_group(1) :: else fi;
        for (n : 0 .. 2 * FIRST - 1) { holder[n] = n; known[n] = ALL }
        skip
    };
    /* The properties are checked in a step of their own, so that each history is checked only once. */
    do
    :: is_valid -> atomic { check_properties(); is_valid = false }
    :: atomic { !is_valid && count < FIRST + STEPS -> run_request() }
    :: atomic { !is_valid && restores < RESTORES -> restore_node() }
    od
}
