broken_links() {
	for page in *.md docs/*.md clients/*.md; do
		grep -oE '(^|[^]a-zA-Z0-9_])\[[^]]+\]\([^)#: ]+' "$page" | sed 's/.*](//' | while read -r to; do
			[ "$to" = https ] || [ -e "$(dirname "$page")/$to" ] || echo "$page: $to"
		done
	done
}
PATH=$PWD:$path
[ "$(ls -A | tr '\n' ' ')" = ".env.example LICENSE README.md SECURITY.md THIRD_PARTY_NOTICES clients deploy docs holdfast openapi.yaml sbom.cdx.json " ] &&
	take_a_lock "$PWD/holdfast" &&
	holdfast version | grep '^holdfast v1.12.0 ' &&
	! broken_links | grep . &&
	grep -qF "](../clients/FAILOVER.md)" docs/README.md &&
	cd ../../..
