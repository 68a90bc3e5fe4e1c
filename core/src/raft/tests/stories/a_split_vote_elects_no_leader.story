# Two candidates split the votes of a term; the next election timeout elects one (Raft paper,
# section 5.2).
cluster nodes=3 leader=3
crash 3
campaign 1
deliver 1->2
hold 2->1
campaign 2
deliver 2->1
release 2->1
deliver 2->1
deliver 1->2
sync 1 2
deliver 1->2 2->1
deliver 1->2 2->1
expect 1 candidate term=2 vote=1
expect 2 candidate term=2 vote=2
tick 1 2000ms
settle 1 2
expect 1 leader term=3
