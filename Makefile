# Two cores are enough for all of it. The tests of two packages run at a time, because clusters often wait
# for timers. The slowest package, test/system, starts first.
GO  ?= go
BIN := bin/fencekv

export CGO_ENABLED ?= 0

# go.mod names a version of Go without known vulnerabilities. Some installations don't download it unless told.
export GOTOOLCHAIN ?= auto

.PHONY: build cluster test check histories explore planted-bugs simulations access-checks test-durability test-deploy test-sql test-ui test-yaml test-conformance conformance lock-experiment watchers attacks fleet chaos soak fuzz bench bench-build bench-peers bench-protection bench-overload bench-leases bench-growth bench-endurance bench-restart clean

build: ## the binary, static, in bin/
	$(GO) build -trimpath -o $(BIN) ./cmd/fencekv

.PHONY: image
image: ## the container image fencekv, or IMAGE
	GOOS=linux $(GO) build -trimpath -o bin/image/fencekv ./cmd/fencekv
	docker build -t $(or $(IMAGE),fencekv) -f deploy/docker/Dockerfile bin/image

.PHONY: demo
demo: build ## three temporary nodes refuse the write of a late worker
	$(BIN) demo

cluster: build ## three nodes on localhost:8700, 8710 and 8720; Ctrl-C stops them
	$(BIN) dev --nodes 3

test: ## everything, with the race detector if there is a C compiler
	@if command -v $$($(GO) env CC) >/dev/null; then \
		CGO_ENABLED=1 $(GO) test -race -count=1 -p 2 -timeout 12m ./test/system ./...; \
	else \
		echo "no C compiler found: testing without the race detector"; \
		$(GO) test -count=1 -p 2 -timeout 12m ./test/system ./...; \
	fi

check: ## format, vet, static analysis, module file, other platforms, known vulnerabilities
	@unformatted=$$($(GO) run mvdan.cc/gofumpt@v0.9.2 -l .); test -z "$$unformatted" || { echo "gofumpt: $$unformatted"; exit 1; }
	$(GO) run ./test/lint go
	$(GO) mod tidy -diff
	cd deploy/release && $(GO) test .
	$(RELEASE) -licences >/dev/null
	$(GO) test ./test
	GOOS=darwin $(GO) build -gcflags='all=-N -l -dwarf=false' -o /dev/null ./cmd/fencekv # quicker without optimising
	$(GO) build -trimpath -o $(BIN) ./cmd/fencekv
	$(GO) run ./test/vulnerabilities $(BIN)

.PHONY: lint
lint: ## shellcheck, flake8, mypy, ESLint and tsc; fails if one is not installed
	$(GO) run ./test/lint scripts
	$(GO) test ./test/lint -count=1 -args -tools

# A release uses exactly the Go version of go.mod, because another one would give other bytes.
RELEASE = GOTOOLCHAIN=$(shell sed -n 's/^toolchain //p' go.mod) $(GO) run -C deploy/release .

.PHONY: release licences

release: ## archives, packages, SBOMs and checksums in dist/; PLATFORMS=host for this machine only
	@$(RELEASE) -version '$(VERSION)' $(if $(PLATFORMS),-platforms '$(PLATFORMS)') $(if $(DIST),-out '$(DIST)') $(if $(APACHE),-apache '$(APACHE)')

licences: ## the licence of each module in the binary; fails if one is not allowed
	@$(RELEASE) -licences

histories: ## 10,000 random histories against the reference model, the promises, the replicas
	$(GO) test ./fsm -run 'AgreesWithModel|Promises|NothingStays|ReplicasAgree|RestoreLowersNothing' -rapid.checks=10000 -timeout 30m

explore: ## every history of small stores, as long as an hour allows; DEPTH=4 for short ones only
	GOGC=400 $(GO) test ./fsm -run EveryShortHistory -count=1 -v -timeout 24h -args $(if $(DEPTH),-explore.depth=$(DEPTH),-explore.time=$(or $(TIME),12m))

