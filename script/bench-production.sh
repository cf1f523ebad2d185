#!/bin/sh
# Measures the recommended setup beside etcd, on machines that are simulated with network namespaces:
# latency at fixed rates, maximum throughput, the cost of idle holders, and the effects of the
# leader's power loss. It takes about ten minutes, and needs root, HAProxy, iproute2 and nftables.
#
#	script/bench-production.sh [FLAGS]
#
# --help lists the flags.
set -eu

root=$(cd "$(dirname "$0")/.." && pwd)
dir=$(mktemp -d)
trap 'rm -rf "$dir"' EXIT
trap 'exit 1' INT TERM
go build -C "$root" -ldflags=-w -o "$dir" ./cmd/holdfast
go build -C "$root/internal/bench/etcd" -ldflags=-w -o "$dir" ./production go.etcd.io/etcd/server/v3
"$dir/production" measure --holdfast "$dir/holdfast" --etcd "$dir/server" --haproxy-config "$root/deploy/haproxy.cfg" "$@"
