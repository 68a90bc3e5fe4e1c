# Three voters become one. Until the final configuration, the old majority counts too (Ongaro's
# thesis, section 4.3).
cluster nodes=3 leader=1
move 1 to 1 at 1
settle
move 1 to 1 at 1    # the joint configuration
sync 1
expect 1 synced=3 commit=2
move 1 to 1 at 1    # no step before that is committed
sync 1
expect 1 synced=3
settle
move 1 to 1 at 1    # the final one
sync 1
expect 1 commit=4
