# Bare make prints the targets. docs/testing.md explains the tests, docs/install.md the installation.
GO     ?= go
BINARY := build/osteon
PREFIX ?= /usr/local
CORPUS ?= ../shared/corpus
COMMIT ?= $(shell git rev-parse HEAD 2>/dev/null)
# The program is stripped. Stack traces and profiles keep their names; a debugger needs SYMBOLS= .
SYMBOLS := -s -w
# The product is one static binary without cgo; only the race detector needs cgo.
export CGO_ENABLED := 0
# With -trimpath everywhere, the program and its tests share one set of compiled packages.
# go test need not vet them, because make check does.
export GOFLAGS += -trimpath -vet=off
# The compiler is a fifth faster without the debug information that the linker would strip.
export GOFLAGS += $(if $(SYMBOLS),-gcflags=osteon/...=-dwarf=false)
export OSTEON_CORPUS := $(abspath $(CORPUS))

TIER := $(GO) run ./cmd/tier
# The compiler and the linters are faster when they collect garbage less often. So is the simulation.
# TESTFLAGS hides this setting from other tests, because some of them measure memory.
ROOMY := GOGC=400 GOMEMLIMIT=2GiB
TESTFLAGS := -exec 'env -u GOGC -u GOMEMLIMIT' -count=1
# go test links a test binary anew at each run, unless the binary is kept in a directory.
KEEP := -o build/tests/ -ldflags=-s
# The slowest packages come first, so that the quick ones run while those wait.
PACKAGES := ./cmd/osteon ./node/nodetest ./node ./dicomsvc ./bench/... ./cmd/... ./dicomsvc/... ./erasure/... ./node/... ./raft/...
# The long simulations of whole rings. make test leaves them to the second tier.
SIMULATED := node/nodetest node/internal/life bench/internal/everyday
RACE_SHORT := ./dicomsvc $(addprefix ./dicomsvc/,backlog exchange load repair retrieve seal dul dimse) ./raft/local
RACE := $(RACE_SHORT) ./erasure ./erasure/journal ./raft/vault ./raft/ring ./node \
	$(addprefix ./dicomsvc/,hl7/inbox hl7/outbox route dispatch migrate)

# The stages of the three tiers are targets of this file. In A+B, B uses the cores that A leaves idle.
TEST_STAGES := test-packages
REST_STAGES := deps compile-rest check test-rings test-full+test-simulated+cross-short test-console+sim-short+sim-race
RELEASE_STAGES := artifacts upgrades planted chaos soak-short load crashpoints damage sim-more life fuzz-short race video dense corpus-pages samba minio journey lab guide helm-test compose-test
# One commit for each edition of the catalog, from 4 to 7.
RELEASES := 33c290f 5f0cbb5 6a289a5 ced65020

.PHONY: help
help: # print the targets
	@grep -hE '^[a-z0-9-]+:.*## ' $(MAKEFILE_LIST) | sed -E 's/:.*## /	/' | expand -t 15
	@echo; echo "Stages of release-check: $(RELEASE_STAGES)"
	@echo "docs/testing.md lists the other targets."

.PHONY: run
run: build ## start three sites here, store generated studies, lose a site, read everything, keep running
	./$(BINARY) demo

.PHONY: test
test: ## the first tier of tests; needs only Go and make
	@$(TIER) -stages -no-skips $(TEST_STAGES)

.PHONY: test-all
test-all: ## make test, then the tests that need other programs, root or CORPUS=DIR; installs packages
	@$(MAKE) --no-print-directory test
	@$(MAKE) --no-print-directory test-rest

.PHONY: release-check
release-check: ## the long checks before a release; STAGE=name runs one stage
	$(if $(filter-out $(RELEASE_STAGES),$(STAGE)),$(error STAGE must be one of: $(RELEASE_STAGES)))
	@$(TIER) -stages $(if $(STAGE),-no-skips $(STAGE),$(RELEASE_STAGES))

# cmd/tier asks what this machine lacks for a stage, and reports such a stage as not run.
lacks-%:
	@sh .ci/lacks $* $(RELEASES)

.PHONY: build
build: licences ## build build/osteon, one static binary, and build/osteon-codec if its libraries are installed
	$(GO) build -ldflags "$(SYMBOLS) -X main.commit=$(COMMIT) -X osteon/node/member.build=$$(deploy/version)" -o $(BINARY) ./cmd/osteon
	@if [ "$$(uname)" = Linux ]; then cmd/osteon-codec/build build/osteon-codec; fi
	@deploy/ca-bundle 2>/dev/null || echo "No CA bundle was found. Only the container image needs one: run deploy/ca-bundle FILE before you build it."

