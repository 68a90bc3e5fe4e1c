# A learner that keeps up becomes a voter only once it has the newest configuration.
cluster nodes=2 leader=1
move 1 to 1 at 1
settle
move 1 to 1 at 1
settle
move 1 to 1 at 1
settle
move 1 to 1,2 at 2  # the learner
settle
move 1 to 1,2 at 3  # the same learner, by a later target
sync 1
move 1 to 1,2 at 3  # it lacks that entry
sync 1
expect 1 synced=6 commit=6
settle
move 1 to 1,2 at 3  # the joint configuration
sync 1
expect 1 synced=7 commit=6
