#!/bin/sh
# Renames the Go module "holdfast" after the repository's public address, and links the packages to
# that address. Run it once, in the root of the source tree:
#
#	script/set-address.sh https://HOST/PATH
#
# Links to files have the form that GitHub uses, ADDRESS/blob/HEAD/FILE.
set -eu

url=${1-}
url=${url%/}
url=${url%.git}
module=${url#https://}
valid=$(printf '%s\n' "$url" | head -n 1 | LC_ALL=C grep -Ex 'https://[a-z0-9][a-z0-9-]*(\.[a-z0-9-]+)+(/[[:alnum:]_-]+(\.[[:alnum:]_-]+)*)+') || true
if [ $# -ne 1 ] || [ -z "$url" ] || [ "$valid" != "$url" ]; then
	echo "usage: script/set-address.sh https://HOST/PATH" >&2
	exit 2
fi
if ! grep -qsx 'module holdfast' go.mod; then
	echo 'set-address: the module in this directory is not named "holdfast". Run the script once, in the root of the source tree.' >&2
	exit 1
fi
gofmt=$(go env GOROOT)/bin/gofmt

# edit FILE SCRIPT: apply a sed script to FILE. The option -i of sed is not portable.
edit() {
	edited=$(sed -E "$2" "$1")
	printf '%s\n' "$edited" >"$1"
}

# files PATTERN: list the files whose name matches PATTERN and that may contain the module path.
files() {
	find . \( -name node_modules -o -name '.?*' \) -prune -o -type f -name "$1" -exec grep -l holdfast {} +
}

# Elsewhere in Go files, "holdfast" names the binary, the metrics or the peer protocol.
import="s#\"holdfast([/\"])#\"$module\\1#g"
files '*.go' | while read -r file; do
	edit "$file" "/^import \\(\$/,/^\\)/ $import
		/^import / $import
		s#^(//go:linkname [^ ]+ )holdfast/#\\1$module/#"
done
"$gofmt" -w .

files go.mod | while read -r file; do
	edit "$file" "s#^(module |replace |require |[[:space:]]+)holdfast([/ ]|\$)#\\1$module\\2#"
	go mod edit -fmt "$file"
done

{ files '*.md' && ls cmd/holdfast/testdata/manual/go/*.sh; } | while read -r file; do
	edit "$file" "/^import \\(/ $import
		s#\`holdfast(\`, \`holdfast/client\`)#\`$module\\1#
		s#(directive for \`)holdfast\`#\\1$module\`#
		s#([\`[:space:]])holdfast/(client|cmd|fence|holdfasttest|internal)([\`/[:space:]])#\\1$module/\\2\\3#g
		s#(-require |-replace \"?)holdfast([@=])#\\1$module\\2#g"
done
edit docs/go.md "s#^The module path is .*, so (Go needs)#To add the client to your module, run \`go get $module/client\`.\\
\\
If you use a fork or a private mirror instead, \\1#"
edit docs/install.md "s%^## Install from source\$%## Install with Go\\
\\
To install only the binary, run \`go install $module/cmd/holdfast@latest\`.\\
Go puts it in \`~/go/bin\` by default.\\
\\
&%"
edit docs/archives-and-git-urls.md "s%^To install the binary without a clone, %A public release needs [only one command](install.md#install-with-go).\\
To install the binary from a fork or a private mirror, %"

# Registries show a README without the repository around it, so its links must be absolute.
for client in python typescript; do
	edit clients/$client/README.md "s#\\]\\(\\.\\./\\.\\./#]($url/blob/HEAD/#g"
done
printf '\n[project.urls]\nHomepage = "%s"\n' "$url" >>clients/python/pyproject.toml
edit clients/typescript/package.json "s#^  \"license\": .*#&\\
  \"homepage\": \"$url\",\\
  \"repository\": { \"type\": \"git\", \"url\": \"git+$url.git\", \"directory\": \"clients/typescript\" },#"
for package in deploy/packages/*.yaml; do
	edit "$package" "s#^license: .*#&\\
homepage: $url#"
done
