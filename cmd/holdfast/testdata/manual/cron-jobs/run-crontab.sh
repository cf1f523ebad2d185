printf '#!/bin/sh\necho reporting\n' >report.sh && chmod +x report.sh
# The lines run for a fixed Tuesday, so that the result does not depend on the time of the test.
ran=$(sed -n 's|^[^h]* holdfast run|holdfast run|p' crontab | sed 's|-k [a-z]*|&/2020-03-31T02:00Z|; s|/opt/[a-z]*.sh|./report.sh|' | sh 2>&1)
[ "$(echo "$ran" | grep -v 'latest run is not done yet')" = "$(printf 'reporting\nreporting')" ]
