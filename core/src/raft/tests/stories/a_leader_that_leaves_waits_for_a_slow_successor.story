# The leader is no voter any more, and its successor lacks an entry for longer than a transfer may
# take. It goes on waiting, because with further writes that successor would never catch up.
cluster nodes=3 leader=1
move 1 to 2 at 1
settle
move 1 to 2 at 1
settle
propose 1 x
hold 1->2
move 1 to 2 at 1
tick 1 2000ms
release 1->2
settle
expect 2 leader
