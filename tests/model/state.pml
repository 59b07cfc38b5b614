/* Entries, and a vault's state as a function of a set of entries. This mirrors wire/history/state.py, and
 * replay.py compares the two.
 *
 * An entry is named by its index. A share set has the index of the entry that created it, and a group has the
 * index of its first set. A set of entries, share sets or groups is a bit mask.
 */

#define NONE 15
#define BIT(i) (1 << (i))
#define HAS(mask, i) (((mask) >> (i)) & 1)

#define KEYGEN 0
#define DEAL 1     /* KeyGenFromKeyGroup */
#define REFRESH 2
#define RESHARE 3
#define POLICY 4   /* PolicyChange */
#define PROMOTE 5  /* RoleChange */
#define RECOVER 6  /* Recovery into a new group */
#define REPLACE 7  /* Recovery that replaces nodes of the Main group */
#define ERASE 8

#define GOVERNS(e) HAS(BIT(KEYGEN) | BIT(POLICY) | BIT(PROMOTE) | BIT(RECOVER) | BIT(REPLACE), kind[e])
#define MAKES_SET(e) (!HAS(BIT(POLICY) | BIT(PROMOTE) | BIT(ERASE), kind[e]))

byte kind[SLOTS], after[SLOTS];
byte source[SLOTS];               /* The set that decides or deals. */
byte target[SLOTS];               /* The set that is replaced, promoted, erased or retired. */
byte group[SLOTS], epoch[SLOTS];  /* The set that is created, or else the target. */
short overrules[SLOTS];           /* The entries in `settles`. */
short keeps[SLOTS];               /* The share sets in `keeps`. */

/* The fold along `after` depends on no other entries, so it is stored with each entry. */
short chain[SLOTS], former_mains[SLOTS];
short line[SLOTS];                /* A set and the earlier sets of its group that lead to it. */
short proof[SLOTS];               /* The entries that this line needs in order to count. */
byte main_group[SLOTS], policy[SLOTS];

/* Hidden variables are not part of the search state, and are not restored when the search backtracks. They
 * must not be read after a nondeterministic choice. */
hidden int counted, tips, sides, disputed, disputed_sets;                /* The results of compute_state. */
hidden int dealt, rivals, erased, retired, obsolete, live[SLOTS];  /* Those of compute_side. */
hidden int x, y, keepable, winner, winners, decided;
hidden int i, j, each, level, is_found, peers, dropped, overruled, named, settled, overtaken, governing;

#define IS_SETTLEMENT(e) (overrules[e] || keeps[e])
#define IN_CONFLICT (disputed || disputed_sets)

/* Sets `result` to the set of group `i` that the newest of these settlements keeps. */
inline find_kept(among, result) {
    result = NONE;
    for (x : 1 .. SLOTS - 1) {
        for (y : 0 .. (HAS(among, x) && keeps[x] -> x : -1)) {
            result = (HAS(keeps[x], y) && group[y] == i -> y : result)
        }
    }
    skip
}

#define SEVERAL(mask) ((mask) & ((mask) - 1))
#ifdef WITHOUT_COMPLETE_LINES
#define HAS_LINE(set) HAS(counted, set)
#else
#define HAS_LINE(set) (!(line[set] & ~counted))
#endif
#ifdef WITHOUT_ERASED_ENTRY
#define CAN_BE_ERASED(set) (!HAS(dropped, set))
#else
#define CAN_BE_ERASED(set) (HAS(dealt, set) || live[group[set]] == set)
#endif
#define ARE_RELATED(first, second) (HAS(line[first], second) || HAS(line[second], first))

/* Sets `decided` to the set of group `i` that these governance entries have kept or created last. */
inline find_decided(among) {
    decided = NONE;
    for (x : i .. SLOTS - 1) {
        if
        :: HAS(among, x) ->
            decided = (winner != NONE && HAS(keeps[x], winner) -> winner : decided);
            decided = (HAS(counted, x) && MAKES_SET(x) && group[x] == i -> x : decided)
        :: else
        fi
    }
    skip
}

inline find_sets_of_group(settlements) {
    winner = NONE;
    if :: winners -> find_kept(settlements, winner) :: else fi;
    find_decided(settlements);
    live[i] = (decided != NONE && !HAS_LINE(decided) -> decided : NONE);
    peers = 0;
    for (j : i .. SLOTS - 1) {
        if
        :: HAS(counted, j) && MAKES_SET(j) && group[j] == i && HAS_LINE(j) ->
            if
            :: winner != NONE && !ARE_RELATED(j, winner) && (HAS_LINE(winner) || epoch[j] >= epoch[winner]) ->
                dropped = dropped | BIT(j)
            :: else ->
                dealt = dealt | BIT(j);
                live[i] = (live[i] == NONE || epoch[j] >= epoch[live[i]] -> j : live[i]);
                if
                :: j > i && (winner == NONE || epoch[j] > epoch[winner]) ->
                    for (x : i .. j - 1) {
                        rivals = rivals | (HAS(peers, x) && target[x] == target[j] -> BIT(x) | BIT(j) : 0)
                    }
                    peers = peers | BIT(j)
                :: else
                fi
            fi
        :: else
        fi
    }
    skip
}

