"""Tests of Bitcoin deposits and transfers, on a simulated node.

`tests/live/bitcoind/test_transfers.py` runs on btcd and Knots, and `bin/campaign restore` on Knots too. This
list has what has gone wrong in other wallets, with a part of the name of each test that covers it:

* Two speed-ups share no coin, so both are mined: `a_speed_up_adds_only_a_final_coin`.
* A replaced transaction is mined after all: `the_original_can_still_win`.
* Two payments get the same coin: `concurrent_requests_share_no_coin`.
* A coin is spent while the holders sign: `spent_elsewhere_is_shown_at_once`.
* A broadcast error is taken for a failure: `no_answer_to_a_broadcast_ends_a_transfer`.
* An unmined deposit is credited, and then redirected: `a_deposit_comes_only_from_a_block`.
* A replaced deposit is selected: `keeps_its_id_through_a_reorg`.
* An empty block erases a reservation: `a_transfer_pays_once`.
* A fresh mining reward is selected: `a_mining_reward_waits_for_100_blocks`.
* A speed-up spends the change that it replaces: `a_speed_up_adds_only_a_final_coin`.
* Unmined change is spent, or vanishes: `its_change_is_spent_only_when_final`.
* A payment without change cannot be sped up: `a_speed_up_adds_only_a_final_coin`.
* A small payment reserves the only large coin: `leaves_the_large_coin`, `withdrawals_overlap`.
* A frozen coin is spent after a race or a restore: `waits_for_a_freeze`, `unfreezes_no_coin`.
* Parent transactions make a PSBT too large: `selection_counts_the_parents_bytes`.
* Unused addresses hide later deposits: `skipped_addresses_are_rescanned`, `find_and_spend_every_coin`.
* A provider's error shows as a balance of zero: `is_never_a_zero_balance`.
* A cancelled rescan leaves a spent coin in the balance: `cancelling_drops_the_unverified_coins`.
* A longer chain is taken for one with more work: `more_blocks_are_not_more_work`.
* A recipient's child transaction blocks a speed-up: `a_replacement_outbids_the_descendants`.
* A withdrawal is put into two batches: `an_id_stays_taken`, `the_ids_come_back_from_the_nodes`.
"""
