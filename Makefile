# make help lists the targets. Everything needs Go only; mounts need /dev/fuse too.

STATICCHECK := go run honnef.co/go/tools/cmd/staticcheck@v0.8.2
GOVULNCHECK := golang.org/x/vuln/cmd/govulncheck@v1.11.0
PROGRAMS    := ./cmd/dfsnode ./cmd/dfsmount ./cmd/dfs

# With these two settings, all builds and tests share the build cache. The linker strips DWARF anyway.
export GOFLAGS     := $(GOFLAGS) -trimpath -gcflags=all=-dwarf=false
export CGO_ENABLED := 0

.PHONY: $(shell sed -n 's/^\([a-z0-9-]*\):.*/\1/p' Makefile)

help: ## list the targets
	@sed -n 's/^\([a-z0-9-]*\):.*## /\1\t/p' Makefile | expand -t 16

# If the installed Go is too old, .ci/toolchain puts a newer one there.
export PATH := $(CURDIR)/bin/_go/bin:$(PATH)
toolchain:
	@.ci/toolchain

build: toolchain ## static binaries into ./bin
	go build -ldflags '-s -w' -o bin/ $(PROGRAMS)

PREFIX ?= /usr/local
install: build ## programs, mount helper, manual and units into DESTDIR/PREFIX
	PREFIX='$(PREFIX)' DESTDIR='$(DESTDIR)' .packaging/install

packages: toolchain ## .deb and .rpm for amd64 and arm64 into ./dist; PACKAGES=deb/amd64 builds only that
	.packaging/build $(PACKAGES)

DIST ?= dist
ARCH ?= $(shell go env GOARCH)
VERSION = $(shell .packaging/version)
image: toolchain ## container image for ARCH into ./dist; needs no Docker
	GOARCH=$(ARCH) go build -ldflags '-s -w' -o '$(DIST)/programs/' $(PROGRAMS)
	go -C .packaging/image run . -programs '$(abspath $(DIST))/programs' -arch $(ARCH) -version $(VERSION) \
		-o '$(abspath $(DIST))/dfs-$(VERSION)-$(ARCH).tar'
	@rm -r '$(DIST)/programs'

demo: build ## three nodes on this machine, mounted at ./mnt; returns while they stay up
	@.ci/demo up

demo-down: ## stop the demo and remove every trace of it
	@.ci/demo down

# Tests flush data all the time, so they use a directory in memory if there is one with enough space.
SCRATCH = $(shell findmnt -fnbo AVAIL,OPTIONS /dev/shm 2>/dev/null | awk '$$1 > 6e9 && !/noexec/ { print "TMPDIR=/dev/shm" }')

# Tests of different packages must not see each other's mounts.
ISOLATE = -exec "'$(CURDIR)/.ci/isolate'"

# The tests use the programs in ./bin.
HARNESS = HARNESS_PROGRAMS='$(CURDIR)/bin'

# The environment of the compiler and the linker. .ci/isolate hides it from the tests.
TOOLS = GOGC=off GOMEMLIMIT=768MiB

# The tests are sorted into tiers; see test/tier. A target that runs one depends on build.
# With STRICT=1, a skipped test fails its tier.
TEST_FLAGS = $(ISOLATE) -count=1 -vet=off -ldflags '-s -w' -timeout 25m
TIER       = @$(SCRATCH) $(HARNESS) $(TOOLS) go run ./test/run $(1) $(TEST_FLAGS)
GO_TEST    = $(SCRATCH) $(HARNESS) go test $(TEST_FLAGS)

# Many tests wait for most of the time, so more of them run than there are processors.
JOBS = $(shell expr $$(nproc) + 2)

# One compiler for each job fills the processors already, and is cheaper without threads of its own.
test: TOOLS += GOMAXPROCS=1
test: build ## unit tests, the simulation and one real cluster; for each change
	$(call TIER,short) -p $(JOBS) -parallel 8

test-slow: build ## unit tests that take seconds each, and more seeds of the simulation
	$(call TIER,slow) -p $(JOBS) -parallel 4

test-encrypted: build ## the unit tests of the stored metadata once more, with encryption
	DFS_TEST_ENCRYPTION=1 $(GO_TEST) -run . ./raftmeta ./raftmeta/internal/machine ./raftmeta/storage/...

test-core: build clusters ## POSIX, and the main tests with real clusters: coherence and sessions; most need root
	$(call TIER,core) -p 2 -parallel 6

test-e2e: build clusters ## all other tests with real clusters, with one round of chaos; most need root
	$(call TIER,e2e) -p 2 -parallel 6

