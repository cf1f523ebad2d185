cp -r "$SOURCE/deploy" .
docker() { :; }
kubectl() { # without a cluster: checks what would be sent there
	command -v kubectl >/dev/null || return 0
	case "$1 $2" in
	"apply -k") command kubectl kustomize "$3" | grep -c 'kind: StatefulSet' >/dev/null ;;
	"create secret") command kubectl "$@" --dry-run=client -o yaml >/dev/null ;;
	esac
}
