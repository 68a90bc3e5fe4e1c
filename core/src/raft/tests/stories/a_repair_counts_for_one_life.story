# A replica is damaged again before its leader hears of the first repair. The old entry does not
# repair it again, since it may have voted in between (planted/repair_outlives_life.scn).
cluster nodes=3 leader=1
crash 3
wipe 3
restart 3
deliver 1->3
deliver 3->1
settle 1 2
deliver 1->3
sync 3
deliver 3->1
deliver 1->3
sync 3
expect 3 not damaged
drop 3->1
crash 3
damage 3 after 2    # It keeps the entry of the first repair.
restart 3
deliver 1->3
sync 3
sync 3
expect 3 damaged
settle
expect 3 not damaged
expect 3 synced=3
