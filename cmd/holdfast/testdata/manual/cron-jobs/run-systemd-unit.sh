holdfast force "report/$(date -u +%F)/done" --reason test 2>&1 | grep "runs again"
sh -c "$(sed -n 's|%%|%|g; s|/opt/|./|; s/^ExecStart=//p' report.service)" | grep reporting
sh -c "$(sed -n 's|%%|%|g; s|/opt/|./|; s/^ExecStart=//p' report.service)" 2>&1 | grep 'already done'
