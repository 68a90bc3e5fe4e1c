# An acknowledgement does not count once its sender has deleted the replica.
cluster nodes=3 leader=1
propose 1 x
deliver 1->3
sync 1 3
hold 3->1       # It has matched entry 2.
recreate 3
propose 1 y
deliver 1->3
deliver 3->1
release 3->1
deliver 3->1
expect 1 commit=1
