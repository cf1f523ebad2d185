# Wait until node c has received every change, then kill all nodes.
until holdfast cluster 2>&1 | grep -E '^c\s+(leader|follower)\s+0\s'; do sleep 0.1; done
kill -9 $servers 2>&1
wait $servers 2>&1
true
