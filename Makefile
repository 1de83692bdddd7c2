# Bare make prints the targets.
GO      ?= go
BINARY  := build/osteon
SAMPLES := testdata/samples
# The product is one static binary without cgo; only the race detector needs cgo.
export CGO_ENABLED := 0

SOURCES := ./bench/... ./cmd/... ./dicomsvc/... ./erasure/... ./node/... ./raft/...
RACE := ./dicomsvc ./dicomsvc/dul ./dicomsvc/dimse ./erasure ./erasure/journal ./raft/local ./raft/vault

.PHONY: help
help: ## print the targets
	@grep -hE '^[a-z-]+:.*## ' $(MAKEFILE_LIST) | sed -E 's/:.*## /\t/' | expand -t 14

.PHONY: build
build: ## build build/osteon, one static binary, and build/osteon-codec where its libraries are
	$(GO) build -trimpath -o $(BINARY) ./cmd/osteon
	@cmd/osteon-codec/build build/osteon-codec

.PHONY: deb
deb: build ## a Debian package in build/, with the systemd unit and the admin guide
	deploy/deb

.PHONY: run
run: build ## a three-site ring here: store samples, lose a site, read everything, get it back, keep running
	./$(BINARY) dev --sites 3 --nodes 2 --demo $(SAMPLES)

.PHONY: dev
dev: build ## a three-site ring here, empty, in the foreground
	./$(BINARY) dev --sites 3 --nodes 2

.PHONY: compose-test
compose-test: deps build ## three sites as compose.yaml makes them, at a Docker engine of its own; as root, leaves nothing
	deploy/compose-check

.PHONY: helm-test
helm-test: deps build ## a ring by the Helm chart in a Kubernetes cluster of its own: joins, lost pods, a second site; as root, leaves nothing
	deploy/helm/check

.PHONY: deps
deps: ## install what the tests need besides Go (Debian packages, as root)
	bash .ci/deps

.PHONY: check
check: ## gofmt, vet, staticcheck, tidy
	@unformatted=$$(gofmt -l $$(git ls-files '*.go')); if [ -n "$$unformatted" ]; then echo "not gofmt'ed: $$unformatted"; exit 1; fi
	$(GO) mod tidy -diff
	$(GO) vet ./...
	$(GO) tool staticcheck ./...

.PHONY: unit
unit: ## tests of every package but the ones that start rings of processes
	$(GO) test -timeout 15m -parallel 4 ./node/nodetest ./node $$($(GO) list ./... | grep -v '/cmd/osteon$$') # the longest first; many tests wait

.PHONY: race
race: ## the concurrent packages under the race detector (needs gcc)
	CGO_ENABLED=1 $(GO) test -race -short -p 1 -parallel 8 -timeout 15m $(RACE) # one package after the other: their tests wait in real time

.PHONY: e2e
e2e: ## tests of the built program: rings of processes, DCMTK, kills, power cuts
	$(GO) test -timeout 25m -parallel 6 ./cmd/osteon # most of them wait

.PHONY: chaos
chaos: deps ## every fault row on rings of processes, at full length, about half an hour; make e2e has the short form
	@.ci/chaos $(CHAOS)

.PHONY: load
load: ## the long form of the load tests: floods, slow sockets, huge objects
	$(GO) test -timeout 10m -count=1 -v -run 'F46|F57' ./dicomsvc ./dicomsvc/dimse ./dicomsvc/dicom
	$(GO) test -timeout 20m -count=1 -v -run 'F46|F47' ./cmd/osteon -load-long

.PHONY: soak
soak: ## a ring of three sites under a gentle load for TIME (2h), one fault after the other, SEED; nothing is lost, nothing leaks
	$(GO) test -count=1 -v -timeout 0 -run '^TestSoak$$' ./cmd/osteon -soak $(or $(TIME),2h) -seed $(or $(SEED),0)

.PHONY: upgrade-test
upgrade-test: ## take a ring under load from the build of the commit FROM to this one, node by node
	$(GO) test -count=1 -v -timeout 30m -run '^TestUpgradeFrom$$' ./cmd/osteon -upgrade.from "$(or $(FROM),$(error say from which commit: make upgrade-test FROM=commit))"

.PHONY: sim
sim: ## whole rings under faults on a virtual clock: SEEDS=n from FIRST on, or SEED=x
	$(GO) test -count=1 -timeout 0 -run 'TestSim$$' -v ./node/nodetest -args -seeds $(or $(SEEDS),20) -first $(or $(FIRST),1) -seed $(or $(SEED),0)

.PHONY: sim-short
sim-short: ## 80 seeds of sim, and 20 under the race detector (needs gcc); make sim SEEDS=n for more
	$(GO) test -count=1 -timeout 20m -run 'TestSim$$' ./node/nodetest -args -seeds 80
	CGO_ENABLED=1 $(GO) test -race -count=1 -timeout 20m -run 'TestSim$$' ./node/nodetest -args -seeds 20 -first 81

