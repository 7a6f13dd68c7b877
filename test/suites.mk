# For make suite NAME=…. .ci/run full runs all but the last four. short.mk says what SHORT=1 keeps.
.PHONY: system proxies races platforms loopback compat lint chart deploy sql ui modules conformance matrix openapi telegraf otelcol traefik

# The table of network faults runs in real time and at a high priority. So it runs alone, without the race detector.
system: $(BUILT) ## real processes with real programs: pages, proxies, disks, faults, Java, Spring Boot, Python and JavaScript; SHORT=1 keeps the clients and a few cases of the rest
	@$(MAKE) --no-print-directory -f Makefile -f test/suites.mk -k -j 2 $(SYSTEM_PARTS); \
		others=$$?; $(MAKE) --no-print-directory -f Makefile -f test/suites.mk system/network && exit $$others

# The longest part starts first. With SHORT=1, that is test/clients.
SYSTEM_PARTS = $(if $(SHORT),system/clients) $(filter-out %/network $(if $(SHORT),%/clients),$(SYSTEM:./test/%=system/%)) $(if $(SHORT),,system/bulk)

# This has its own rule, because even make --dry-run runs a line that calls make.
system/network:
	$(PLAIN_TEST) -count=1 ./test/clients/contract/network $(call short,test/clients/contract/network)

# Nodes are processes without the race detector. It can only check the Go client inside a test, which
# test/durability, test/fault and these tests of large loads leave to the others.
BULK := '^Test(WaitersKeepNoHolderOut|TerraformLargestState)$$'

system/durability system/fault:
	$(PLAIN_TEST) -count=1 ./test/$(@F) $(call short,test/$(@F))

system/bulk:
	$(PLAIN_TEST) -count=1 ./test/system -run $(BULK)

system/%:
	$(GO_TEST) -count=1 ./test/$* -skip $(BULK) $(call short,test/$*)

proxies: ## every client under all faults of a network, also through nginx and HAProxy with the files in deploy/; needs root
	$(PLAIN_TEST) -count=1 ./test/clients/contract/network -timeout 30m -args -proxies -busy

races: ## a short selection of tests under the race detector, with SHORT=1 only two; make test-all RACE=1 runs all
ifeq ($(SHORT),)
	$(RACE_TEST) -count=1 ./client ./client/internal/... ./cluster/transport ./cluster/watch ./cluster/internal/...
	$(RACE_TEST) -count=1 ./cluster -run '^Test(Simulation|ThreeNodes|WipedNode|CallersComeBack)$$' -args -sim.seeds 1
	$(RACE_TEST) -count=1 ./test/kit/bubble -run '^Test(ClientOverFaults|WatchOverFaults|RacingTreeWriters|KeepLeased)$$'
else
	$(RACE_TEST) -count=1 ./test/kit/bubble $(call short,test/kit/bubble)
endif

platforms: ## compiles for macOS and Windows, and vets this module's tests for macOS
	GOOS=darwin $(QUICK_GO) build -gcflags='all=-N -l -dwarf=false' -o /dev/null ./cmd/fencekv # quicker without optimising
	GOOS=darwin $(QUICK_GO) vet -gcflags='all=-N -l -dwarf=false' ./...
	GOOS=windows $(QUICK_GO) build -gcflags='all=-N -l -dwarf=false' ./cmd/fencekv/... ./client/...

loopback: $(BUILT) ## make test as on macOS: with only 127.0.0.1, and a long TMPDIR behind a link; needs root
	$(GO) mod download
	$(WITH_BINARY) test/tools/like-a-mac $(MAKE) --no-print-directory test COUNT=1

compat: $(BUILT) ## this build against the data of all releases, and the programs of the last; SHORT=1 builds fewer releases, and has no rolling upgrade; needs the Git history and the packages in .ci/run
	$(PLAIN_TEST) ./test/compat -count=1 $(if $(SHORT),-timeout 40m -short,-timeout 90m) -args -releases

