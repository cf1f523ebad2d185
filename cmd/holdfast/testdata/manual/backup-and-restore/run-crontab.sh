# shellcheck shell=bash
# Run the crontab's command, with a schedule for which a run is always due.
sed -e 's/^0 3 \* \* \* //' -e "s/'0 3 \* \* \* UTC'/'@hourly UTC'/" -e 's|/mnt/backups/|scheduled-|' crontab >scheduled.sh
echo hf_unused >admin.token # this cluster has no auth file
HOME=$PWD sh -e scheduled.sh &&
	test -s scheduled-locks.backup &&
	holdfast jobs holdfast-backup | grep succeeded