# The packer runs on this machine, also when the build is for another.
.PHONY: ohif
ohif: # fetch the OHIF viewer with npm, for later builds to embed; OHIF=need fails where that is not possible
	@GOOS= GOARCH= $(GO) run ./cmd/ohifpack $(if $(filter need,$(OHIF)),-need) node/console/ohif/dist/ohif.zip

.PHONY: openjpeg
openjpeg: # fetch the JPEG 2000 decoder in the same way; OHIF=need applies to it too
	@GOOS= GOARCH= $(GO) run ./cmd/ohifpack $(if $(filter need,$(OHIF)),-need) -openjpeg cmd/osteon/internal/openjpeg/dist/openjpeg.zip

.PHONY: ohif-licences
ohif-licences: # collect the licence texts of the viewer's libraries after an upgrade of OHIF; installs them with npm
	mkdir -p build/_ohif && cp cmd/ohifpack/licences/package.json build/_ohif
	cd build/_ohif && npm install --ignore-scripts --legacy-peer-deps --omit=optional --no-audit --no-fund
	$(GO) run ./cmd/ohifpack -licences build/_ohif cmd/ohifpack/licences/npm.txt

.PHONY: licences
licences: ohif openjpeg # collect the licence texts, for later builds to embed; fails on an unlisted licence
	@GOOS= GOARCH= $(GO) run ./cmd/licences -os "$(GOOS)" -arch "$(GOARCH)" cmd/osteon/licences/LICENCES.txt
	@install -d -m 755 build/doc && install -m 644 LICENSE NOTICE cmd/osteon/licences/LICENCES.txt build/doc

.PHONY: install
install: build ## install the program, man pages, shell completion and manual under PREFIX (/usr/local)
	deploy/install "$(DESTDIR)$(PREFIX)"

.PHONY: deb
deb: build ## build a Debian package in build/, with the systemd unit
	deploy/deb

.PHONY: release
release: ## build the archives, packages and image of this commit for amd64 and arm64, in build/release
	.ci/deps release
	deploy/release

.PHONY: artifacts
artifacts: release # build the release again and compare it, then run the arm64 program under qemu-user
	.ci/artifacts

.PHONY: dev
dev: build ## start an empty ring of three sites here, in the foreground
	./$(BINARY) dev --sites 3 --nodes 2

.PHONY: check
check: ## gofmt, go mod tidy, vet and staticcheck, over the tests of all tiers too
	@unformatted=$$("$$($(GO) env GOROOT)/bin/gofmt" -l bench cmd dicomsvc docs erasure node raft) && [ -z "$$unformatted" ] || { echo "run gofmt on: $$unformatted"; exit 1; }
	$(GO) mod tidy -diff
	$(ROOMY) $(GO) vet -tags full,long $(PACKAGES)
	$(ROOMY) $(GO) tool staticcheck -tags full,long $(PACKAGES)

# Stages that run side by side would each compile the packages that they share.
.PHONY: compile-rest
compile-rest:
	@$(ROOMY) $(MAKE) --no-print-directory build OHIF=need
	$(ROOMY) $(GO) list -export -test -tags full $(PACKAGES) >/dev/null

LISTED = $(shell $(GO) list -e -f '{{if or .Error .TestGoFiles .XTestGoFiles}}{{.ImportPath}}{{end}}' $(PACKAGES))
# The packages whose tests run simulated rings. Each links the whole node, and many compile parts of
# it again.
RINGS = $(filter-out $(addprefix osteon/,$(SIMULATED)),$(shell $(GO) list -e \
	-f '{{.ImportPath}} {{join .TestImports " "}} {{join .XTestImports " "}} ' $(PACKAGES) | awk '/ osteon\/node\/nodetest / { print $$1 }'))
UNTAGGED = $(ROOMY) $(TIER) -no-skips -- $(KEEP) $(TESTFLAGS) -timeout 20m -p 3 -parallel 6

.PHONY: test-packages
test-packages:
	$(UNTAGGED) $(filter-out $(addprefix osteon/,$(SIMULATED)) $(RINGS),$(LISTED))

# Some of these tests use real sockets, so they cannot run at a low priority.
.PHONY: test-rings
test-rings:
	$(UNTAGGED) $(RINGS)

# These tests run in virtual time, so they can run at a low priority.
.PHONY: test-simulated
test-simulated:
	$(ROOMY) $(TIER) -no-skips -- $(KEEP) -count=1 -timeout 45m $(addprefix ./,$(SIMULATED))

