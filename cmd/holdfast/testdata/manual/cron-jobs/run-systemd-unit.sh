# start runs the unit's command as if the timer had fired at the given time in UTC.
start() { sh -c "$(sed -n "s|%%|%|g; s|/opt/|./|; s|2 hours ago|$1 UTC &|; s/^ExecStart=//p" report.service)" 2>&1; }
start '2020-04-01 02:00' | grep reporting
start '2020-04-01 23:00' | grep 'already done'
start '2020-04-02 00:30' | grep 'already done'
start '2020-04-02 02:00' | grep reporting
