# 2 has dropped its log, because the next leader lacks its latest entry. Only these two held the
# first entry of term 2. So 2 does not elect 3, which never had it (a seed of the simulator).
cluster nodes=3 leader=1 fsync=never
cut 1->3 3->1 2->3 3->2
transfer 1 to 2
settle 1 2
propose 2 latest
settle 1 2
expect 2 leader log=1:config,2:open,2:latest commit=3
cut 1->2 2->1
crash 1
lose 1 after 2
restart 1
heal
cut 1->2 2->1 2->3 3->2
campaign 1
deliver 1->3
deliver 3->1
sync 1
deliver 1->3
sync 3
deliver 3->1
expect 1 leader
heal
drop 1->3
deliver 1->2
deliver 2->1                 # 2 is overruled
sync 1                       # the snapshot waits for the first entry of term 3
deliver 1->2                 # a snapshot without entries
sync 2
expect 2 log=
drop 1->2
cut 1->2 1->3 2->1 3->1
campaign 3
settle 2 3
expect 3 not leader
heal
campaign 1
settle
expect 2 log=1:config,2:open,3:open,4:open commit=4