# The other tiers run these tests on ext4.
FULL_DISKS = -p 1 -parallel 6 -run '^Test(FullDisk_|FullFastClass_|Trash_GivesWayOldest|NodeWithAFullDisk_)' ./test/e2e/storage ./test/e2e/access

test-filesystems: build clusters ## the clusters with full disks once more, on XFS and on btrfs; needs root
	HARNESS_MKFS=mkfs.xfs $(GO_TEST) $(FULL_DISKS)
	HARNESS_MKFS=mkfs.btrfs $(GO_TEST) $(FULL_DISKS)

# Compiling comes first, so that it does not count against the time-outs of running clusters.
clusters: toolchain
	go list -test -deps -export ./test/... >/dev/null

test-timing: build ## upper bounds on real time, one test at a time; needs a quiet machine
	$(call TIER,timing) -p 1 -parallel 1

RELEASES ?= all
compat: HARNESS += COMPAT_RELEASES=$(RELEASES)
compat: build ## the data of RELEASES (all, newest or older) opens, and the newest upgrades while it runs; needs the git history
	$(call TIER,compat) -p 1 -parallel 4

test-install: build ## the package, the image, a clone, CSI, Samba and NFS-Ganesha; needs root and the packages in .ci/run
	$(call TIER,install) -p 1 -parallel 4

test-soak: build machines ## the tests that check-full has no time for; needs root, Debian 12 and micromamba
	$(call TIER,soak) -p 1 -parallel 4 -timeout 2h

# Searches use a new seed, unless one is given; see test/dice. Other targets do not pass it on.
TEST_SEED := $(or $(TEST_SEED),$(shell date +%s))

soak: ## search with new seeds, and run all that check-full has no time for; takes hours; TEST_SEED repeats a run
	$(MAKE) -j 1 --keep-going TEST_SEED=$(TEST_SEED) CYCLES=30 test test-slow test-encrypted test-core test-e2e compat test-soak \
		test-filesystems sim torture chaos powercut bitrot deadnode upgrades crashes databases absence kernels fuzz planted

test-systemd: build machines ## follow docs/three-machines.md and docs/systemd.md with the package, in containers and in qemu; needs root and Debian 12
	$(GO_TEST) -v -run TestSystemd ./test/install

test-kubernetes: build machines ## follow docs/kubernetes.md with three kubelets; needs root, Debian 12 and micromamba
	@command -v micromamba >/dev/null || { echo "install micromamba: it fetches Kubernetes from conda-forge"; exit 1; }
	$(GO_TEST) -v -timeout 1h -run TestKubernetesCluster ./test/install

# Installs what boots containers and virtual machines.
machines:
	[ "$$(which systemd-nspawn mmdebstrap qemu-system-x86_64 busybox nft ip | wc -l)" = 6 ] || { apt-get -qq update && \
		apt-get -qq -y --no-install-recommends install systemd-container mmdebstrap qemu-system-x86 busybox-static nftables iproute2; }

gateways: build ## Samba and NFS-Ganesha on two gateways, with real clients and smbtorture; needs root and the packages in .ci/run
	$(GO_TEST) -v -parallel 4 -run . ./test/gateways

# The packages in which goroutines share state.
CONCURRENT := fs/vfs|fs/fusefs|fs/lock|raftmeta(/(internal|consensus|leader|leases|changes|metarpc)|$$)|blob/(replica|disks|diskcache)|cluster
RACED = $$(go list ./... | grep -E '^dfs/($(CONCURRENT))')

race: toolchain ## the packages with concurrency, under the race detector; needs a C compiler
	$(SCRATCH) CGO_ENABLED=1 go test $(ISOLATE) -race -run . -count=1 -vet=off -p 4 -timeout 25m ./raftmeta ./fs/vfs $(RACED)

# Compiles what race needs into the build cache.
race-build:
	CGO_ENABLED=1 nice -n 19 go list -race -test -deps -export $(RACED) >/dev/null

FUZZTIME ?= 60s
fuzz: toolchain ## every fuzz target for FUZZTIME each; their seeds are part of the tests
	@grep -rho --include=*_test.go -H 'func Fuzz[A-Za-z_]*' cmd fs cluster blob raftmeta | sed 's/func //' | sort | \
	while IFS=: read -r file target; do \
		echo "$$target in $$(dirname $$file)"; \
		go test -run '^$$' -fuzz "^$$target\$$" -fuzztime $(FUZZTIME) ./$$(dirname $$file) || exit 1; \
	done