planted-bugs: ## plants bugs in the product, and writes into bin/planted-bugs.md which tests find them, and how soon; BUG=text for some
	$(GO) test ./test/planted -count=1 -v -timeout 24h -args -plant '$(or $(BUG),.)'

# Each seed is a process, because a simulation keeps only one core busy, and a panic must not end the others.
simulations: ## 200 seeds of the simulated cluster, or SEEDS, on all cores, or JOBS; keeps the output of failed seeds in bin/simulations/
	rm -rf bin/simulations
	$(GO) test -c -o bin/simulations/cluster.test ./cluster
	@cd bin/simulations && seq $(or $(SEEDS),200) | GOGC=200 GOMAXPROCS=1 xargs -n 1 -P $(or $(JOBS),$(shell getconf _NPROCESSORS_ONLN)) sh -c \
		'./cluster.test -test.run "^TestSimulation$$" -test.v -test.timeout 5m -sim.seeds 1 -sim.seed $$0 >$$0.log 2>&1 && rm $$0.log || \
		{ echo "seed $$0 failed: see bin/simulations/$$0.log"; exit 1; }'
	@echo 'all $(or $(SEEDS),200) seeds passed'

access-checks: ## 100,000 requests against the rules, 1,000 sequences against two stores, revocations in 1,000 simulated runs; takes half an hour
	$(GO) test ./httpapi -run 'AccessMatrix|NonInterference' -count=1 -v -timeout 60m -args -access.cases=100000 -access.sequences=1000
	$(MAKE) simulations SEEDS=1334 # every fourth is without access control

test-durability: ## restores, members, disks, flipped bits; prints what was checked. ROUNDS=10 does each drill ten times; root for all of it
	$(GO) test ./test/durability -count=1 -v -timeout 90m -args -rounds $(or $(ROUNDS),10)

.PHONY: test-compat planted-builds freeze

test-compat: ## this build against the data, programs and binaries of all releases; needs the Git history
	$(GO) test ./test/compat -count=1 -timeout 30m -args -releases

planted-builds: ## shows that each check of test-compat fails for a build that breaks it
	$(GO) test ./test/compat -run PlantedBuilds -count=1 -v -timeout 60m -args -releases -plant

freeze: ## writes the frozen files of a release that is new in test/compat/release.go; never overwrites any
	$(GO) test ./test/compat -run 'TestFreeze$$' -count=1 -v -timeout 30m -args -releases -freeze

test-deploy: ## installs and runs everything in deploy/, and says what it had to skip; SHORT=1 for the quick checks only
	GO=$(GO) test/deploy/run $(if $(SHORT),-short)

.PHONY: test-memory
test-memory: ## full stores in containers of SIZES=256,512,1024 MiB; PREVIOUS=binary of 70d9d38 also tests its stores
	cd test/deploy && $(GO) test -count=1 -v -timeout 60m ./memory -sizes $(or $(SIZES),256,512,1024) $(if $(PREVIOUS),-previous '$(abspath $(PREVIOUS))')

.PHONY: test-client-modules
test-client-modules: ## client/buckets on mock servers, and client/koanf
	cd client/buckets && $(GO) test -count=1 ./...
	cd client/koanf && $(GO) test -count=1 ./...

test-sql: ## fencesql on SQLite, and on PostgreSQL and MariaDB where they are installed
	cd test/sql && $(GO) test -count=1 ./...

test-ui: ## the console in Chromium; SCREENSHOTS=dir saves pictures in three sizes and both themes
	cd test/ui && $(GO) test -count=1 . $(if $(SCREENSHOTS),-screenshots '$(abspath $(SCREENSHOTS))')

.PHONY: test-python
test-python: ## the wheel of the Python client against real clusters; PYTHON=python3.9 for another version
	$(GO) test ./test/clients -run Python -count=1 -v -args -python '$(or $(PYTHON),python3)'