.PHONY: test-rest
test-rest: # what make test-all adds to make test
	@$(TIER) -stages -no-skips $(REST_STAGES)
	@[ -d "$(OSTEON_CORPUS)" ] || echo "The corpus tests were left out: $(CORPUS) does not exist. Set CORPUS=DIR to run them."
	@[ "$$(id -u)" = 0 ] || echo "The faults that need root were left out."

.PHONY: deps
deps: # install the programs that make test-all needs (Debian packages need root)
	.ci/deps

# The program's tests run last and alone. Their floods take thousands of ports on other loopback
# addresses, and DCMTK's servers, which other packages start, need their port on every address.
.PHONY: test-full
test-full: openjpeg # the tests with the build tag full: foreign clients, the browser, faults as root, the corpus
	$(ROOMY) $(TIER) -tag full -- $(TESTFLAGS) -timeout 25m -p 3 -parallel 6 $(filter-out ./cmd/%,$(PACKAGES))
	$(ROOMY) $(TIER) -tag full -- $(TESTFLAGS) -timeout 25m -p 1 -parallel 6 ./cmd/...

.PHONY: test-console
test-console: deps build # check the console with tsc and eslint, and test it in headless Chromium; SHOTS=DIR takes screenshots
	cd node/console && npm run --silent check && CONSOLE_SHOTS="$(if $(SHOTS),$(abspath $(SHOTS)))" npm test --silent

.PHONY: unit
unit: # the first tier without the tests that start rings of processes
	$(GO) test -timeout 15m -parallel 4 $$($(GO) list $(PACKAGES) | grep -v '/cmd/osteon$$')

.PHONY: e2e
e2e: openjpeg # the tests of the built program, of both tiers
	$(GO) test -tags full -timeout 25m -parallel 6 ./cmd/osteon

.PHONY: race
race: sim-race # the simulation and the concurrent packages under the race detector (needs gcc)
	@$(MAKE) --no-print-directory race-short RACE_SHORT="$(RACE)"

# The packages that only make race covers take more time than all of these together.
.PHONY: race-short
race-short:
	$(ROOMY) CGO_ENABLED=1 $(TIER) -- -race -short $(TESTFLAGS) -p 2 -parallel 6 -timeout 20m $(RACE_SHORT)

.PHONY: cross
cross: # vet the code for macOS and for Linux on arm64
	GOOS=darwin GOARCH=arm64 $(GO) vet $(PACKAGES)
	GOOS=darwin GOARCH=amd64 $(GO) vet $(PACKAGES)
	GOOS=linux GOARCH=arm64 $(GO) vet $(PACKAGES)

# One pass covers the files for other systems and those for other processors.
.PHONY: cross-short
cross-short:
	GOGC=400 $(GO) run ./cmd/crosscheck darwin arm64 $(PACKAGES)

.PHONY: compose-test
compose-test: deps build # run compose.yaml's three sites in a private Docker engine (as root)
	deploy/compose-check

.PHONY: guide
guide: deps # run all examples of the admin guide
	$(GO) test -tags full,long -count=1 -parallel 6 -run '^TestGuide$$' ./cmd/osteon

.PHONY: helm-test
helm-test: deps build # run the Helm chart in a private Kubernetes cluster (as root)
	deploy/helm/check

.PHONY: video
video: # have FFmpeg play repacked videos
	$(GO) test -tags full,long -count=1 ./dicomsvc/dicomweb/internal/remux

.PHONY: dense
dense: # read the corpus back from dense packs, and measure their sizes
	$(GO) test -tags full,long -count=1 -v -timeout 60m -run 'FromDensePacks|DenseSizes' ./cmd/osteon

.PHONY: corpus-pages
corpus-pages: deps build # open every object of CORPUS in the study page and in OHIF; CORPUS_MATCH=regexp selects files
	cd node/console && node --test-reporter=spec test/corpus.check.js

.PHONY: samba
samba: # sign in at Samba as a domain controller, in a network namespace (as root)
	$(GO) test -tags full,long -count=1 -v -timeout 20m -run '^TestSamba$$' ./node/idp

.PHONY: minio
minio: # repair and restore from a locked bucket in MinIO, in a network namespace (as root)
	.ci/deps minio
	$(GO) test -tags full,long -count=1 -v -timeout 30m -run '^TestMinIO' ./cmd/osteon

.PHONY: journey
journey: deps build # go from the package to three sites and an alert, on four private machines (as root)
	deploy/deb build/journey.deb
	$(GO) test -tags full,long -count=1 -v -timeout 20m -run '^TestJourney$$' ./cmd/osteon -journey.package build/journey.deb

