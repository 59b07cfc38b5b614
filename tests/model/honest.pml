/* An honest coordinator, whose dealings can stall in their last round and complete at any later time.
 *
 * A request ends if its sets or its `after` become outdated before it starts, and waits while a dealing is open.
 * So it is enough to build each request at its start, from the completed entries. Nodes refuse nothing here.
 *
 * Bounds: STEPS requests of the KINDS, after the creation of the groups as in history.pml. WAITS is the mask of
 * the reasons to wait, of which 0.5.0 had only SAME_GROUP and ERASES_DEALERS. With WAY_OUT, the holders may give
 * up any stalled ceremony. With HOSTILE_PARTICIPANT, a node that has the others' last messages completes it anyway.
 */

#define FIRST (1 + SIGNING + RECOVERY)
#define SLOTS (FIRST + STEPS)
#include "requests.pml"

#define BOTH_GOVERN 1
#define SAME_GROUP 2
#define REPLACES_VOTERS 4
#define ERASES_DEALERS 8
#define EVERY_REASON 15

short completed, stalled, closed;
hidden int contradicted, no_conflict;

/* This mirrors `contradicts` in tss/requests/stalled.py. */
#define CHANGED_GROUPS(e) (MAKES_SET(e) -> BIT(group[e]) | (kind[e] == RECOVER -> BIT(group[target[e]]) : 0) : 0)
#define CAN_OVERTAKE(e, other) (MAKES_SET(e) && kind[e] != REFRESH && GOVERNS(other) && \
    group[e] == group[source[other]])
#define REASONS(e, change) ((GOVERNS(e) && GOVERNS(change) -> BOTH_GOVERN : 0) | \
    (CHANGED_GROUPS(e) & CHANGED_GROUPS(change) -> SAME_GROUP : 0) | \
    (CAN_OVERTAKE(e, change) || CAN_OVERTAKE(change, e) -> REPLACES_VOTERS : 0) | \
    (kind[change] == ERASE && group[source[e]] == group[change] && group[e] != group[change] -> ERASES_DEALERS : 0))

/* The coordinator's view of the completed entries. */
short current_tip, live_sets, ended_groups;

inline publish() {
    compute_state(completed);
    current_tip = tips; ended_groups = retired; live_sets = 0;
    for (m : 0 .. count - 1) { live_sets = live_sets | (live[m] == NONE -> 0 : BIT(live[m])) }
    no_conflict = !IN_CONFLICT;
    if
    :: !no_conflict ->
        printf("COUNTEREXAMPLE\n"); print_entries();
        printf("COMPLETED %d, stalled %d, closed %d\n", completed, stalled, closed)
    :: else
    fi;
    assert(no_conflict)
}

inline start_request() {
    choose_request();
    d_step {
        is_valid = is_valid && HAS(current_tip, after[count]) && HAS(live_sets, source[count]) &&
            HAS(live_sets, target[count]) && !HAS(ended_groups, group[source[count]]) &&
            (kind[count] == ERASE || !HAS(ended_groups, group[target[count]]));
        contradicted = 0;
        for (m : FIRST .. (is_valid -> count - 1 : 0)) {
            contradicted = contradicted | (HAS(stalled, m) && (REASONS(m, count) & (WAITS)) -> BIT(m) : 0)
        }
        REACH(0, contradicted, "REACHED contradiction\n");
        REACH(1, is_valid && stalled && !contradicted && GOVERNS(count), "REACHED change during a stall\n");
        if
        :: is_valid && (!contradicted || WAY_OUT) ->
            stalled = stalled & ~contradicted; closed = closed | contradicted; count++;
            REACH(2, closed, "REACHED way out\n");
            if
            :: MAKES_SET(count - 1) -> stalled = stalled | BIT(count - 1)
            :: else -> completed = completed | BIT(count - 1); publish()
            fi
        :: else -> clear_request()
        fi;
        pick = 0; is_valid = false
    }
}

/* A dealing that does not stall takes this step at once. */
inline end_dealing() {
    choose(pick, count - 1);
    if
    :: d_step {
        HAS(stalled, pick) || HOSTILE_PARTICIPANT && HAS(closed, pick) ->
        REACH(3, completed >> (pick + 1), "REACHED late completion\n");
        completed = completed | BIT(pick); publish()
    }
    :: true /* A participant states `abandoned`. */
    fi;
    stalled = stalled & ~BIT(pick); pick = 0
}

init {
    d_step { create_vault(); completed = ALL; publish() };
    do
    :: atomic { count < SLOTS -> start_request() }
    :: atomic { stalled || closed -> end_dealing() }
    od
}
