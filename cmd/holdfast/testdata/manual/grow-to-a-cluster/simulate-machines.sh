# Simulate three machines. Each has its own loopback address, and a directory that stands in for /.
export ELECTION_TIMEOUT=1s
sudo() { :; }
apis=(127.0.0.1:3000 127.0.0.2:3000 127.0.0.3:3000)
peers=(127.0.0.1:7000 127.0.0.2:7000 127.0.0.3:7000)
pids=()

# restart_node NUMBER FILE SCHEME starts a node with the settings in FILE, after stopping it if it
# is running, and waits until it is ready.
restart_node() {
	local i=$(($1 - 1))
	if [ -n "${pids[i]}" ]; then
		kill "${pids[i]}" && wait "${pids[i]}" || return
	fi
	install -m 600 /dev/null "n$1/.env" # as the package creates the settings file
	sed "s|/etc|$PWD/etc|; s|^HOST=.*|HOST=127.0.0.$1|; s|^PEER_LISTEN|#&|; s|^NODE_ID=.*|NODE_ID=n$1|
		s|^PEER_ADDR=.*|PEER_ADDR=${peers[i]}|; s|hf_…|$(cat node.token)|
		s|n1.locks.internal:3000|${apis[0]}|; s|n2.locks.internal:3000|${apis[1]}|; s|n3.locks.internal:3000|${apis[2]}|" \
		"$2" >"n$1/.env"
	(cd "n$1" && exec holdfast serve) >>"n$1.log" 2>&1 &
	pids[i]=$!
	servers=${pids[*]}
	until holdfast status --server "$3://${apis[i]}" 2>&1; do sleep 0.1; done
}

# Create the files of step 1.
mkdir -p n1 n2 n3 etc/holdfast
holdfast cert ca --dir api
holdfast cert server --dir api server 127.0.0.1 127.0.0.2 127.0.0.3
holdfast cert ca --dir peers
holdfast cert peer --dir peers peer 127.0.0.1 127.0.0.2 127.0.0.3
grep -oE 'umask 077$|holdfast token new .*>.*\.token$' "$SOURCE/docs/high-availability.md" | sh
cp auth.json api/ca.pem api/server*.pem peers/peer*.pem etc/holdfast
cp peers/ca.pem etc/holdfast/peer-ca.pem
export HOLDFAST_CA=api/ca.pem HOLDFAST_TOKEN=$(cat jobs.token)

# Start the single server, and acquire a lock that must survive every step.
printf 'HOST=0.0.0.0\nAUTH_FILE=/etc/holdfast/auth.json\n' >single.env
restart_node 1 single.env http &&
	holdfast lock --server "http://${apis[0]}" --uid me --exp 1h kept