inline find_dealt_sets(settlements) {
    dealt = 0; rivals = 0; dropped = 0; winners = 0;
    for (i : 0 .. SLOTS - 1) { winners = winners | (HAS(settlements, i) -> keeps[i] : 0) }
    for (i : 0 .. SLOTS - 1) {
        if :: group[i] == i -> find_sets_of_group(settlements) :: else -> live[i] = NONE fi
    }
    skip
}

/* `settlements` is the chain of `tip`, and may also have a settlement that is being voted on. */
inline compute_side(tip, settlements) {
    find_dealt_sets(settlements);
    overruled = 0; erased = 0; obsolete = 0; retired = former_mains[tip];
    /* An entry names only earlier entries, so one pass from the newest to the oldest is enough. */
    i = SLOTS - 1;
    do
    :: i > 0 ->
        if
        :: HAS(settlements, i) -> overruled = overruled | overrules[i]
        :: else
        fi;
        if
        :: HAS(counted, i) && kind[i] == ERASE && !HAS(overruled, i) && CAN_BE_ERASED(target[i]) ->
            erased = erased | BIT(i); retired = retired | BIT(group[i])
        :: HAS(chain[tip], i) && (kind[i] == RECOVER || kind[i] == REPLACE) && HAS(counted, target[i]) ||
           HAS(dealt, i) && epoch[i] > 1 && (live[group[i]] == i || HAS(obsolete, i)) ->
            obsolete = obsolete | BIT(target[i])
        :: else
        fi;
        i--
    :: else -> break
    od
}

#define REPLACES_DECIDERS(other, e) (group[source[e]] == group[other] && \
    (kind[other] == ERASE || epoch[other] > epoch[source[e]]))
#ifdef WITHOUT_ERASED_PROMOTION
#define OVERTAKES(other, e) REPLACES_DECIDERS(other, e)
#else
#define OVERTAKES(other, e) (REPLACES_DECIDERS(other, e) || kind[other] == ERASE && group[e] == group[other])
#endif

/* Adds to the conflict each unsettled entry of the chain whose deciders were replaced or erased by an entry that
 * did not know of it, or whose new Main group was erased. Its parent and what it overruled become sides. */
inline find_overtaken(tip) {
    settled = 0; level = 0;
    for (j : 1 .. tip) {
        settled = settled | (HAS(chain[tip], j) && IS_SETTLEMENT(j) -> BIT(after[j]) | overrules[j] : 0);
        level = (HAS(chain[tip], j) && kind[j] != POLICY -> j : level)
    }
    for (i : 1 .. SLOTS - 1) {
        if
        :: HAS(erased, i) || HAS(dealt, i) && kind[i] != REFRESH && epoch[i] > 1 ->
            overtaken = (HAS(erased, i) && group[i] == main_group[tip] -> BIT(level) : 0);
            for (j : 1 .. tip) {
                overtaken = overtaken |
                    (HAS(chain[tip] & ~chain[after[i]] & ~settled, j) && OVERTAKES(i, j) -> BIT(j) : 0)
            }
            for (j : 1 .. (overtaken -> tip : 0)) {
                sides = sides | (HAS(overtaken, j) -> BIT(after[j]) | (overrules[j] & governing) : 0)
            }
            disputed = disputed | (overtaken -> overtaken | (tips & BIT(tip)) | (erased & BIT(i)) : 0)
        :: else
        fi
    }
}

/* Without a conflict, this leaves the results of compute_side for the only side. */
inline compute_state(entries) {
    counted = 0; tips = 0; named = 0; disputed_sets = 0;
    for (each : 0 .. SLOTS - 1) {
        if
        :: HAS(entries, each) && !(chain[each] & ~(entries)) ->
            counted = counted | BIT(each);
            if
            :: GOVERNS(each) ->
                tips = tips | BIT(each); named = named | (chain[each] & ~BIT(each)) | overrules[each]
            :: else
            fi
        :: else
        fi
    }
    governing = tips; tips = tips & ~named; sides = tips; disputed = ((tips & (tips - 1)) -> tips : 0);
    /* A side that is found on the way is older than the one that led to it. */
    each = SLOTS - 1;
    do
    :: each >= 0 ->
        if
        :: HAS(sides, each) ->
            compute_side(each, chain[each]); disputed_sets = disputed_sets | rivals;
#ifndef WITHOUT_C3
            find_overtaken(each)
#endif
        :: else
        fi;
        each--
    :: else -> break
    od;
    /* A settlement can keep a rival, or a later set of its group. */
    keepable = disputed_sets;
    for (i : 1 .. (disputed_sets -> SLOTS - 1 : 0)) {
        for (j : 1 .. SLOTS - 1) {
            keepable = keepable | (HAS(disputed_sets, j) && HAS(counted, i) && MAKES_SET(i) && HAS_LINE(i) &&
                group[i] == group[j] && epoch[i] > epoch[j] -> BIT(i) : 0)
        }
    }
    skip
}
