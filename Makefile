# `make help` lists what there is to make.

# Arguments for `make run`, such as ARGS="-p 4000".
ARGS =
# Which benchmarks `make bench` runs, as a regular expression.
BENCH = .
# For how long `make fuzz` runs each fuzz target.
FUZZTIME = 10s
# The seed of `make faults`, its duration, the deployment to test, the kind of fault,
# and a clone whose program is tested, for example at an earlier commit; empty for a
# random seed, one short round, all deployments, all kinds, and this clone.
SEED =
TIME =
ONLY =
KIND =
PROGRAM =
# The output of `holdfast version`; empty if it is unknown.
VERSION ?= $(shell git describe --tags --always --dirty 2>/dev/null)

# Keeps paths of this machine out of binaries. Tests leave it empty, since it compiles
# all packages again.
TRIMPATH ?= -trimpath

# Where `make install` installs the program; DESTDIR is a directory in place of /.
PREFIX ?= /usr/local
DESTDIR ?=

# The platforms of `make release`.
PLATFORMS = linux/amd64 linux/arm64 darwin/amd64 darwin/arm64 windows/amd64 windows/arm64

# The vulnerability database of `make vulncheck`: an https://, http:// or file:// URL.
VULNDB ?= https://vuln.go.dev

# The time of the commit: a wall clock that is earlier is wrong.
COMMITTED = $(shell git log -1 --format=%ct 2>/dev/null)

# The flags of go test in the nested modules.
TEST_FLAGS = -count=1 -vet=off -timeout 30m -parallel 4

LDFLAGS = -s -w -X main.version=$(VERSION) -X holdfast/internal/locks/engine.builtAt=$(COMMITTED)

# Later versions read in go.mod which one is needed, and fetch it.
GO = $(word 3,$(shell go version 2>/dev/null))
ifneq (,$(filter go1.1% go1.20%,$(GO)))
$(error Holdfast needs Go 1.26, and this is $(GO). Go 1.21 or later fetches it by itself)
endif

.PHONY: help run build install packages release vulncheck test test-all test-clients test-modules test-typescript test-python check needs bench fuzz abuse pictures faults soak clean

help: ## list the targets
	@sed -n 's/^\([a-z-]*\):.*## /\1\t/p' $(MAKEFILE_LIST) | expand -t 17

run: ## start the service, its state in holdfast-data; flags: make run ARGS="-p 4000"
	CGO_ENABLED=0 go run ./cmd/holdfast serve $(ARGS)

build: ## build bin/holdfast, one static binary
	CGO_ENABLED=0 go build $(TRIMPATH) -buildvcs=false -ldflags '$(LDFLAGS)' -o bin/holdfast ./cmd/holdfast

# Without Go, as under sudo, it takes what `make build` has built.
install: ## install below PREFIX (/usr/local): program, manual pages, completions, systemd unit
	@if command -v go >/dev/null || [ ! -e bin/holdfast ]; then $(MAKE) --no-print-directory build; fi
	@sh script/install.sh bin/holdfast '$(PREFIX)' '$(DESTDIR)'

packages: build ## build .deb, .rpm and .apk for the Linux platforms in dist
	@sh script/packages.sh '$(or $(VERSION),devel)' '$(LDFLAGS)' $(patsubst linux/%,%,$(filter linux/%,$(PLATFORMS)))
	@sh script/warn-old-go.sh '$(GO)'

release: ## build for all platforms, archives with checksums in dist
	@sh script/release.sh '$(or $(VERSION),devel)' '$(LDFLAGS)' $(PLATFORMS)
	@sh script/warn-old-go.sh '$(GO)'

vulncheck: ## check for known vulnerabilities in Go and the dependencies; needs the network
	@sh script/vulncheck.sh '$(VULNDB)' $(sort $(patsubst %/,%,$(dir $(PLATFORMS))))

# With -trimpath, go and staticcheck reuse what they have built and checked in other
# clones, and in the copies of this one that tests make. Without DWARF, which no test reads, go compiles faster.
test test-all: export GOFLAGS := $(shell go env GOFLAGS 2>/dev/null) -trimpath -gcflags=all=-dwarf=false

test: ## formatting, vet and the short tests; needs only Go
	@sh script/test.sh

test-all: needs ## install what the tests need, and run all checks and tests
	@$(MAKE) --no-print-directory test check
	@sh script/test-all.sh

