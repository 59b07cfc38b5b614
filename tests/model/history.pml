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
 * group if SIGNING and RECOVERY are 1. RESTORES nodes are restored from a backup. LOSSES says which shares are lost
 * without being erased. WAIT_FOR_BACKUPS is the policy's `erase_after_backup`, and OLD_ERASURE selects the
 * erasing rules of 0.5.0.
 */

#define UNINFORMED 1 /* A joining holder gives up its node unless it has learned that the dealing completed. */
#define UNSAVED 2    /* Every share that is in no backup is lost. */

#define FIRST (1 + SIGNING + RECOVERY)
#define SLOTS (FIRST + STEPS + 1) /* The last slot is for the honest coordinator's request. */
#define EVERY_GROUP 32767
#include "requests.pml"

byte holder[2 * SLOTS];     /* The nodes that hold set s are holder[2 * s] and holder[2 * s + 1]. */
short known[2 * SLOTS];     /* The entries that each node has stored. */
short promoted[2 * SLOTS];  /* The promotions of its own group that each node has approved. */
short recovered[2 * SLOTS]; /* The Recoveries that each node has approved. */
short unanimous;            /* The Erase requests that all Main holders must approve. */
short backed_up;            /* With UNSAVED, the sets whose holders have stated that they saved their shares. */
int missing, in_backup;     /* The shares that restored nodes have lost, and those that their backups have. */
byte restores;

/* The choices for the current request. They are cleared afterwards, so that equal histories are one state. */
byte place, node;
int voters;
short view, offered, offered_sets, saved[2 * SLOTS];

hidden int n, s, g, v, is_accepted, is_decider, over, keep, all_over, all_keeps, all_sides;
hidden int all_tips, side, lost, can_lead, must_lead, histories;
hidden int main_knows, followed, main_stays, successor, settlements_made, followers[SLOTS], is_retired;
hidden int authority, no_loss, no_lockout, convergence, continuity, recovery;

#define NEXT_SUBSET(subset, mask) (((subset) - (mask)) & (mask))
/* A voter is only warned about a set that it does not know, so such a set passes. */
#define IS_CURRENT(set) (!HAS(retired, group[set]) && !HAS(dropped, set) && (live[group[set]] == NONE \
    || live[group[set]] == set || epoch[live[group[set]]] < epoch[set]))

inline choose_subset(variable, mask) {
    variable = 0;
    do :: variable != (mask) -> variable = NEXT_SUBSET(variable, mask) :: break od;
    skip
}

/* This mirrors `check_main_stays` for a node that has approved `recoveries`. The result is in `main_stays`. */
inline check_main_stays(erase, recoveries) {
    main_stays = 1;
#ifndef OLD_ERASURE
    main_knows = chain[(HAS(unanimous, erase) -> erase : after[source[erase]])];
    for (x : 1 .. count - 1) {
        main_stays = main_stays && !((kind[x] == PROMOTE || IS_SETTLEMENT(x)) && HAS(chain[erase] & ~main_knows, x));
        if
        :: HAS(recoveries, x) && group[source[x]] == group[erase] ->
            followed = chain[after[x]];
            for (y : 1 .. x) { followed = followed | (HAS(overrules[x], y) -> chain[y] : 0) }
            main_stays = main_stays && ((main_knows | chain[source[erase]]) & ~followed)
        :: else
        fi
    }
#endif
    skip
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
    if
    :: kind[count] == ERASE -> check_main_stays(count, recovered[node]); is_accepted = is_accepted && main_stays
    :: else
    fi;
    is_accepted = is_accepted && (kind[count] != PROMOTE || HAS(dealt, target[count]))
}

inline choose_quorum(set) {
    if
    :: HAS(SIGNER, group[set]) -> voters = voters | BIT(holder[2 * set])
    /* The two holders are alike before the first request. */
    :: HAS(SIGNER, group[set]) && count > FIRST -> voters = voters | BIT(holder[2 * set + 1])
    :: !HAS(SIGNER, group[set]) -> voters = voters | BIT(holder[2 * set]) | BIT(holder[2 * set + 1])
    fi
}

