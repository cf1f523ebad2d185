holdfast run -k report/2026-03-02T02:00Z --schedule '0 2 * * * UTC' -- true
! holdfast run -k billing/2026-03-01 --done 20h -- sh -c 'exit 3'
holdfast jobs 2>/dev/null | sed -n 1p | grep '^billing.failed.status 3'
