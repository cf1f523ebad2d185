# shellcheck shell=bash
# A reader types the example long after the full hour, and pauses between the commands. To do the
# same at any time of day, move the hourly schedule to the minute that passed 20 minutes ago.
minute=$(date -u -d '20 minutes ago' +%-M)
holdfast() {
	local status=0
	command holdfast "${@/#@hourly/$minute * * * *}" || status=$?
	# "holdfast run" treats two starts within two seconds as one.
	[ "$status" != 0 ] || sleep 3
	return "$status"
}