.PHONY: test-javascript
test-javascript: ## the JavaScript client against real clusters, and its types; NODE=path for another Node.js
	$(GO) test ./test/clients -run JavaScript -count=1 -v

.PHONY: test-openapi
test-openapi: ## checks the OpenAPI description, generates a client from it, and runs that against a node
	$(GO) run github.com/getkin/kin-openapi/cmd/validate@v0.153.0 httpapi/openapi/openapi.yaml
	$(GO) test ./test/system -run GeneratedClient -count=1 -args -generate

.PHONY: test-telegraf test-otelcol test-traefik

test-telegraf: $(if $(TELEGRAF),,bin/telegraf) ## docs/tools/telegraf.md with the real tool, which it builds unless TELEGRAF is a path
	$(GO) test ./test/system -run ToolPages/telegraf -count=1 -v -args -telegraf '$(abspath $(or $(TELEGRAF),bin/telegraf))'

test-otelcol: $(if $(OTELCOL),,bin/otelcol) ## docs/tools/opentelemetry.md with the real tool, which it builds unless OTELCOL is a path
	$(GO) test ./test/system -run ToolPages/otelcol -count=1 -v -args -otelcol '$(abspath $(or $(OTELCOL),bin/otelcol))'

test-traefik: ## docs/tools/traefik.md with the real tool at TRAEFIK
	$(GO) test ./test/system -run ToolPages/traefik -count=1 -v -args -traefik '$(abspath $(or $(TRAEFIK),$(error Pass TRAEFIK=/path/to/traefik)))'

bin/telegraf:
	GOBIN='$(CURDIR)/bin' $(GO) install -tags custom,inputs.mem,outputs.file,serializers.influx,parsers.influx github.com/influxdata/telegraf/cmd/telegraf@v1.37.2

