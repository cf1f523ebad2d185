# shellcheck shell=bash
# The next hour's window opens at minute 59. Both of the page's runs must start on one side of that.
while date -u +%M:%S | grep -q '^58:[45]'; do sleep 1; done