TORTURE ?= 200000
torture: toolchain ## three mounts, random operations, locks and faults, for TORTURE operations; about half an hour
	TEST_SEED=$(TEST_SEED) go test -count=1 -run 'TestTorture_.*AsOneMachine' -v -timeout 3h ./test/e2e/coherence -torture.ops $(TORTURE)

CYCLES ?= 200
TAKEOVERS = TEST_SEED=$(TEST_SEED) $(SCRATCH) go test -count=1 -run TestTakeoversUnderLoad -v -timeout 3h ./test/e2e/mounts -takeover.nodes 3 -takeover.postgres

upgrades: toolchain ## upgrade a mount CYCLES times under PostgreSQL, tar, tail -F, a mapping and locks; needs root and Debian's postgresql
	$(TAKEOVERS) -takeover.upgrades $(CYCLES) -takeover.kills 0

crashes: toolchain ## kill a mount's worker CYCLES times under the same load
	$(TAKEOVERS) -takeover.upgrades 0 -takeover.kills $(CYCLES)

databases: toolchain ## PostgreSQL and SQLite keep their rows through CYCLES kills of the worker and 20 ended sessions
	$(TAKEOVERS) -run TestDatabases_Keep -takeover.kills $(CYCLES) -takeover.ends 20

ABSENCE ?= 10m
absence: toolchain ## stop mounts with unsynced files for ABSENCE, and check that nothing is lost
	$(SCRATCH) go test -count=1 -run 'NobodyNeedsIt|SurvivesARestartOfTheCluster|MountThatIsAway' -v -parallel 4 -timeout 0 \
		./test/e2e/sessions -absence $(ABSENCE)

SEED   ?= 0
GIB    ?= 2
CHAOS  = TEST_SEED=$(TEST_SEED) $(SCRATCH) go test $(ISOLATE) -count=1 -v -timeout 0 ./test/chaos -cycles=$(CYCLES) -seed=$(SEED) -fault='$(FAULT)' -gib=$(GIB)

OPS ?= 1000000
sim: toolchain ## simulate mounts under faults, for OPS operations on new seeds; SEED or PLAN repeats and shrinks a failure
	$(SCRATCH) go run ./test/sim -ops $(OPS) -seed $(SEED) -plan '$(PLAN)'

sim-coverage: toolchain ## list the blocks of the product that OPS operations of the simulation do not reach
	$(SCRATCH) go run ./test/sim/coverage -ops $(OPS)

DRILL ?= .
drills: build ## each part of a node fails in each way, and the cluster must name that and recover; needs root; DRILL=link selects some
	$(GO_TEST) -v -timeout 2h -parallel 3 -run '^TestDrills$$/$(DRILL)' ./test/drills

DAYS ?= 60
age: build ## a cluster lives through DAYS of a team's work in 40 minutes, and must cost no more than a young one; needs root; draws bin/age.svg
	$(HARNESS) go test $(TEST_FLAGS) -v -timeout 0 -run . ./test/age -days $(DAYS) -plot '$(CURDIR)/bin/age.svg'

powercut: toolchain ## cut the power of all nodes CYCLES times, and check that nothing synced is lost; needs root
	$(CHAOS) -run TestPowerCut

# The two tests run one after the other. The nodes of the first scrub without a pause, and after some rounds they would
# leave those of the second too little processor time to replay their logs.
chaos: toolchain ## CYCLES rounds with random faults, as many with operators' tasks, and the same check; needs root; SEED repeats the faults of a run, FAULT=killed selects some
	$(CHAOS) -parallel 1 -run TestChaos

bitrot: toolchain ## flip CYCLES single bits in each kind of file that a node stores, one after the other; needs root; FAULT=log selects a kind
	$(CHAOS) -run TestBitrot

deadnode: toolchain ## kill one of five nodes for good while writers work, with GIB of data, and measure how long the others copy it
	$(CHAOS) -run TestDeadNode

kernels: toolchain ## boot Debian's Linux 6.1 and 6.12 in qemu, and run the coherence, mapping, lock, SQLite and takeover tests there
	.ci/kernels

planted: toolchain ## switch on known faults, one after the other, and see that their tests fail
	$(SCRATCH) go run ./test/planted

check: ## what CI runs; for each change
	$(MAKE) -j 1 STRICT=1 test format tidy generated test-core
	$(MAKE) -j 2 STRICT=1 RELEASES=newest compat check-source

check-source:
	nice -n 19 $(MAKE) -j 1 vet staticcheck

check-full: ## check, and all other tests but those of soak; before a feature counts as done
	$(MAKE) check
	$(MAKE) check-rest

