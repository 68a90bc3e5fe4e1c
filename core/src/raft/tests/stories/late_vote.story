# A candidate has timed out and asks for pre-votes, when a slow disk releases a vote of its term.
cluster nodes=3 leader=1
crash 1
cut 1->2 1->3
campaign 2
deliver 2->3 3->2
sync 2
deliver 2->3
tick 2 60000ms
campaign 2
expect 2 pre-candidate term=2
sync 3
deliver 3->2
expect 2 leader term=2
