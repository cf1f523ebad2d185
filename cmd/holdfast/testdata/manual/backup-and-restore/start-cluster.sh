# Start a three-node cluster, and acquire a lock that every backup must contain.
export ELECTION_TIMEOUT=1s
start_node() {
	holdfast serve "$@" >>nodes.log 2>&1 &
	servers="$servers $!"
}
start_node -p 3001 --node-id a --peer-addr localhost:7001 --data-dir data-a
start_node -p 3002 --node-id b --peer-addr localhost:7002 --data-dir data-b --join http://localhost:3001
start_node -p 3003 --node-id c --peer-addr localhost:7003 --data-dir data-c --join http://localhost:3001
for server in localhost:3001 localhost:3002 localhost:3003; do
	until holdfast status --server "http://$server" 2>&1; do sleep 0.1; done
done
export HOLDFAST_SERVER=http://localhost:3001,http://localhost:3002,http://localhost:3003
holdfast lock --patience 30s --uid me --exp 10m kept