# The tests of other programs leave processor time unused, and the build for the race detector gets that.
check-rest:
	$(MAKE) -j 1 STRICT=1 test-slow test-encrypted test-timing test-e2e test-filesystems
	$(MAKE) -j 2 check-others race-build
	$(MAKE) race
	.ci/kernels -short

check-others:
	$(MAKE) -j 1 STRICT=1 RELEASES=older compat test-install

format: toolchain
	@bad=$$(gofmt -l cmd fs cluster blob raftmeta test); if [ -n "$$bad" ]; then echo "not formatted by gofmt:" $$bad; exit 1; fi

tidy: toolchain
	go mod tidy -diff

vet: toolchain
	go vet ./...

staticcheck: toolchain
	$(STATICCHECK) ./...

# It is no part of check, because it needs the network, and its result changes without a commit.
# govulncheck exits with 3 if it has found something. It would take any directory for an empty database.
VULNDB ?= https://vuln.go.dev
vulnerabilities: toolchain ## fail if the programs use code with a known vulnerability; needs VULNDB, Go's database; before a release
	@db='$(VULNDB)'; case $$db in file://*) [ -s "$${db#file://}/index/modules.json" ] || \
		{ echo "Nothing was checked: $$db has no index/modules.json, so it is no copy of the database." >&2; exit 1; } ;; esac
	GOBIN='$(CURDIR)/bin' go install -ldflags '-s -w' $(GOVULNCHECK)
	@bin/govulncheck -db '$(VULNDB)' $(PROGRAMS); case $$? in \
		0) ;; \
		3) echo 'Raise these modules in go.mod. For the standard library, raise its toolchain.' >&2; exit 1 ;; \
		*) echo 'Nothing was checked. If $(VULNDB) cannot be reached, give a copy of it: VULNDB=file:///DIRECTORY' >&2; exit 1 ;; \
	esac

# A part of it, and more systems: make bench BENCH="-settings one,three" SYSTEMS="old=../old/bin nfs=/mnt/a,/mnt/b,/mnt/c"
bench: build ## dfs beside other filesystems: one mount, three, and as root simulated networks; BENCH=-help lists the flags
	go build -o bin/compare ./test/bench/compare
	bin/compare -json bin/bench.json -plot bin/bench.svg $(BENCH) $(SYSTEMS)

RELEASE ?= cf23378d
bench-compare: build ## time and processor time of this tree, divided by those of the commit RELEASE
	rm -rf bin/_release && mkdir bin/_release
	git archive -o bin/_release/source.tar '$(RELEASE)'
	cd bin/_release && tar -xf source.tar && go build -ldflags '-s -w' -o bin/ $(PROGRAMS)
	go build -o bin/compare ./test/bench/compare
	bin/compare -systems dfs -settings bursts -rounds 80 $(BENCH) '$(RELEASE)=bin/_release/bin'

bench-size: build ## count bytes, records, calls and memory at N and 10 N, and what the disks do; needs root
	@echo '| cost | N | at N | at 10 N |' && echo '|---|---|---|---|'
	@TEST_SIZE=large $(GO_TEST) -v -p 1 -run '^TestSize_' >bin/size.log 2>&1 \
		$$(grep -rl --include='*_test.go' '^func TestSize_' ./cmd ./fs ./cluster ./blob ./raftmeta ./test | xargs dirname | sort -u); \
		code=$$?; grep -E '^(\||--- SKIP|--- FAIL|FAIL)' bin/size.log; [ $$code = 0 ] || echo 'see bin/size.log'; exit $$code

microbench: toolchain ## benchmarks of single packages
	go test -run '^$$' -bench . -benchtime 2s $$(go list ./... | grep -v /test/bench)

# GENERATE writes the Go code of the .proto files below the directory $(1). The plug-ins are built into ./bin.
define GENERATE
	GOBIN='$(CURDIR)/bin' go install google.golang.org/protobuf/cmd/protoc-gen-go
	GOBIN='$(CURDIR)/bin' go install google.golang.org/grpc/cmd/protoc-gen-go-grpc@v1.6.2
	PATH='$(CURDIR)/bin':"$$PATH" protoc --go_out=$(1) --go_opt=module=dfs --go-grpc_out=$(1) --go-grpc_opt=module=dfs \
		$(wildcard */*pb/*.proto)
endef

generate: toolchain ## Go code from the .proto files; needs protoc
	$(call GENERATE,.)

generated: toolchain
	rm -rf bin/_generated && mkdir -p bin/_generated
	$(call GENERATE,bin/_generated)
	@cd bin/_generated && for f in $$(find . -name '*.go'); do \
		diff -I '^//.* protoc  *v' $$f ../../$$f || { echo "$$f is out of date: run make generate"; exit 1; }; \
	done
