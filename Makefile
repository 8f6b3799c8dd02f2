# make help lists the targets. Everything needs Go only; the demo and some tests need /dev/fuse too.

VERSION    ?= $(shell git describe --always --dirty 2>/dev/null || echo devel)
LDFLAGS    := -s -w -X dfs/cmd/internal/version.version=$(VERSION)
STATICCHECK := go run honnef.co/go/tools/cmd/staticcheck@v0.8.2

# With -trimpath, all builds and tests share the build cache.
export GOFLAGS := $(GOFLAGS) -trimpath

.PHONY: help build packages demo demo-down test quick race fuzz torture powercut chaos bitrot deadnode kernels planted check format vet staticcheck bench microbench generate

help: ## list the targets
	@sed -n 's/^\([a-z-]*\):.*## /\1\t/p' Makefile | expand -t 14

build: ## static binaries into ./bin
	CGO_ENABLED=0 go build -ldflags '$(LDFLAGS)' -o bin/ ./cmd/dfsnode ./cmd/dfsmount ./cmd/dfs

packages: ## .deb and .rpm for amd64 and arm64 into ./dist
	.packaging/build

demo: build ## three nodes on this machine, mounted at ./mnt; returns while they stay up
	@.ci/demo up

demo-down: ## stop the demo and remove every trace of it
	@.ci/demo down

# Tests flush data all the time, so they use a directory in memory if there is one with enough space.
SCRATCH = $(shell findmnt -fnbo AVAIL,OPTIONS /dev/shm 2>/dev/null | awk '$$1 > 6e9 && !/noexec/ { print "TMPDIR=/dev/shm" }')

# Most tests wait for most of the time, so more of them run than there are processors. Packages that take long start first.
test: ## all tests
	$(SCRATCH) go test -count=1 -timeout 25m -p 4 -parallel 4 \
		./test/e2e ./raftmeta ./test/posix ./test/chaos ./fs/vfs ./blob/badgerstore ./cluster ./test/sim ./blob/replica ./...

# These packages start processes, or take more than a few seconds.
SLOW := test/[^a]|raftmeta$$|raftmeta/consensus$$|cluster$$|blob/replica$$|blob/badgerstore$$|fs/vfs$$|cmd/dfsnode/node$$|cmd/dfs/backup$$

quick: format vet ## fast tests for the edit loop, in less than a minute; results of unchanged packages are cached
	go test -p 4 $$(go list ./... | grep -vE '$(SLOW)')

race: ## all tests but those of whole processes, under the race detector
	go test -race -timeout 20m $$(go list ./... | grep -v -e /test/e2e -e /test/posix -e /test/chaos)

FUZZTIME ?= 60s
fuzz: ## every fuzz target for FUZZTIME each; their seeds are part of the tests
	@grep -rho --include=*_test.go -H 'func Fuzz[A-Za-z_]*' cmd fs cluster blob raftmeta | sed 's/func //' | sort | \
	while IFS=: read -r file target; do \
		echo "$$target in $$(dirname $$file)"; \
		go test -run '^$$' -fuzz "^$$target\$$" -fuzztime $(FUZZTIME) ./$$(dirname $$file) || exit 1; \
	done

TORTURE ?= 200000
torture: ## two mounts, random operations and faults, for TORTURE operations; about half an hour
	go test -count=1 -run TestTorture_TwoMounts -v -timeout 3h ./test/e2e -torture.ops $(TORTURE)

CYCLES ?= 200
SEED   ?= 0
GIB    ?= 2
CHAOS  = $(SCRATCH) go test -count=1 -v -timeout 0 ./test/chaos -cycles=$(CYCLES) -seed=$(SEED) -fault='$(FAULT)' -gib=$(GIB)

powercut: ## cut the power of all nodes CYCLES times, and check that nothing synced is lost; needs root
	$(CHAOS) -run TestPowerCut

chaos: ## CYCLES rounds with random faults, as many with operators' tasks, and the same check; needs root; SEED repeats the faults of a run, FAULT=killed selects some
	$(CHAOS) -run TestChaos

bitrot: ## flip CYCLES single bits in each kind of file that a node stores, one after the other; needs root; FAULT=log selects a kind
	$(CHAOS) -run TestBitrot

deadnode: ## kill one of five nodes for good while writers work, with GIB of data, and measure how long the others copy it
	$(CHAOS) -run TestDeadNode

kernels: ## boot Debian's Linux 6.1 and 6.12 in qemu, and run the coherence, mapping, lock and SQLite tests there
	.ci/kernels

planted: ## plant bugs that lose data, one after the other, and see that the tests fail; about five minutes
	$(SCRATCH) go run ./test/planted

check: format vet staticcheck test ## what CI runs
	.ci/kernels -short

format:
	@bad=$$(gofmt -l cmd fs cluster blob raftmeta test); if [ -n "$$bad" ]; then echo "not formatted by gofmt:" $$bad; exit 1; fi

vet:
	go vet ./...

staticcheck:
	$(STATICCHECK) ./...

# Other filesystems to measure: make bench SYSTEMS="gluster=/mnt/gluster nfs=/mnt/nfs"
bench: build ## dfs beside the local disk and a pass-through mount; takes some minutes and writes a plot
	go run ./test/bench/compare -plot test/bench/results.svg $(SYSTEMS)

microbench: ## benchmarks of single packages
	go test -run '^$$' -bench . -benchtime 2s $$(go list ./... | grep -v /test/bench)

generate: ## Go code from the .proto files; needs protoc, protoc-gen-go and protoc-gen-go-grpc
	protoc --go_out=. --go_opt=module=dfs --go-grpc_out=. --go-grpc_opt=module=dfs \
		raftmeta/metapb/meta.proto $(wildcard blob/blobpb/*.proto cluster/clusterpb/*.proto)
