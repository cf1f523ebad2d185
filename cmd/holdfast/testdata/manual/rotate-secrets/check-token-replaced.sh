# until_all evaluates its second argument, and an earlier script sets the variables.
# shellcheck shell=bash disable=SC2016,SC2154
# Every server rejects the old token, and accepts the new one. Both changes need a wait, because a
# server may have loaded the revocation from an earlier copy of the file.
until_all "$apis" 'with_token billing check invoice/2031 2>&1 | grep "not a valid"'
until_all "$apis" 'with_token billing-2027 check invoice/2031'
with_token billing-2027 lock --uid billing-1 --exp 1h invoice/2031