# It is vetted here, because make check would have to download and compile the whole Collector.
bin/otelcol: $(wildcard test/otelcol/*)
	cd test/otelcol && $(GO) vet . && $(GO) build -o ../../bin/otelcol .

.PHONY: test-tofu
test-tofu: ## docs/terraform.md with the real OpenTofu; TOFU=/path/to/tofu, unless it is in the PATH
	@command -v '$(or $(TOFU),tofu)' >/dev/null || { echo 'OpenTofu was not found. Name it with TOFU=/path/to/tofu'; exit 1; }
	$(GO) test ./test/system -run Tofu -count=1 -v -args -tofu '$(abspath $(shell command -v '$(or $(TOFU),tofu)'))'

test-yaml: ## 10,000 random YAML files, read by fencekv and by two other parsers
	cd test/yaml && $(GO) test -count=1 . -rapid.checks=10000

test-conformance: build ## does every installed store still answer late writes as docs/comparison.md says?
	cd conformance && $(GO) run . check

conformance: build bin/etcd ## late writes to fencekv, etcd, Redis and SQL databases; writes docs/comparison.md
	cd conformance && $(GO) run . compare -write

lock-experiment: build bin/etcd ## updates that get lost under the locks of etcd and fencekv; writes docs/comparison.md
	cd conformance && $(GO) run . experiment -write -duration $(or $(DURATION),1m)

watchers: ## ten thousand watches of one node, and what they cost writers; prints both
	$(GO) test ./test/system -run ManyWatchers -count=1 -v -args -watchers 10000

attacks: ## tries to exhaust a node in several ways; prints what others notice
	$(GO) test ./test/system -run 'TestAttacks$$' -count=1 -v -timeout 30m -args -attack 8s

fleet: ## a service of REPLICAS replicas, and all that goes wrong with a configuration; prints what served
	$(GO) test ./test/system -run Fleet -count=1 -v -timeout 30m -args -replicas $(or $(REPLICAS),8) -outage $(or $(OUTAGE),1m)

chaos: ## workers on a cluster in which everything fails, for DURATION, with faults chosen by SEED; writes bin/chaos/report.html. Needs root
	mkdir -p bin/chaos
	$(GO) test ./test/fault -run AllFaults -count=1 -v -timeout 0 -args -results $(CURDIR)/bin/chaos -duration $(or $(DURATION),10m) -seed $(or $(SEED),0)

soak: ## an hour of faults (DURATION); then each node must use no more than before. Prints memory, goroutines, files and disk
	$(GO) test ./test/fault -run Soak -count=1 -v -timeout 0 -args -soak $(or $(DURATION),1h)

fuzz: ## each fuzz target for FUZZTIME
	@for target in $$(grep -rhoE '^func Fuzz[A-Za-z]+' --include='*_test.go' . | cut -c6- | sort -u); do \
		package=$$(grep -rlE "^func $$target\(" --include='*_test.go' . | head -1 | xargs dirname); \
		echo "$$package $$target"; $(GO) test $$package -run '^$$' -fuzz "^$$target$$" -fuzztime $(or $(FUZZTIME),30s) || exit 1; done

bench: ## micro-benchmarks, BENCHCOUNT times each; give two outputs to benchstat
	$(GO) test -run '^$$' -bench . -count $(or $(BENCHCOUNT),6) -timeout 60m ./fsm ./snapshot ./httpapi

bin/etcd: test/bench/go.mod
	cd test/bench && $(GO) build -o ../../bin/etcd go.etcd.io/etcd/server/v3

bench-build: build bin/etcd ## the binaries that the benchmarks run, in bin/
	cd test/bench && $(GO) build -o ../../bin/fencekv-bench .

bench-peers: bench-build ## fencekv against etcd, three processes each; writes to bin/bench/
	cd test/bench && ../../bin/fencekv-bench peers -reports ../../bin/bench $(BENCHFLAGS)

bench-protection: bench-build ## what access control and TLS cost; writes to bin/bench/
	cd test/bench && ../../bin/fencekv-bench protection -reports ../../bin/bench $(BENCHFLAGS)

bench-overload: bench-build ## a minute of three times what the cluster can do; writes to bin/bench/
	cd test/bench && ../../bin/fencekv-bench overload -reports ../../bin/bench -duration 60s

bench-leases: bench-build ## writes beside 100,000 live leases; writes to bin/bench/
	cd test/bench && ../../bin/fencekv-bench leases -reports ../../bin/bench -duration 30s $(BENCHFLAGS)

bench-growth: bench-build ## the cost of a write and a read as the store grows; writes to bin/bench/
	cd test/bench && ../../bin/fencekv-bench growth -reports ../../bin/bench

bench-endurance: bench-build ## an hour at the full rate; writes to bin/bench/
	cd test/bench && ../../bin/fencekv-bench endurance -reports ../../bin/bench -duration $(or $(DURATION),60m)

bench-restart: bench-build ## memory with a million keys, and the restart after kill -9; writes to bin/bench/
	cd test/bench && ../../bin/fencekv-bench restart -reports ../../bin/bench $(BENCHFLAGS)

clean: ## removes bin/ and dist/
	rm -rf bin dist

EVERYDAY := build demo cluster test check lint test-compat chaos bench-peers release clean help

.PHONY: help
help: ## this list
	@awk -F ':.*## ' -v everyday='$(EVERYDAY)' ' \
		function show(target,   words, count, i, line) { \
			line = sprintf("  %-20s", target); \
			count = split(about[target], words, " "); \
			for (i = 1; i <= count; i++) { \
				if (length(line " " words[i]) > 80) { print line; line = sprintf("%22s", "") } \
				line = line " " words[i]; \
			} \
			print line; shown[target] = 1; \
		} \
		/^[a-z0-9-]+:.*## / { about[$$1] = $$2; targets[++total] = $$1 } \
		END { \
			print "Everyday targets:"; \
			count = split(everyday, first, " "); \
			for (i = 1; i <= count; i++) show(first[i]); \
			print "\nOther targets:"; \
			for (i = 1; i <= total; i++) if (!shown[targets[i]]) show(targets[i]); \
		}' Makefile
