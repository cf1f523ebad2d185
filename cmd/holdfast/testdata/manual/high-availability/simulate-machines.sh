export ELECTION_TIMEOUT=1s
# Simulate three machines. Each has its own loopback address, and a directory that stands in for /.
mkdir -p etc/holdfast
hosts="127.0.0.1:3000 127.0.0.2:3000 127.0.0.3:3000 127.0.0.1:7000 127.0.0.2:7000 127.0.0.3:7000"
here() {
	sed "s|/etc|$PWD/n$1/etc|; s|^HOST=.*|HOST=127.0.0.$1|; s|^PEER_LISTEN|#&|; s|^NODE_ID=.*|NODE_ID=n$1|
		s|^PEER_ADDR=.*|PEER_ADDR=$(echo $hosts | cut -d' ' -f$((3 + $1)))|
		s|n1.locks.internal:3000|127.0.0.1:3000|; s|n2.locks.internal:3000|127.0.0.2:3000|; s|n3.locks.internal:3000|127.0.0.3:3000|
		s|hf_…|$(cat node.token)|"
}
scp() {
	if [[ $1 == root@* ]]; then
		local source=${1#root@}
		cp "${source%%.*}${source#*:}" "$2"
		return
	fi
	local target=${!#}
	local node=${target#root@}
	mkdir -p "${node%%.*}/etc" && cp "${@:1:$#-1}" "${node%%.*}${target#*:}"
}
