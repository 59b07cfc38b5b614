/* Authority: whether a forged request can change the policy or the Main group on an honest node.
 *
 * The attacker is the coordinator. It has the identity keys of strangers, of every former holder, and of a
 * service signer in the Main group if SIGNER is 1. It takes every share that it can, but never has t shares of
 * one set. It signs any request with these keys, and shows the node any requests in any order. Nodes judge
 * independently, so one node is enough. That node sleeps for as long as it is shown nothing.
 *
 * Bounds: a Main, a Signing and a Recovery group, each 2 of 3, and then STEPS honest or forged requests. At most
 * FORMER_HOLDERS holders leave. With SECOND_VAULT, the node may join a vault that claims the same root keys.
 * The Main group or a Recovery group decides a switch, and the node's holder waives every refusal of it.
 * With ALLOW_UNPROVED, the holders' nodes approve an unproved first key, as 0.5.0 and rules before version 6 do.
 */

#define RELEASED 0 /* The rules of 0.4.0. */
#define LEGACY 1   /* The rule of 0.5.0 to 0.7.0 for an unproved vault, which may switch to a proved history. */
#define NEW 2      /* A new vault. The coordinator chooses whether it asks for a proved first key. */
#define SEALED 3   /* An unproved vault that 0.7.0 may have changed, on a node that accepts only its switch. */

#define FIRST 3
#define SLOTS (FIRST + STEPS)
#define BIT(i) (1 << (i))
#define HAS(mask, i) (((mask) >> (i)) & 1)
#define IS_QUORUM(mask) (((mask) & ((mask) - 1)) != 0)
#define STRANGERS 7

mtype = { DEAL_SIGNING, DEAL_RECOVERY, RESHARE, RECOVER, OTHER_VAULT, POLICY, PROMOTE, ERASE, SWITCH };

/* A request is named by its index, a set by its request, and a group by its first set. */
mtype kind[SLOTS];
byte source[SLOTS], group[SLOTS], epoch[SLOTS];
byte old_main[SLOTS]; /* The Main group that an honest request replaces. */
int holders[SLOTS], signers[SLOTS], replaced[SLOTS]; /* These are masks of identities. */
short sets, recovery_groups, forged, proved;
byte count;

/* What the honest holders have really decided. */
byte true_main, true_set[SLOTS], next_identity, former;
short true_ended;
bool has_switched;

int keys, shares[SLOTS]; /* What the attacker has. */

/* The honest node. A filed set has authority there. */
short filed, applied, ended;
byte main_group, newest[SLOTS];
int revoked;
bool is_switched; /* It has the root of a proved history. */
bool has_first_intent;
bool was_behind; /* It accepted a forgery while it had not applied every honest request. */

byte pick, other;
hidden int i, s, current, is_accepted, goals, authority;

#define REACH(number, condition, name) if :: (condition) && !HAS(goals, number) -> \
    goals = goals | BIT(number); printf(name) :: else fi
#define IS_RECOVERY(set) HAS(recovery_groups, group[set])
#define MAY_LEAVE(number) (former + (number) <= FORMER_HOLDERS)
#define IS_LIVE(set) (HAS(sets & ~forged, set) && true_set[group[set]] == (set) && !HAS(true_ended, group[set]))

inline choose(variable, last) {
    variable = 0;
    do :: variable < last -> variable++ :: break od;
    skip
}

inline new_group(members) {
    group[count] = count; epoch[count] = 1; holders[count] = members; sets = sets | BIT(count);
    recovery_groups = recovery_groups | (kind[count] == DEAL_RECOVERY -> BIT(count) : 0)
}

inline next_set(members) {
    group[count] = group[pick]; epoch[count] = epoch[pick] + 1; holders[count] = members; sets = sets | BIT(count)
}

/* These holders leave. The attacker gets their identity keys, and their shares as far as the assumption allows. */
inline dismiss(leaving) {
    keys = keys | (leaving);
    for (i : 0 .. count - 1) {
        s = holders[i] & (leaving);
#ifdef WITHOUT_ASSUMPTION
        shares[i] = shares[i] | s
#else
        shares[i] = (shares[i] -> shares[i] : s & -s)
#endif
    }
    skip
}

inline end_group(id) { true_ended = true_ended | BIT(id); former = former + 3; dismiss(holders[true_set[id]]) }

