# until_all evaluates its second argument, and an earlier script sets the variables.
# shellcheck shell=bash disable=SC2016,SC2154
# Every server accepts both tokens.
until_all "$apis" 'with_token billing-2027 check invoice/2031 && with_token billing check invoice/2031'