# The guests would take long to unpack a compressed package.
.PHONY: lab
lab: export DPKG_DEB_COMPRESSOR_TYPE := none
lab: # take the package through a ring's life on three guests with systemd (as root); STEPS=regexp runs some steps
	@! sh .ci/lacks lab $(RELEASES) | sed 's/^/make lab needs /' | grep .
	.ci/deps lab
	@$(ROOMY) $(MAKE) --no-print-directory build OHIF=need
	$(ROOMY) .ci/lab build/lab 6a289a5
	deploy/deb build/lab/share/new.deb
	$(ROOMY) $(GO) test -tags full,long $(KEEP) -count=1 -v -timeout 40m -run '^TestLab$$' ./cmd/osteon \
		-lab.dir $(CURDIR)/build/lab -lab.steps '$(STEPS)'

.PHONY: chaos
chaos: deps # inject every fault into rings of processes at full length, and judge the timing (as root)
	@.ci/chaos $(CHAOS)

.PHONY: load
load: # the long form of the load tests: floods, slow sockets, huge objects
	$(GO) test -tags full,long -timeout 10m -count=1 -v -run 'F13F14|F46|F57' ./dicomsvc ./dicomsvc/dimse ./dicomsvc/dicom
	$(GO) test -tags full,long -timeout 0 -count=1 -v -run '^TestLongIsland$$' ./dicomsvc -island $(or $(INSTANCES),100000)
	$(GO) test -tags full,long -timeout 20m -count=1 -v -run 'F46|F47|TestMemoryStaysBounded' ./cmd/osteon -load-long

.PHONY: soak
soak: deps # a long bad day on three sites, for TIME (90m); SEED repeats its faults, FAULTS=regexp selects some (as root)
	$(GO) test -tags full,long -count=1 -v -timeout 0 -run '^TestSoak$$' ./cmd/osteon \
		-soak $(or $(TIME),90m) -seed $(or $(SEED),0) -soak.faults '$(FAULTS)'

.PHONY: soak-short
soak-short: # ten minutes of that day
	@$(MAKE) --no-print-directory soak TIME=10m

.PHONY: upgrade-test
upgrade-test: # take a ring under load from the build of the commit FROM to this one, node by node; FROM_GO builds that commit
	$(GO) test -tags full,long -count=1 -v -timeout 30m -run '^TestUpgradeFrom$$' ./cmd/osteon -upgrade.go "$(or $(FROM_GO),$(GO))" \
		-upgrade.from "$(or $(FROM),$(error say from which commit: make upgrade-test FROM=commit))"

.PHONY: upgrades
upgrades: # upgrade-test from every release
	@failed=0; for release in $(RELEASES); do $(MAKE) --no-print-directory upgrade-test FROM=$$release || failed=1; done; exit $$failed

.PHONY: sim
sim: # whole rings under faults on a virtual clock: SEEDS=n from FIRST on, or SEED=x
	$(GO) test -count=1 -timeout 0 -run 'Test(Outage)?Sim$$' -v ./node/nodetest -args -seeds $(or $(SEEDS),20) -first $(or $(FIRST),1) -seed $(or $(SEED),0)

.PHONY: life
life: # hospital life with its mistakes on a virtual clock: SEEDS=n from FIRST on
	$(ROOMY) $(GO) test -count=1 -timeout 0 ./node/internal/life -args -seeds $(or $(SEEDS),100) -first $(or $(FIRST),1)

.PHONY: sim-short
sim-short: # seeds 5 to 20 of sim, after the four of make test-simulated; make sim SEEDS=n for more
	$(ROOMY) $(GO) test -count=1 -timeout 30m -run 'TestSim$$' ./node/nodetest -args -first 5 -seeds 16

.PHONY: sim-more
sim-more: # seeds 21 to 80 of sim
	@$(ROOMY) $(MAKE) --no-print-directory sim FIRST=21 SEEDS=60

.PHONY: sim-race
sim-race: # 4 seeds of sim under the race detector (needs gcc)
	$(ROOMY) CGO_ENABLED=1 $(GO) test -race -count=1 -timeout 30m -run 'TestSim$$' ./node/nodetest -args -seeds 4 -first 81

.PHONY: sim-long
sim-long: # the scenarios of the simulation at full length: a day's cut, 1,000 rings whose members change (20 minutes of processor time)
	$(GO) test -count=1 -timeout 6h -run 'TestF' ./node/nodetest -args -long

.PHONY: test-short
test-short: # the quick part of the unit tests
	$(GO) test -short -timeout 5m $$($(GO) list ./... | grep -v '/cmd/osteon$$')

.PHONY: fuzz-short
fuzz-short: # fuzz every target for 10 s
	@GUIDE=package nice .ci/fuzz 10s

