# Node 1 has a joint configuration that is not committed, so it needs the vote of the learner 4.
# Node 2 leads and fails before its first commit. If 4 had its entry, 4 would refuse that vote.
cluster nodes=4 leader=1 lease=100ms
move 1 to 1,2,3 at 1
settle
move 1 to 1,2,3 at 1
settle
move 1 to 1,2,3 at 1
settle
move 1 to 1,2,3,4 at 2  # the learner
settle
move 1 to 1,2,3,4 at 2  # the joint configuration, which only 1 gets
sync 1
drop 1->2 1->3 1->4
crash 1
cut 1->2
cut 1->3
cut 1->4
campaign 2
deliver 2->3 3->2
sync 2
deliver 2->3
sync 3
deliver 3->2
expect 2 leader term=2
drop 2->1 2->3
settle 2 4
crash 2
heal
restart 1
cut 2->1
cut 2->3
cut 2->4
campaign 3              # 1 refuses: its log is longer
settle 1 3 4
campaign 1
settle 1 3 4
campaign 1
settle 1 3 4
expect 1 leader
