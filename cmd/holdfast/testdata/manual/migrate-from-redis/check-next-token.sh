# shellcheck shell=bash disable=SC2154 # issue-tokens.sh sets holdfast_token
# After the rollback, the library's next token must exceed its last token from Holdfast.
redis_token=$(library_token -p 6379)
echo "want a token above $holdfast_token, got $redis_token"
test "$redis_token" -gt "$holdfast_token"
