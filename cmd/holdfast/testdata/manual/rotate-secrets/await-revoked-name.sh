# until_all evaluates its second argument, and an earlier script sets the variables.
# shellcheck shell=bash disable=SC2016,SC2154
until_all "$apis" 'with_certificate clients/billing /count 2>&1 | grep "has no entry"'
