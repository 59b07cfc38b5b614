/* The requests that a coordinator can build, for history.pml and honest.pml. */

#include "state.pml"

byte count;                 /* The number of entries, and the index of the request that is being built. */
short recovery_groups;
byte pick;
bool is_valid;
hidden int k, m, goals;

#define ALL (BIT(count) - 1)
#define IS_RECOVERY(set) HAS(recovery_groups, group[set])
#define RECOVERS(e) (kind[e] == RECOVER || kind[e] == REPLACE)
#define MAIN main_group[after[count]]
#define REACH(number, condition, name) if :: (condition) && !HAS(goals, number) -> \
    goals = goals | BIT(number); printf(name) :: else fi

inline print_entries() {
    printf("HISTORY %d\n", recovery_groups);
    for (m : 0 .. count - 1) {
        printf("ENTRY %d %d %d %d %d %d %d %d %d\n", kind[m], after[m], source[m], target[m], group[m],
            epoch[m], overrules[m], keeps[m], former_mains[m])
    }
}

inline choose(variable, most) {
    variable = 0;
    do :: variable < most -> variable++ :: break od;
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
    main_group[count] = 0; former_mains[count] = 0;
    line[count] = 0; proof[count] = 0; recovery_groups = recovery_groups & ALL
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

inline create_group(is_recovery) {
    kind[count] = DEAL; complete_request();
    recovery_groups = recovery_groups | (is_recovery << count); count++
}

inline create_vault() {
    epoch[0] = 1; chain[0] = 1; line[0] = 1; proof[0] = 1; count = 1;
    if :: SIGNING -> create_group(0) :: else fi;
    if :: RECOVERY -> create_group(1) :: else fi;
    skip
}
