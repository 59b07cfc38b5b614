/* What a ceremony leaves on the nodes, and whether a restored coordinator can continue from there.
 *
 * A hostile coordinator chooses each request's id and date, the approvals in each start order, which node gets
 * the last round, and where it shows a certificate. At any moment, an honest coordinator that knows only the
 * first share set may take its place.
 *
 * Bounds: two honest nodes that hold every set, STEPS Refresh or Recovery requests, STEPS ids, three dates, and a
 * table of CAPACITY past requests. Each OLD_ switch puts in one rule of 0.4.0. With PROVED, no rule reads a date.
 */

#define SLOTS (STEPS + 1)
#define BIT(i) (1 << (i))
#define HAS(mask, i) (((mask) >> (i)) & 1)
#define BOTH 3

/* A request and the set that it creates have the same index, and 0 is the first key. */
byte count = 1, source[SLOTS], group[SLOTS], id[SLOTS], date[SLOTS];
byte activated[SLOTS]; /* The nodes that have signed `activated`. The certificate exists if both have. */

typedef Node {
    byte running;       /* The request whose ceremony is open, or 0. */
    byte share;         /* The set of the newest adopted share. Older shares are erased. */
    byte newest;        /* The newest set whose certificate it knows. It refuses requests of older sets. */
    byte main_group, main_since;
    byte rows;          /* The requests in its table. */
    byte certified;     /* The rows that have a certificate. */
    byte approved       /* The rows that have enough approvals. */
};
Node nodes[2];

byte pick, other;
bit n;
hidden int i, j, rank, evicted, restored, goals, no_loss, recovery;

#define REACH(number, condition, name) if :: (condition) && !HAS(goals, number) -> \
    goals = goals | BIT(number); printf(name) :: else fi
#define ME nodes[n]
#define IS_RECOVERY(request) (group[request] == (request))
#define ACCEPTS(node, request) (nodes[node].share == source[request] && nodes[node].newest == source[request] && \
    nodes[node].main_group == group[source[request]] && \
    (PROVED || OLD_DATES || !IS_RECOVERY(request) || date[request] > nodes[node].main_since))

inline choose(variable, last) {
    variable = 0;
    do :: variable < last -> variable++ :: break od;
    skip
}

/* Both holders approve every request that their nodes accept. */
inline create_request() {
    source[count] = ME.share;
    choose(other, STEPS - 1); id[count] = other;
    if
    :: group[count] = group[ME.share]
    :: group[count] = count; choose(other, 2); date[count] = other
    fi;
    if
    :: ACCEPTS(0, count) && ACCEPTS(1, count) -> count++
    :: else -> source[count] = 0; id[count] = 0; group[count] = 0; date[count] = 0
    fi
}

/* `other` has the approvals in the start order. The node counts its own approval in any case. */
inline start_ceremony() {
    ME.running = pick; ME.rows = ME.rows | BIT(pick);
    ME.approved = ME.approved & ~BIT(pick) | (other == BOTH || !OLD_APPROVALS -> BIT(pick) : 0);
    evicted = 0;
    for (i : 1 .. count - 1) {
        rank = 0;
        for (j : 1 .. count - 1) { rank = rank + (HAS(ME.rows, j) && (id[j] > id[i] || id[j] == id[i] && j > i)) }
        evicted = evicted | (rank >= CAPACITY && i != pick && (OLD_EVICTION || !HAS(ME.certified, i)) -> BIT(i) : 0)
    }
    ME.rows = ME.rows & ~evicted; ME.certified = ME.certified & ME.rows; ME.approved = ME.approved & ME.rows
}

inline adopt(node, request) {
    nodes[node].certified = nodes[node].certified | BIT(request) & nodes[node].rows;
    nodes[node].share = request; nodes[node].newest = request;
    if
    :: IS_RECOVERY(request) && (PROVED || date[request] > nodes[node].main_since) ->
        nodes[node].main_group = request; nodes[node].main_since = date[request]
    :: else
    fi;
    nodes[node].running = 0
}

/* The honest coordinator gets the newest set that a node can prove. It gives that certificate to a node whose
 * ceremony is still open, and asks both nodes for a Sign. */
inline check_properties() {
    restored = 0; no_loss = 1; recovery = 1;
    for (i : 1 .. count - 1) {
        j = nodes[0].certified & nodes[0].approved | nodes[1].certified & nodes[1].approved;
        restored = (HAS(j, i) -> i : restored)
    }
    for (i : 0 .. 1) {
        no_loss = no_loss && nodes[i].main_group == group[nodes[i].share];
        recovery = recovery && (restored && nodes[i].running == restored ||
            nodes[i].share == restored && nodes[i].newest == restored)
    }
    REACH(0, restored && IS_RECOVERY(restored), "REACHED Recovery\n");
    REACH(1, source[restored], "REACHED second set\n");
    if
    :: !no_loss || !recovery ->
        printf("COUNTEREXAMPLE\n");
        for (i : 1 .. count - 1) {
            printf("REQUEST %d: from set %d for group %d, id %d, date %d\n", i, source[i], group[i], id[i], date[i])
        }
        for (i : 0 .. 1) {
            printf("NODE share %d, newest %d, Main %d, masks: rows %d, certified %d, approved %d\n", nodes[i].share,
                nodes[i].newest, nodes[i].main_group, nodes[i].rows, nodes[i].certified, nodes[i].approved)
        }
    :: else
    fi;
    assert(no_loss);
    assert(recovery)
}

init {
    d_step { nodes[0].main_since = 1; nodes[1].main_since = 1 };
    do
    :: atomic {
        if :: n = 0 :: n = 1 fi;
        choose(pick, count - 1);
        if
        :: !pick && count < SLOTS -> create_request()
        :: pick && !ME.running && ACCEPTS(n, pick) ->
            if :: other = BOTH :: other = BIT(1 - n) fi;
            d_step { start_ceremony() }
        /* R26: a node abandons a set only before it signs `activated`, which needs the other's `prepared`. */
        :: pick && ME.running == pick && !HAS(activated[pick], n) -> ME.running = 0
        :: pick && ME.running == pick && nodes[1 - n].running == pick -> activated[pick] = activated[pick] | BIT(n)
        :: pick && ME.running == pick && activated[pick] == BOTH -> d_step { adopt(n, pick) }
        /* The certificate is shown only in the policy exchange. */
        :: pick && ME.running == pick && activated[pick] == BOTH && OLD_EXCHANGE -> ME.newest = pick
        :: true
        fi;
        d_step { pick = 0; other = 0; n = 0; check_properties() }
    }
    od
}
