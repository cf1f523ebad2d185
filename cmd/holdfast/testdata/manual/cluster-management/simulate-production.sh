# The variable servers is a list of process IDs.
# shellcheck shell=bash disable=SC2086
# Replace the local cluster with that of high-availability.md, and let n2 lose its disk. Each machine
# has its own loopback address, and a directory that stands in for /.
kill $servers 2>&1
wait $servers 2>&1
servers=
umask 077 # as in the setup guide
holdfast cert ca --dir api
holdfast cert server --dir api server 127.0.0.1 127.0.0.2 127.0.0.3
holdfast cert ca --dir peers
holdfast cert peer --dir peers peer 127.0.0.1 127.0.0.2 127.0.0.3
holdfast token new --auth-file auth.json --grant '=list,admin' ops >ops.token
holdfast token new --auth-file auth.json --grant '=list' node >node.token
export HOLDFAST_SERVER=https://127.0.0.1:3000,https://127.0.0.2:3000,https://127.0.0.3:3000
HOLDFAST_CA=$PWD/api/ca.pem HOLDFAST_TOKEN=$(cat ops.token)
export HOLDFAST_CA HOLDFAST_TOKEN

# start_service NODE starts a node from its settings file, with loopback addresses for the host names.
peer=127.0.0.1:7000
start_service() {
	install -m 600 /dev/null "$1/.env" # stands in for the environment that systemd passes
	sed -E "s|/etc|$PWD/$1/etc|; s|n(.)\.locks\.internal|127.0.0.\1|g; s|:3000|:$PORT|g; s|:7000|:${peer#*:}|
		s|0\.0\.0\.0|127.0.0.${1#n}|" "$1/etc/holdfast.env" >"$1/.env"
	(cd "$1" && exec holdfast serve) >"$1.log" 2>&1 &
	servers="$servers $!"
}
ssh() {
	local node=${1#root@}
	node=${node%%.*}
	shift
	case $1 in
	systemctl) start_service "$node" ;;
	*) sh -c "${*//\/etc/$PWD/$node/etc}" ;;
	esac
}

for node in n1 n3 n2; do
	mkdir -p $node/etc/holdfast
	cp auth.json api/ca.pem api/server*.pem peers/peer*.pem $node/etc/holdfast
	cp peers/ca.pem $node/etc/holdfast/peer-ca.pem
	sed -n '/^NODE_ID=/,/^JOIN_TOKEN=/p' "$SOURCE/docs/high-availability.md" |
		sed "1,2s/n1/$node/; s/hf_…/$(cat node.token)/" >$node/etc/holdfast.env
	start_service $node
done
until holdfast cluster 2>&1 | grep -c follower | grep 2; do sleep 0.1; done
kill -9 $!
wait $! 2>&1
servers=${servers% *}
umask 022
mv n2 old-n2 && mkdir -p n2/etc
until holdfast cluster 2>&1 | grep -E '^n[13]\s+leader'; do sleep 0.1; done