.PHONY: fuzz
fuzz: # the same for TIME each, or all targets of one package: make fuzz PKG=./dicomsvc/dicom TIME=10m
	@nice .ci/fuzz $(or $(TIME),2m) $(PKG)

.PHONY: planted
planted: # show that each planted bug is caught by a test (BUG=name for one)
	$(ROOMY) $(GO) run ./cmd/planted $(BUG)
	$(if $(BUG),,$(GO) test -tags full,long -count=1 -timeout 30m -run '^TestPlaintextIsFound$$' ./cmd/osteon)

.PHONY: damage
damage: # damage every kind of file of a node in every way, OFFSETS bit flips each; SEED chooses files and offsets
	$(ROOMY) $(TIER) -- -count=1 -timeout 120m -run '^TestF15DamagedFiles$$' ./node/nodetest -args -damage.offsets=$(or $(OFFSETS),20) -damage.seed=$(or $(SEED),1)

.PHONY: crashpoints
crashpoints: # kill nodes at STATES points a scenario of their disks' changes and want each ring to recover
	$(GO) test -count=1 -timeout 60m -v -run '^TestCrashPoints$$' ./node -args -crash.states=$(or $(STATES),45)

.PHONY: golden
golden: ## refresh golden files; review the difference as behaviour
	$(GO) test $$(git grep -l 'flag.Bool("update"' -- '*_test.go' | sed 's|^|./|; s|/[^/]*$$||' | sort -u) \
		-run 'Golden|TestConformanceStatement|TestEveryBehaviourHasANamedTest' -update

.PHONY: pixels
pixels: # every frame of every file of the corpus beside the repository against DCMTK, GDCM and OpenJPEG, listed
	$(GO) test -tags full -count=1 -timeout 60m -v -run '^TestSamplesEqualThoseOfOtherDecoders$$' ./dicomsvc/pixel -args -corpus

.PHONY: bench
bench: build ## give Osteon, and Orthanc and DCMTK where they are installed, the same work in turn; TIME a load (5s)
	./$(BINARY) bench peers -d $(or $(TIME),5s) -o build/bench.json

.PHONY: bench-full
bench-full: build # the same for 60 s a load, three rounds, then every scenario with a catalog of INSTANCES (10000000): most of a day
	./$(BINARY) bench peers -d 60s --rounds 3 --catalog 100000 -o build/bench-full.json
	./$(BINARY) bench scenario --all -d 60s --instances $(or $(INSTANCES),10000000) -o build/scenarios.json

.PHONY: microbench
microbench: # the packages' own benchmarks
	$(GO) test -run '^$$' -bench . -benchtime 1s ./erasure/... ./dicomsvc/dicom ./raft/catalog ./raft/link ./bench

.PHONY: speed
speed: time-limits # measure instances a second, CPU and memory of rings on this machine; TIME for each load (60s)
	$(GO) test -tags full,long -count=1 -v -timeout 30m -run '^TestSpeed$$' ./cmd/osteon -speed $(or $(TIME),60s)

# With the tag long, these tests also judge wall-clock time.
TIMED := DCMTKWithNagle BadInput Corpus SitesJoinUnderLoad F37NodesLeaveUnderLoad SIGTERMDrains CommandsOnOneNode \
	StalledDiskRefusesInTime CloseInTheMiddle F20Stalled FirstDiskOutlasts GossipNoticesDeath F49HTTPVersions AutoTakesQUIC RestartOnSamePort \
	FailFastAndContact F31PathGetsNarrower WANDelays Behaviour17Nagle SilentDestinationIsGivenUpInTime

.PHONY: time-limits
time-limits: deps # the tests that judge time, one after the other; needs a quiet machine
	$(TIER) -- -tags full,long -count=1 -timeout 30m -p 1 -parallel 1 -run "$$(echo $(TIMED) | tr ' ' '|')" \
		./cmd/osteon ./dicomsvc ./dicomsvc/dul ./dicomsvc/scp ./node ./node/gossip ./raft/link ./bench

.PHONY: viewer
viewer: deps build # open studies in the OHIF viewer, in headless Chromium; the screenshot is build/viewer.png
	cd node/console && CONSOLE_SHOTS=$(CURDIR)/build node --test test/ohif.test.js

.PHONY: viewer-speed
viewer-speed: deps build # measure the time from a click to the first image of a CT of 500 slices; needs a quiet machine
	cd node/console && node --test-reporter=spec test/first-image.bench.js

.PHONY: cover
cover: # statement coverage of the unit tests
	$(GO) test -cover $$($(GO) list ./... | grep -v '/cmd/osteon$$')
