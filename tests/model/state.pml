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
byte main_group[SLOTS], policy[SLOTS];

/* Hidden variables are not part of the search state, and are not restored when the search backtracks. They
 * must not be read after a nondeterministic choice. */
hidden int counted, tips, sides, disputed, disputed_sets;                /* The results of compute_state. */
hidden int dealt, rivals, erased, retired, obsolete, live[SLOTS];  /* Those of compute_side. */
hidden int line, w, x, y, keepable, winner, winners, is_outdated, is_doubtful, has_gap, last, last_level, own_rivals;
hidden int i, j, each, level, is_found, peers, kept, dropped, overruled, named, settled, overtaken, governing;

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

#define KEPT_EPOCH (winner == NONE -> 0 : epoch[winner])
#define SEVERAL(mask) ((mask) & ((mask) - 1))

/* Removes from `kept` the sets of one epoch that the settlement for `winner` drops. */
inline drop_losers() {
    if
    :: level <= epoch[winner] ->
        line = winner;
        do :: epoch[line] > level && HAS(counted, line) -> line = target[line] :: else -> break od;
        kept = (SEVERAL(kept) || epoch[line] == level -> kept & BIT(line) : kept)
    :: else ->
        for (j : i .. SLOTS - 1) {
            if
            :: HAS(kept, j) ->
                find_kept(chain[j], w);
                if
                :: level == epoch[winner] + 1 && target[j] != winner -> kept = kept & ~BIT(j)
                :: level == epoch[winner] + 1 && target[j] == winner -> is_outdated = is_outdated || w != winner
#ifndef WITHOUT_GAP_RULE
                :: level > epoch[winner] + 1 && !HAS(counted, target[j]) && w != winner ->
                    is_doubtful = is_outdated; kept = (is_outdated -> kept : kept & ~BIT(j))
#endif
                :: else
                fi
            :: else
            fi
        }
    fi;
    skip
}

inline find_dealt_sets(settlements) {
    dealt = 0; rivals = 0; dropped = 0; winners = 0;
    for (i : 0 .. SLOTS - 1) { winners = winners | (HAS(settlements, i) -> keeps[i] : 0) }
    for (i : 0 .. SLOTS - 1) {
        is_found = 0; level = 0; winner = NONE; is_outdated = 0; last = 0; last_level = 0; own_rivals = 0;
        for (j : i .. (group[i] == i -> SLOTS - 1 : 0)) {
            is_found = is_found | (HAS(counted, j) && MAKES_SET(j) && group[j] == i -> BIT(j) : 0)
        }
        if :: winners -> find_kept(settlements, winner) :: else fi;
        live[i] = winner;
        do
        :: is_found ->
            level++; peers = 0; kept = 0; is_doubtful = 0; has_gap = 0;
            for (j : i .. SLOTS - 1) {
                if
                :: HAS(is_found, j) && epoch[j] == level ->
                    peers = peers | BIT(j); kept = kept | (level > 1 && HAS(dropped, target[j]) -> 0 : BIT(j))
                :: else
                fi
            }
            if :: winner != NONE -> drop_losers() :: else fi;
            is_found = is_found & ~peers; dropped = dropped | (peers & ~kept); dealt = dealt | kept;
            if
            :: kept && level > KEPT_EPOCH ->
                for (j : i .. SLOTS - 1) {
                    if :: HAS(kept, j) -> live[i] = j; has_gap = has_gap || !HAS(counted, target[j]) :: else fi
                }
                has_gap = has_gap && last && (own_rivals || last_level == level - 1 || is_doubtful);
                own_rivals = own_rivals | (has_gap -> last | kept : (SEVERAL(kept) -> kept : 0));
                last = kept; last_level = level
            :: else
            fi
        :: else -> break
        od;
        rivals = rivals | own_rivals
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
        :: HAS(counted, i) && kind[i] == ERASE && !HAS(overruled, i) && !HAS(dropped, target[i]) ->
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
            keepable = keepable | (HAS(disputed_sets, j) && HAS(counted, i) && MAKES_SET(i) &&
                group[i] == group[j] && epoch[i] > epoch[j] -> BIT(i) : 0)
        }
    }
    skip
}
