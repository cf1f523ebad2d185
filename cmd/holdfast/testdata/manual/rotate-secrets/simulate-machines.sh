# Later scripts use the variables.
# shellcheck shell=bash disable=SC2034
# Set up what the guides leave behind: a cluster, or a single server if $machines is 1. Each machine
# has its own loopback address, and a directory that stands in for /. No variable is exported,
# because the reader starts with a new shell.
unset HOLDFAST_SERVER
machines=${machines:-3}
peer=127.0.0.1:7000
apis='' peers='' unreachable='' pids=()
auth_file=yes

# on_loopback runs a program with the test's addresses in place of the page's.
on_loopback() {
	local i
	for i in 1 2 3; do set -- "${@//n$i.locks.internal/127.0.0.$i}"; done
	set -- "${@//:3000\//:$PORT/}"
	set -- "${@/%:3000/:$PORT}"
	command "${@/%:7000/:${peer#*:}}"
}
holdfast() { on_loopback holdfast "$@"; }
curl() { on_loopback curl "$@"; }

# reachable ARGUMENTS fails if the arguments name the machine $unreachable.
reachable() {
	[[ $* != *"root@$unreachable."* ]] || { echo "ssh: $unreachable: No route to host" >&2 && false; }
}
ssh() {
	reachable "$1" || return
	local machine=${1#root@}
	machine=${machine%%.*}
	shift
	if [[ $* == 'systemctl restart holdfast' ]]; then
		restart_server "${machine#n}"
	else
		(cd "$machine" && on_loopback "${@/#\/etc/etc}")
	fi
}
scp() {
	reachable "$@" || return
	set -- "${@#root@}"
	cp "${@/.locks.internal://}"
}

# start_server NUMBER FLAGS starts a machine's server. Like systemctl, it returns when the server has
# sent READY=1, which a node does before it has rejoined its cluster. The server's next step is to
# log whether it is ready.
start_server() {
	local etc=n$1/etc/holdfast
	local flags=(-H "127.0.0.$1" --data-dir "n$1/data" --tls-cert "$etc/server.pem"
		--tls-key "$etc/server-key.pem" --tls-client-ca "$etc/client-ca.pem" "${@:2}")
	[ "$auth_file" = no ] || flags+=(--auth-file "$etc/auth.json" --tls-client-auth optional)
	if ((machines > 1)); then
		flags+=(--node-id "n$1" --peer-addr "127.0.0.$1:${peer#*:}" --peer-cert "$etc/peer.pem"
			--peer-key "$etc/peer-key.pem" --peer-ca "$etc/peer-ca.pem")
	fi
	rm -f "n$1.log"
	(exec holdfast serve "${flags[@]}") >"n$1.log" 2>&1 &
	pids[$1]=$!
	servers=${pids[*]}
	await_log "$1" '(not )?ready'
}
stop_server() { kill "${pids[$1]}" && wait "${pids[$1]}"; }
restart_server() { stop_server "$1" && start_server "$1"; }

# await_log NUMBER PATTERN waits until a machine's server logs a matching message, and fails if it exits.
await_log() {
	until grep -Eqs "\"msg\":\"$2\"" "n$1.log"; do
		kill -0 "${pids[$1]}" || { cat "n$1.log" >&2 && return 1; }
		sleep 0.02
	done
}

# until_all ADDRESSES COMMAND waits until the command succeeds with each address as $at.
until_all() { for at in $1; do until eval "$2" 2>&1; do sleep 0.2; done; done; }

# with_token NAME ARGUMENTS runs holdfast with the named access token against the server $at.
with_token() { HOLDFAST_TOKEN_FILE=$1.token holdfast "${@:2}" --patience 30s --ca api/ca.pem --server "https://$at"; }

# with_certificate NAME PATH requests PATH from the server $at with the client certificate NAME.pem.
with_certificate() { curl --fail-with-body -iN --cacert api/ca.pem --cert "$1.pem" --key "$1-key.pem" "https://$at$2"; }

(
	umask 077
	for ca in api peers clients; do holdfast cert ca --dir "$ca"; done
	holdfast cert server --dir api server 127.0.0.{1,2,3}
	holdfast cert peer --dir peers peer 127.0.0.{1,2,3}
	holdfast cert client --dir clients billing
	holdfast token new --auth-file auth.json --grant '=list,admin' ops >ops.token
	holdfast token new --auth-file auth.json --grant invoice/=lock,check --uid billing- billing >billing.token
	holdfast token new --auth-file auth.json --grant invoice/=lock --uid billing- --certificate billing billing-cert
)

for i in $(seq "$machines"); do
	etc=n$i/etc/holdfast
	mkdir -p "$etc"
	cp auth.json api/server*.pem "$etc"
	cp clients/ca.pem "$etc/client-ca.pem"
	apis+=" 127.0.0.$i:$PORT"
	if ((machines > 1)); then
		cp api/ca.pem peers/peer*.pem "$etc"
		cp peers/ca.pem "$etc/peer-ca.pem"
		peers+=" 127.0.0.$i:${peer#*:}"
	fi
	if ((i > 1)); then
		JOIN_TOKEN=$(cat ops.token) start_server "$i" --join https://127.0.0.1:3000 --join-ca "$etc/ca.pem"
	else
		start_server 1
	fi
	await_log "$i" ready
done
((machines > 1)) || rm -r auth.json peers

# This lock must survive every procedure.
at=127.0.0.1:3000 with_token billing lock --uid billing-1 --exp 1h invoice/2031
