# Two replicas with equal logs ask for pre-votes at once. The second by rank gives way, so the votes
# are not split.
cluster nodes=3 leader=3
crash 3
campaign 1
campaign 2
deliver 1->2
expect 2 follower term=1
settle 1 2
expect 1 leader term=2
