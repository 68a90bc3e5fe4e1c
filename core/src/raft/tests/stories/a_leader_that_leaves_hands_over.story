# Three voters become one, which is not the leader. The joint configuration counts as soon as it is
# appended, and the leader that stays appends the final one (Ongaro's thesis, section 4.2.2).
cluster nodes=3 leader=1
move 1 to 2 at 1
settle
move 1 to 2 at 1    # the joint configuration
settle 1 3
expect 1 synced=3 commit=2
settle
move 1 to 2 at 1
settle
expect 2 leader
