printf '#!/bin/sh\necho "leading with fencing token $HOLDFAST_VERSION"\nexec sleep 1000\n' >scheduler
chmod +x scheduler