lint: ## shellcheck, flake8, mypy, ESLint, tsc, checkstyle and javac; fails if one is not installed; SHORT=1 leaves out the test that each of them can fail
	$(GO) run ./test/tools/lint scripts
	$(MAKE) --no-print-directory jar JAVACFLAGS=-Werror
	$(if $(SHORT),,$(GO) test ./test/tools/lint -count=1 -args -tools)

chart: $(BUILT) ## installs Helm, renders the chart, and checks its values and refusals; the matrix also deploys it
	test/kit/counterparts/install helm-4.2
	cd test/deploy && $(PLAIN_TEST) -count=1 ./containers -run '^TestChart'

deploy: ## installs and runs everything in deploy/, and says what it had to skip; SHORT=1 for the quick checks only
	GO=$(GO) test/deploy/run $(if $(SHORT),-short)

sql: $(BUILT) ## the guards on SQLite, and where they are installed on MariaDB and PostgreSQL, with their drivers, Java and PgBouncer; SHORT=1 keeps one late write for each, and the upgrades
	cd test/sql && $(PLAIN_TEST) -count=1 ./... $(call short,test/sql)

ui: $(BUILT) ## the console in Chromium, with SHORT=1 only its main pages; SCREENSHOTS=dir saves pictures in three sizes and both themes
	cd test/ui && $(PLAIN_TEST) -count=1 . $(call short,test/ui) $(if $(SCREENSHOTS),-screenshots '$(abspath $(SCREENSHOTS))')

modules: $(BUILT) ## client/buckets on mock servers, and client/koanf
	cd client/buckets && $(PLAIN_TEST) -count=1 ./...
	cd client/koanf && $(PLAIN_TEST) -count=1 ./...

conformance: build ## does every installed store still answer late writes as docs/understand/comparison.md says?
	cd test/conformance && $(GO) run . check

matrix: $(BUILT) ## installs current databases, runtimes and tools, and tests with each; ROW=deno runs one row of test/kit/counterparts/matrix.txt
	$(WITH_BINARY) GO='$(GO)' test/kit/counterparts/matrix $(ROW)

openapi: ## checks the OpenAPI description, generates a client from it, and runs that against a node
	$(GO) run github.com/getkin/kin-openapi/cmd/validate@v0.154.0 httpapi/openapi/openapi.yaml
	$(GO) test ./test/system -run GeneratedClient -count=1 -args -generate

telegraf: $(if $(TELEGRAF),,bin/telegraf) ## examples/tools/telegraf.md with the real tool, which it builds unless TELEGRAF is a path
	$(GO) test ./test/system -run ToolPages/telegraf -count=1 -v -args -telegraf '$(abspath $(or $(TELEGRAF),bin/telegraf))'

otelcol: $(if $(OTELCOL),,bin/otelcol) ## examples/tools/opentelemetry.md with the real tool, which it builds unless OTELCOL is a path
	$(GO) test ./test/system -run ToolPages/otelcol -count=1 -v -args -otelcol '$(abspath $(or $(OTELCOL),bin/otelcol))'

traefik: ## examples/tools/traefik.md with the real tool at TRAEFIK
	$(GO) test ./test/system -run ToolPages/traefik -count=1 -v -args -traefik '$(abspath $(or $(TRAEFIK),$(error Pass TRAEFIK=/path/to/traefik)))'

bin/telegraf:
	GOBIN='$(CURDIR)/bin' $(GO) install -tags custom,inputs.mem,outputs.file,serializers.influx,parsers.influx github.com/influxdata/telegraf/cmd/telegraf@v1.37.2

# It is vetted here, because make check would have to download and compile the whole Collector.
bin/otelcol: $(wildcard test/tools/otelcol/*)
	cd test/tools/otelcol && $(GO) vet . && $(GO) build -o ../../../bin/otelcol .
