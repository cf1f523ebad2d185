cp -r "$SOURCE/deploy" .
docker() { :; }
kubectl() { # without a cluster: checks what would be sent there
	case "$1 $2" in
	"apply -k") go tool -C "$SOURCE/script/tools" kustomize build "$PWD/$3" | grep -c 'kind: StatefulSet' >/dev/null ;;
	"create secret") command kubectl "$@" --dry-run=client -o yaml >/dev/null ;;
	esac
}
