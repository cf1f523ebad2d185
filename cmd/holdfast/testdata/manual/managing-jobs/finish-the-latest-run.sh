# shellcheck shell=bash
# A rerun prints a reminder if the latest run is due and not done, which depends on the time of the test.
while date -u +%H:%M:%S | grep -q '^01:58:[2-5]'; do sleep 1; done
holdfast run -k report --schedule '0 2 * * 1-5 UTC' -- true 2>/dev/null || [ $? -ge 75 ]
