ran=$(sed -n 's|^0 2 \* \* \* ||p; s|^\*/10 \* \* \* \* ||p' crontab | sed 's|\\%|%|g; s|/opt/[a-z]*.sh|./report.sh|' | sh)
[ "$ran" = "$(printf 'reporting\nreporting')" ]
