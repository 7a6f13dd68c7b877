# For make suite NAME=…. CI runs all but the last five.
.PHONY: system compat lint deploy sql ui modules conformance openapi tofu telegraf otelcol traefik

system: ## real processes with real programs: pages, proxies, disks, faults, Java, Python and JavaScript
	@$(MAKE) --no-print-directory -f Makefile -f test/suites.mk -k -j 2 $(SYSTEM:./test/%=system/%) system/bulk

# Nodes are processes without the race detector. It can only check the Go client inside a test, which
# test/durability, test/fault and these tests of large loads leave to the others.
BULK := '^Test(WaitersKeepNoHolderOut|TerraformLargestState)$$'

system/durability system/fault:
	$(PLAIN_TEST) ./test/$(@F)

system/bulk:
	$(PLAIN_TEST) ./test/system -run $(BULK)

system/%:
	$(GO_TEST) ./test/$* -skip $(BULK)

compat: ## this build against the data, programs and binaries of all releases; needs the Git history, Node.js, tsc and Python's build tools
	$(GO) test ./test/compat ./test/compat/behavior -count=1 -vet=off -timeout 30m -args -releases

lint: ## shellcheck, flake8, mypy, ESLint, tsc, checkstyle and javac; fails if one is not installed
	$(GO) run ./test/lint scripts
	$(MAKE) --no-print-directory jar JAVACFLAGS=-Werror
	$(GO) test ./test/lint -count=1 -args -tools

deploy: ## installs and runs everything in deploy/, and says what it had to skip; SHORT=1 for the quick checks only
	GO=$(GO) test/deploy/run $(if $(SHORT),-short)

sql: ## the guards on SQLite, and where they are installed on MariaDB and PostgreSQL, with their drivers, Java and PgBouncer
	cd test/sql && $(GO) test -count=1 ./...

ui: ## the console in Chromium; SCREENSHOTS=dir saves pictures in three sizes and both themes
	cd test/ui && $(GO) test -count=1 . $(if $(SCREENSHOTS),-screenshots '$(abspath $(SCREENSHOTS))')

modules: ## client/buckets on mock servers, and client/koanf
	cd client/buckets && $(GO) test -count=1 ./...
	cd client/koanf && $(GO) test -count=1 ./...

conformance: build ## does every installed store still answer late writes as docs/comparison.md says?
	cd conformance && $(GO) run . check

openapi: ## checks the OpenAPI description, generates a client from it, and runs that against a node
	$(GO) run github.com/getkin/kin-openapi/cmd/validate@v0.153.0 httpapi/openapi/openapi.yaml
	$(GO) test ./test/system -run GeneratedClient -count=1 -args -generate

tofu: ## docs/terraform.md with the real OpenTofu; TOFU=/path/to/tofu, unless it is in the PATH
	@command -v '$(or $(TOFU),tofu)' >/dev/null || { echo 'OpenTofu was not found. Name it with TOFU=/path/to/tofu'; exit 1; }
	$(GO) test ./test/system -run Tofu -count=1 -v -args -tofu '$(abspath $(shell command -v '$(or $(TOFU),tofu)'))'

telegraf: $(if $(TELEGRAF),,bin/telegraf) ## docs/tools/telegraf.md with the real tool, which it builds unless TELEGRAF is a path
	$(GO) test ./test/system -run ToolPages/telegraf -count=1 -v -args -telegraf '$(abspath $(or $(TELEGRAF),bin/telegraf))'

otelcol: $(if $(OTELCOL),,bin/otelcol) ## docs/tools/opentelemetry.md with the real tool, which it builds unless OTELCOL is a path
	$(GO) test ./test/system -run ToolPages/otelcol -count=1 -v -args -otelcol '$(abspath $(or $(OTELCOL),bin/otelcol))'

traefik: ## docs/tools/traefik.md with the real tool at TRAEFIK
	$(GO) test ./test/system -run ToolPages/traefik -count=1 -v -args -traefik '$(abspath $(or $(TRAEFIK),$(error Pass TRAEFIK=/path/to/traefik)))'

bin/telegraf:
	GOBIN='$(CURDIR)/bin' $(GO) install -tags custom,inputs.mem,outputs.file,serializers.influx,parsers.influx github.com/influxdata/telegraf/cmd/telegraf@v1.37.2

# It is vetted here, because make check would have to download and compile the whole Collector.
bin/otelcol: $(wildcard test/otelcol/*)
	cd test/otelcol && $(GO) vet . && $(GO) build -o ../../bin/otelcol .
