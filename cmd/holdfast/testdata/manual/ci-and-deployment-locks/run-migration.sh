printf '#!/bin/sh\necho migrating\n' >migrate && chmod +x migrate
$(sed 's/^command: .//; s/[],]//g' migrate.yaml) | grep migrating
