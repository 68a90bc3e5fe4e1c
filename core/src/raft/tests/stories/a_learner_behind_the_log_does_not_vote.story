# A learner needs entries that the leader has dropped. As a voter, it would hold up all writes.
cluster nodes=2 leader=1
move 1 to 1 at 1
settle
move 1 to 1 at 1
settle
move 1 to 1 at 1
settle
move 1 to 1,2 at 2  # the learner
settle
propose 1 x
sync 1
compact 1
move 1 to 1,2 at 2
sync 1
expect 1 synced=6 commit=6
