holdfast run -k report --schedule '@hourly UTC' -- true
! holdfast run -k billing/2026-03-01 --done 20h -- sh -c 'exit 3'
holdfast jobs 2>/dev/null | sed -n 1p | grep '^billing.failed.status 3'
