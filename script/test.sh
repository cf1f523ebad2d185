#!/bin/sh
# make test: formatting, vet and the short tests, with fixed seeds. It needs only Go.
set -eu

export CGO_ENABLED=0 RAPID_SEED="${RAPID_SEED:-1}"

sh script/gofmt.sh
go vet ./...
go test -short -count=1 -vet=off ./...
