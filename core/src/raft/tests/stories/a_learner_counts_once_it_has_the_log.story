# A node leaves and returns. As a learner it holds up nothing, and it votes only once it has the log
# (Ongaro's thesis, section 4.2.1).
cluster nodes=2 leader=1
move 1 to 1 at 2
settle
move 1 to 1 at 2
settle
move 1 to 1 at 2
settle
move 1 to 1,2 at 1  # an earlier target changes nothing
sync 1
expect 1 synced=4 commit=4
move 1 to 1,2 at 3  # the learner
sync 1
expect 1 commit=5
move 1 to 1,2 at 3  # it lacks the log
sync 1
expect 1 synced=5
settle
move 1 to 1,2 at 3  # the joint configuration
sync 1
expect 1 synced=6 commit=5