test-clients: test-typescript test-python ## test clients/typescript and clients/python, and run the scenarios of all clients
	@sh script/test-python.sh scenarios

# Fuzzing has a number of inputs and no time limit: at a time limit, go test sometimes fails for no other reason
# (go.dev/issue/75804, fixed in Go 1.27).
test-modules: ## test the nested Go modules, and fuzz each target briefly
	CGO_ENABLED=0 sh script/fuzz.sh 5000x
	CGO_ENABLED=1 go test -C internal/test/sqltest -race $(TEST_FLAGS) ./...
	CGO_ENABLED=1 go test -C internal/test/browser -race $(TEST_FLAGS) ./...
	CGO_ENABLED=1 go test -C internal/bench/redis -race $(TEST_FLAGS) ./...
	CGO_ENABLED=0 go test -C internal/test/goclients $(TEST_FLAGS) ./...
	CGO_ENABLED=0 go test -C internal/test/generated $(TEST_FLAGS) ./...

test-typescript: ## test clients/typescript; skipped without node, except in CI
	@sh script/test-typescript.sh

test-python: ## test clients/python; skipped without Python 3.11, except in CI
	@sh script/test-python.sh

check: ## gofmt, go vet and staticcheck in all modules
	@sh script/gofmt.sh
	@CGO_ENABLED=0 sh script/check.sh .
	@CGO_ENABLED=0 sh script/check.sh internal/test/fusedisk
	@CGO_ENABLED=0 sh script/check.sh clients/scenarios
	@CGO_ENABLED=1 sh script/check.sh internal/test/sqltest -race
	@CGO_ENABLED=1 sh script/check.sh internal/test/browser -race
	@CGO_ENABLED=1 sh script/check.sh internal/bench/redis -race
	CGO_ENABLED=0 go vet -C internal/bench/etcd ./...
	CGO_ENABLED=0 go vet -C internal/test/goclients ./...
	CGO_ENABLED=0 go vet -C internal/test/generated ./...

needs: ## install what the tests need besides Go, or list what is missing
	@sh script/needs.sh

bench: ## run the benchmarks; some of them: make bench BENCH=Lock
	go test -run '^$$' -bench '$(BENCH)' -benchmem ./...
	go test -C internal/bench/redis -run '^$$' -bench '$(BENCH)' -benchmem ./...
	go test -C internal/test/browser -run '^$$' -bench '$(BENCH)' -benchmem ./...

fuzz: ## run each fuzz target for FUZZTIME, and the property tests with random seeds
	@sh script/fuzz.sh $(FUZZTIME)
	go test -count=1 -timeout 0 ./internal/locks/table -run 'TestProperty$$' -property.commands=1000000
	go test -count=1 -timeout 0 ./internal/stores/redisstore -run MatchTable -rapid.checks=500
	go test -count=1 ./internal/access/auth ./internal/locks/storeapi ./internal/locks/latch ./internal/wire

abuse: ## overload a server: 10,000 connections, 50,000 waiters, a million keys; some minutes
	ulimit -n "$$(ulimit -H -n)" && go test ./internal/http/api -count 1 -v -timeout 1h -abuse \
		-run 'IdleAndSlow|ManyWaiters|ManyKeys|CompressedAndNested|RequestSmuggling|FloodsOfHeaders|InvalidFrames'

pictures: needs ## update the screenshots in docs; best with the fonts Inter and JetBrains Mono
	go test -C internal/test/browser -run Pictures -count=1 -pictures "$(CURDIR)/docs"

faults: needs ## inject faults into real deployments and check the rules: SEED=7 TIME=30m ONLY=cluster-3 KIND=pause
	go test ./internal/test/faults -run TestFaults -count 1 -v -timeout 0 \
		-args -giving-up -seed $(or $(SEED),0) $(if $(TIME),-time $(TIME)) $(if $(ONLY),-only $(ONLY)) $(if $(KIND),-kind "$(KIND)") $(if $(PROGRAM),-program "$(abspath $(PROGRAM))")

soak: ## run for TIME (default 1h) and check that memory and goroutines do not grow
	go test ./internal/test/faults -run TestSoak -count 1 -v -timeout 0 -args -soak $(or $(TIME),1h)

clean: ## remove build results
	rm -rf bin dist