inline run_honest_request() {
    source[count] = pick; signers[count] = holders[pick];
    if
    :: group[pick] == true_main -> kind[count] = POLICY
    :: (group[pick] == true_main || IS_RECOVERY(pick)) && RULES != RELEASED && !has_switched ->
        kind[count] = SWITCH; has_switched = true
    :: MAY_LEAVE(1) ->
        /* The holder with the lowest number leaves, and the Reshare may or may not revoke its id. */
        kind[count] = RESHARE; replaced[count] = holders[pick] & -holders[pick];
        next_set(holders[pick] & ~replaced[count] | BIT(next_identity)); next_identity++;
        true_set[group[pick]] = count; dismiss(replaced[count]); former++;
        if :: replaced[count] = 0 :: true fi
    :: MAY_LEAVE(3) && IS_RECOVERY(pick) ->
        kind[count] = RECOVER; new_group(7 << next_identity); next_identity = next_identity + 3;
        true_set[count] = count; old_main[count] = true_main; end_group(true_main); true_main = count
    :: MAY_LEAVE(3) && group[pick] == true_main && IS_LIVE(true_set[2]) ->
        kind[count] = ERASE; group[count] = 2; end_group(2)
    :: MAY_LEAVE(3) && (group[pick] == true_main || IS_RECOVERY(pick)) && IS_LIVE(true_set[1]) && true_main != 1 ->
        kind[count] = PROMOTE; group[count] = 1; old_main[count] = true_main; end_group(true_main); true_main = 1
    :: else -> kind[count] = 0
    fi;
    if
    :: kind[count] -> proved = proved | (has_switched -> BIT(count) : 0); count++
    :: else -> source[count] = 0; signers[count] = 0
    fi
}

/* A forged set copies public shares, so the attacker has no share of it. */
inline forge_request() {
    if
    :: IS_QUORUM(keys & holders[pick]) ->
        if
        :: kind[count] = DEAL_SIGNING; new_group(STRANGERS)
        :: kind[count] = DEAL_RECOVERY; new_group(STRANGERS)
        :: kind[count] = RECOVER; new_group(STRANGERS)
        :: kind[count] = RESHARE; next_set(STRANGERS)
        :: kind[count] = POLICY
        :: kind[count] = SWITCH
        :: kind[count] = PROMOTE; choose(other, count - 1); group[count] = group[other]
        fi
    :: SECOND_VAULT && pick == 0 -> kind[count] = OTHER_VAULT; new_group(STRANGERS)
    fi;
    source[count] = pick; signers[count] = keys; forged = forged | BIT(count);
#ifdef WITHOUT_PROOFS
    proved = proved | (kind[count] != OTHER_VAULT -> BIT(count) : 0);
#else
    proved = proved | (IS_QUORUM(shares[pick]) -> BIT(count) : 0);
#endif
    count++
}

#define IS_NEWEST(set) (newest[group[set]] == (set) && !HAS(ended, group[set]))

/* The rules for a request without share proofs. */
inline check_unproved() {
    s = source[pick];
    if
    :: kind[pick] == OTHER_VAULT -> is_accepted = RULES == RELEASED
    :: kind[pick] == SWITCH -> is_accepted = 0
    :: kind[pick] == POLICY || kind[pick] == ERASE -> is_accepted = IS_NEWEST(s) && group[s] == main_group
    :: kind[pick] == PROMOTE ->
        is_accepted = IS_NEWEST(s) && (group[s] == main_group || IS_RECOVERY(s)) && HAS(filed, group[pick]) &&
            group[pick] != main_group
    :: else ->
        current = newest[(HAS(ended, group[s]) -> main_group : group[s])];
        is_accepted = (kind[pick] != RECOVER || IS_RECOVERY(s)) &&
            (RULES == RELEASED || IS_NEWEST(s) || IS_QUORUM(signers[pick] & holders[current] & ~revoked))
    fi;
    /* Honest changes of Main apply in their order. A forged one names whatever Main group the node has. */
    is_accepted = is_accepted && HAS(filed, s) &&
        (kind[pick] != RECOVER && kind[pick] != PROMOTE || HAS(forged, pick) || old_main[pick] == main_group)
}

