#!/bin/sh
# Prints the license notices of the Go modules that are linked into the binary for GOOS and GOARCH.
# It fails if a module has no license file.
set -eu

cd "$(dirname "$0")/.."
export CGO_ENABLED=0 LC_ALL=C

# notice TITLE FILE: print a file under a heading.
notice() {
	printf '\n======== %s ========\n\n' "$1"
	cat "$2"
}

modules=$(go list -deps -f '{{with .Module}}{{if not .Main}}{{.Path}}@{{.Version}} {{.Dir}}{{end}}{{end}}' ./cmd/holdfast)

echo "The holdfast binary contains the following software. To get the source code of a module, run"
echo "\"go mod download MODULE@VERSION\"."

# Some distributions remove Go's license from GOROOT. The Go project's modules have the same text.
notice "The Go standard library" "$(go list -m -f '{{.Dir}}' golang.org/x/sys)/LICENSE"

printf '%s\n' "$modules" | sort -u | while read -r module dir; do
	cd "$dir"
	files=$(find . -type f ! -name '*.go' \( -iname 'LICEN[CS]E*' -o -iname 'COPYING*' -o -iname 'NOTICE*' -o -name PATENTS \))
	if [ -z "$files" ]; then
		echo "$module has no license file" >&2
		exit 1
	fi
	printf '%s\n' "$files" | sort | while read -r file; do
		notice "$module/${file#./}" "$file"
	done
done
