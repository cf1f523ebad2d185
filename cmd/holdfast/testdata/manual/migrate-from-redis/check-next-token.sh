# shellcheck shell=bash disable=SC2154 # issue-tokens.sh sets holdfast_token
# After the rollback, the library's next token must exceed its last token from Holdfast.
redis_token=$(library_token -p 6379)
if ! test "$redis_token" -gt "$holdfast_token"; then
	echo "want a token above $holdfast_token, got $redis_token" >&2
	false
fi