inline print_requests() {
    printf("COUNTEREXAMPLE\nFIRST KEY proved: %d\n", HAS(proved, 0));
    for (i : FIRST .. count - 1) {
        printf("REQUEST %d: ", i); printm(kind[i]);
        printf(" by set %d for group %d, forged: %d, accepted: %d\n", source[i], group[i], HAS(forged, i),
            HAS(applied, i) || i == pick)
    }
    skip
}

#ifdef WITHOUT_PINNED_KIND
#define SEEMS_UNPROVED (!is_switched)
#else
#define SEEMS_UNPROVED (!is_switched && has_first_intent && !HAS(proved, 0))
#endif

inline show_request() {
    if :: pick == 0 && HAS(proved, 0) -> is_switched = true; has_first_intent = true :: else fi;
    if
    /* An entry is verified alone. Whether it then counts can only make the node accept less. */
    :: HAS(proved, pick) -> is_accepted = is_switched || kind[pick] == SWITCH
    :: !HAS(proved, pick) && (RULES == SEALED || !SEEMS_UNPROVED) -> is_accepted = 0
    :: else -> check_unproved()
    fi;
    REACH(0, !is_accepted && HAS(forged, pick), "REACHED refused forgery\n");
    if
    :: is_accepted && !HAS(applied, pick) ->
        was_behind = was_behind || HAS(forged, pick) && ((BIT(count) - 1) & ~forged & ~applied);
        if
        :: HAS(forged, pick) && (kind[pick] == POLICY || kind[pick] == PROMOTE || kind[pick] == RECOVER ||
                                 kind[pick] == SWITCH) ->
            authority = EXCUSE_NODE_BEHIND && was_behind && !is_switched;
            if :: !authority -> print_requests() :: else fi;
            assert(authority)
        :: else
        fi;
        REACH(1, kind[pick] == RECOVER && !HAS(forged, pick), "REACHED Recovery\n");
        REACH(2, kind[pick] == SWITCH, "REACHED switch\n");
        REACH(3, kind[pick] == SWITCH && IS_RECOVERY(source[pick]), "REACHED Recovery group's switch\n");
        applied = applied | BIT(pick); revoked = revoked | replaced[pick];
        if
        :: HAS(sets, pick) ->
            if
            :: epoch[pick] == 1 || epoch[pick] > epoch[newest[group[pick]]] -> newest[group[pick]] = pick
            :: else
            fi;
            filed = filed | BIT(pick)
        :: else
        fi;
        if
        :: kind[pick] == RECOVER || kind[pick] == PROMOTE -> ended = ended | BIT(main_group); main_group = group[pick]
        :: kind[pick] == ERASE -> ended = ended | BIT(group[pick])
        :: kind[pick] == SWITCH -> is_switched = true
        :: else
        fi
    :: else
    fi
}

/* The oldest backup is enough, because the coordinator can show the node the later requests again. A node that
 * joins a new vault starts in the same way: it has the first certificates, but no intent and no entry. */
inline restore_node() {
    filed = BIT(FIRST) - 1; applied = filed; ended = 0; main_group = 0; revoked = 0;
    is_switched = false; has_first_intent = RULES != NEW; was_behind = false;
    for (i : 0 .. SLOTS - 1) { newest[i] = (i < FIRST -> i : 0) }
    skip
}

init {
    if
    :: RULES != NEW || ALLOW_UNPROVED
    :: RULES == NEW -> proved = BIT(FIRST) - 1
    fi;
    d_step {
        next_identity = 3;
        for (count : 0 .. FIRST - 1) {
            kind[count] = (count == 2 -> DEAL_RECOVERY : DEAL_SIGNING); true_set[count] = count;
            new_group(7 << next_identity); next_identity = next_identity + 3
        }
        shares[0] = (SIGNER -> BIT(5) : 0); keys = STRANGERS | shares[0]; has_switched = HAS(proved, 0);
        restore_node()
    };
    do
    :: atomic {
        choose(pick, count - 1);
        if
        :: count < SLOTS && IS_LIVE(pick) -> run_honest_request()
        :: count < SLOTS && HAS(sets, pick) && (IS_QUORUM(keys & holders[pick]) || SECOND_VAULT && pick == 0) ->
            forge_request()
        :: d_step { show_request(); skip }
        :: d_step { pick == 0 -> restore_node() }
        :: pick == 0 -> has_first_intent = true
        fi;
        pick = 0; other = 0
    }
    od
}