#if defined(OLD_ERASURE) || defined(WITHOUT_UNANIMITY)
#define MAY_BE_UNANIMOUS false
#else
#define MAY_BE_UNANIMOUS (kind[count] == ERASE)
#endif

/* A new set keeps or replaces each holder. Every holder that stays takes part. */
inline choose_participants() {
    if
    :: MAY_BE_UNANIMOUS ->
        unanimous = unanimous | BIT(count);
        voters = BIT(holder[2 * source[count]]) | BIT(holder[2 * source[count] + 1])
    /* Without a signer both holders vote anyway, and nodes accept a unanimous Erase more readily. */
    :: !MAY_BE_UNANIMOUS || HAS(SIGNER, group[source[count]]) -> choose_quorum(source[count])
    fi;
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
#define LACKS(node, set) (HOLDS(node, set) && HAS(missing, 2 * (set) + (node) % 2))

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
    is_valid = is_valid && !(IS_DECIDER(node) && (LACKS(node, source[count]) || LACKS(node, target[count])));
    known[node] = view;
    recovered[node] = recovered[node] | (RECOVERS(count) -> BIT(count) : 0);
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
            :: !is_valid -> known[n] = saved[n]; promoted[n] = promoted[n] & ALL; recovered[n] = recovered[n] & ALL
            :: is_valid && n / 2 == count && MAKES_SET(count) && HOLDS(n, count) ->
                known[n] = (proof[count] & ALL) | (BIT(FIRST) - 1)
            :: else
            fi;
            saved[n] = 0
        }
        if
        :: is_valid -> count++
        :: else -> clear_request(); holder[2 * count] = 0; holder[2 * count + 1] = 0; unanimous = unanimous & ALL
        fi;
        pick = 0; place = 0; node = 0; voters = 0; view = 0; offered = 0; offered_sets = 0
    }
}

/* The backup is from the moment after the node received its last share, or with UNSAVED its last saved share. */
inline restore_node() {
    choose(node, 2 * count - 1);
    d_step {
        m = BIT(FIRST) - 1; k = 0; g = 0;
        for (s : 0 .. count - 1) {
            if
            :: MAKES_SET(s) && HOLDS(node, s) ->
                if
                :: LOSSES != UNSAVED || HAS(backed_up, s) -> m = m | proof[s]; g = BIT(2 * s + node % 2)
                :: else -> k = k | BIT(2 * s + node % 2)
                fi
            :: else
            fi
        }
        is_valid = (known[node] & ~m) || promoted[node] || recovered[node] || k;
#ifdef BACKUP_IS_KEPT
        in_backup = in_backup | (is_valid -> g : 0);
#endif
        known[node] = known[node] & m; promoted[node] = 0; recovered[node] = 0; missing = missing | k;
        restores = restores + is_valid; node = 0
    }
}

/* A holder learns that its dealing has completed. With UNSAVED, both holders learn that and save their shares,
 * because a set needs both shares and the wait needs both statements. */
inline confirm_set() {
    choose(pick, count - 1); choose(place, (LOSSES == UNINFORMED));
    d_step {
        if
        :: pick >= FIRST && MAKES_SET(pick) && !((missing >> (2 * pick)) & 3) ->
            for (m : 2 * pick + place .. 2 * pick + place + (LOSSES == UNSAVED)) {
                known[holder[m]] = known[holder[m]] | proof[pick]
            }
            backed_up = backed_up | (LOSSES == UNSAVED -> BIT(pick) : 0); is_valid = true
        :: else
        fi;
        pick = 0; place = 0
    }
}

#include "history_properties.pml"

init {
    d_step {
        create_vault();
        for (n : 0 .. 2 * FIRST - 1) { holder[n] = n; known[n] = ALL }
        backed_up = ALL
    };
    /* The properties are checked in a step of their own, so that each history is checked only once. */
    do
    :: is_valid -> atomic { check_properties(); is_valid = false }
    :: atomic { !is_valid && count < FIRST + STEPS -> run_request() }
    :: atomic { !is_valid && restores < RESTORES -> restore_node() }
    :: atomic { !is_valid && LOSSES -> confirm_set() }
    od
}