.PHONY: sim-long
sim-long: ## the scenarios of the simulation at full length: a day's cut, 1,000 rings whose members change (20 minutes of processor time)
	$(GO) test -count=1 -timeout 6h -run 'TestF' ./node/nodetest -args -long

.PHONY: test-short
test-short: ## the quick part of the unit tests
	$(GO) test -short -timeout 5m $$($(GO) list ./... | grep -v '/cmd/osteon$$')

.PHONY: test
test: deps-and-compile check unit-and-compile race-and-fuzz sim-short e2e ## everything that CI runs

# On a fresh machine compiling takes minutes; it is done beside what mostly waits. By name, not ./..., which would walk through what deps is unpacking.
.PHONY: deps-and-compile unit-and-compile compile compile-race
deps-and-compile:
	@$(MAKE) --no-print-directory -j2 deps compile
unit-and-compile:
	@$(MAKE) --no-print-directory -j2 unit compile-race
compile:
	$(GO) vet $(SOURCES)
	$(GO) tool staticcheck $(SOURCES)
compile-race:
	CGO_ENABLED=1 nice -n 19 $(GO) build -race -p 1 $(RACE) ./node/nodetest

.PHONY: race-and-fuzz
race-and-fuzz: ## race and fuzz-short side by side: the one waits, the other computes at low priority
	@$(MAKE) --no-print-directory -j2 --output-sync=target race fuzz-short

.PHONY: fuzz-short
fuzz-short: ## fuzz every target of the list in .ci/fuzz for 10 s; fails when one is missing
	@nice -n 19 .ci/fuzz 10s

.PHONY: fuzz
fuzz: ## the same for TIME each, or all targets of one package: make fuzz PKG=./dicomsvc/dicom TIME=10m
	@nice .ci/fuzz $(or $(TIME),2m) $(PKG)

.PHONY: planted
planted: ## show that each planted bug is caught by a test (BUG=name for one)
	$(GO) run ./cmd/planted $(BUG)

.PHONY: damage
damage: ## damage every kind of file of a node in every way, OFFSETS bit flips each; SEED chooses files and offsets
	$(GO) test -count=1 -timeout 120m -v -run '^TestF15DamagedFiles$$' ./node/nodetest -args -damage.offsets=$(or $(OFFSETS),20) -damage.seed=$(or $(SEED),1) | grep -v '^=== '

.PHONY: crashpoints
crashpoints: ## kill nodes at STATES points a scenario of their disks' changes and want each ring to recover
	$(GO) test -count=1 -timeout 60m -v -run '^TestCrashPoints$$' ./node -args -crash.states=$(or $(STATES),45)

.PHONY: golden
golden: ## refresh golden files; review the difference as behaviour
	$(GO) test ./... -run Golden -update

.PHONY: pixels
pixels: ## every frame of every file of the corpus beside the repository against DCMTK, GDCM and OpenJPEG, listed
	$(GO) test -count=1 -timeout 60m -v -run '^TestSamplesEqualThoseOfOtherDecoders$$' ./dicomsvc/pixel -args -corpus

.PHONY: bench
bench: build ## give Osteon, and Orthanc and DCMTK where they are installed, the same work in turn; TIME a load (5s)
	./$(BINARY) bench peers -d $(or $(TIME),5s) -o build/bench.json

.PHONY: bench-full
bench-full: build ## the same for 60 s a load, three rounds, then every scenario with a catalog of INSTANCES (10000000): most of a day
	./$(BINARY) bench peers -d 60s --rounds 3 --catalog 100000 -o build/bench-full.json
	./$(BINARY) bench scenario --all -d 60s --instances $(or $(INSTANCES),10000000) -o build/scenarios.json

.PHONY: microbench
microbench: ## the packages' own benchmarks
	$(GO) test -run '^$$' -bench . -benchtime 1s ./erasure/... ./dicomsvc/dicom ./raft/catalog ./node/link ./bench

.PHONY: speed
speed: ## instances a second, CPU and memory of rings that share this machine with their senders, TIME a load (60s)
	$(GO) test -count=1 -v -timeout 30m -run '^TestSpeed$$' ./cmd/osteon -speed $(or $(TIME),60s)

.PHONY: viewer
viewer: deps ## open a study in the OHIF viewer, in headless Chromium; the screenshot is build/viewer.png
	@mkdir -p build
	$(GO) test -count=1 -v -timeout 10m -run '^TestForeignClients$$/^OHIF$$' ./cmd/osteon -viewer.shot $(CURDIR)/build/viewer.png

.PHONY: cover
cover: ## statement coverage of the unit tests
	$(GO) test -cover $$($(GO) list ./... | grep -v '/cmd/osteon$$')
