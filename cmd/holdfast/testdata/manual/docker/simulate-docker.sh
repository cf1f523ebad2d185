# shellcheck shell=bash
# docker runs the binary as a local process. Each volume is a directory, and the container's paths
# are translated only if a volume is mounted there.
docker() {
	if [ "$1" = build ]; then
		test -f "$SOURCE/$3"
		return
	fi
	local settings=(HOST=127.0.0.1 DATA_DIR=/data) mounts=() command mount volume target detach=false
	shift
	while [ "$1" != holdfast ]; do
		case $1 in
		--rm) ;;
		-d) detach=true ;;
		-e) shift && settings+=("$1") ;;
		-v) shift && mounts+=("$1") ;;
		-p | --name | --restart | --stop-timeout) shift ;;
		*) echo "unknown option $1" && return 1 ;;
		esac
		shift
	done
	command=("${settings[@]}" "$@")
	for mount in "${mounts[@]}"; do
		IFS=: read -r volume target _ <<<"$mount"
		mkdir -p "$volume"
		command=("${command[@]/#$target/$volume}")
		command=("${command[@]/=$target/=$volume}")
	done
	if [[ " ${command[*]}" == *[\ =]/* ]]; then
		echo "a path is outside the volumes: ${command[*]}"
		return 1
	elif $detach; then
		env "${command[@]}" serve >container.log 2>&1 &
		servers="$servers $!"
		echo "$!"
	else
		env "${command[@]}"
	fi
}
