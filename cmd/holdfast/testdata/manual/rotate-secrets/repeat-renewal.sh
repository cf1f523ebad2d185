# An earlier script sets the variables, and the sourced file is checked separately.
# shellcheck shell=bash disable=SC1091,SC2154
# Run the printed commands of "Replace a certificate" again.
renewal=$(sed -n '/^## Replace a certificate$/,/^<!--/s/^    [$>] //p' "$SOURCE/docs/rotate-secrets.md")
((machines > 1)) || renewal=$(sed '/peers/d; s/n{1,2,3}/n1/' <<<"$renewal")
eval "$renewal" && . "$SOURCE/cmd/holdfast/testdata/manual/rotate-secrets/await-new-certificates.sh"
