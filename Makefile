# Two cores are enough for all of it.
GO  ?= go
BIN := bin/fencekv

export CGO_ENABLED ?= 0

# go.mod names a version of Go without known vulnerabilities. Some installations don't download it unless told.
export GOTOOLCHAIN ?= auto

# With the same flags everywhere, each package is compiled once. Linking is quicker without tables for debuggers.
export GOFLAGS := -trimpath -ldflags=-w $(filter-out -trimpath -ldflags=-w,$(shell go env GOFLAGS 2>/dev/null))

# Compilers and analysers are quicker if they collect less often.
QUICK_GO = GOGC=400 $(GO)

.PHONY: build jar demo cluster test test-long test-all check suite campaign chaos bench bench-peers bench-clients release image clean help

build: ## the binary, static, in bin/
	$(QUICK_GO) build -o $(BIN) ./cmd/fencekv

# With the same JDK, the same sources and variables give the same bytes.
JAR := bin/fencekv.jar
JAR_DATE := 2000-01-01T00:00:00Z
JAR_LICENSE := clients/java/LICENSE
JAR_VERSION = $(shell sed -n 's|^  <version>\(.*\)</version>|\1|p' clients/java/pom.xml)

jar: ## the Java client, in bin/; needs JDK 25
	rm -rf '$(JAR).d' && mkdir -p '$(JAR).d/classes/META-INF'
	javac --release 25 -g -Xlint:all $(JAVACFLAGS) -d '$(JAR).d/classes' $$(find clients/java/src/main -name '*.java' | LC_ALL=C sort)
	cp '$(JAR_LICENSE)' '$(JAR).d/classes/META-INF/LICENSE'
	printf 'Implementation-Title: fencekv\nImplementation-Version: %s\nCreated-By: make\n' '$(JAR_VERSION)' >'$(JAR).d/manifest'
	jar --create --file '$(JAR)' --date $(JAR_DATE) --manifest '$(JAR).d/manifest' -C '$(JAR).d/classes' .
	rm -rf '$(JAR).d'

demo: build ## three temporary nodes refuse the write of a late worker
	$(BIN) demo

cluster: build ## three nodes on localhost:8700, 8710 and 8720; Ctrl-C stops them
	$(BIN) dev --nodes 3

# All tests share the binary of make build, unless the caller names another.
BUILT := $(if $(FENCEKV_BINARY),,build)
WITH_BINARY = FENCEKV_BINARY='$(or $(FENCEKV_BINARY),$(CURDIR)/$(BIN))'

# Only the compiler and the linker get that setting, because some tests measure memory. make check runs go vet.
TEST_FLAGS = -vet=off -toolexec 'env GOGC=400' $(if $(COUNT),-count=$(COUNT))
PLAIN_TEST = $(WITH_BINARY) $(GO) test -timeout 20m $(TEST_FLAGS)

# Unless the caller names a binary, the nodes and commands of scripts have the race detector, too.
# The timeout is for all tests of a package together, and the detector multiplies their work.
RACE_TEST = CGO_ENABLED=1 FENCEKV_TEST_PROCESSES=1 $(GO) test -timeout 60m $(TEST_FLAGS) -race
GO_TEST = $(if $(RACE),$(RACE_TEST),$(PLAIN_TEST))

include test/short.mk

# The slowest packages start first.
SLOWEST := ./cmd/fencekv ./cluster ./fsm ./httpapi/server ./httpapi
SYSTEM := ./test/system ./test/durability ./test/fault ./test/clients ./test/clients/contract ./test/clients/contract/network
PACKAGES = $(SLOWEST) $(filter-out $(SLOWEST) $(SYSTEM),$(patsubst github.com/fencekv/fencekv/%,./%,$(shell $(GO) list -e ./...)))

# make test leaves these to make test-long, except for its story. Any other package is quick.
LONG := ./cmd/fencekv ./cluster ./client/effects/test ./client/publish/test ./examples/% ./test/%
QUICK = $(filter-out $(LONG),$(PACKAGES)) ./test/story

# These tests run the binary or the go command. Go's cache of results doesn't know what those read.
UNCACHED := ./cmd/fencekv ./client ./test/compat ./test/compat/freeze ./test/source ./test/story

# In these tests no goroutines share the product's memory, so the race detector would only slow them down.
SEQUENTIAL := ./test/compat ./fsm ./snapshot ./client/tree ./httpapi/openapi ./internal/text/textfile ./internal/text/yamlfile \
	./test/source ./test/compat/freeze ./test/tools/generate ./test/tools/lint ./test/tools/planted ./test/tools/strictgo ./test/yaml

test: CHOSEN = $(QUICK)
test-long: CHOSEN = $(filter-out $(QUICK) $(EXCEPT),$(PACKAGES))
test-all: CHOSEN = $(PACKAGES)

test: ## the quick tests, and five experiments on three real nodes; COUNT=1 ignores cached results; RACE=1 adds the race detector, which needs a C compiler
test-long: ## simulated clusters, the command line, the data of releases, examples and the rules for the source, but not the packages in EXCEPT; SHORT=1 has fewer seeds and no large loads
test-all: ## both, which is all that needs only Go
test test-long test-all: $(BUILT)
ifdef RACE
	$(RACE_TEST) -count=1 $(filter-out $(SEQUENTIAL),$(CHOSEN)); first=$$?; $(PLAIN_TEST) -count=1 $(filter $(SEQUENTIAL),$(CHOSEN)) && exit $$first
else
	@$(MAKE) --no-print-directory -k -j 2 test/uncached test/cached CHOSEN='$(CHOSEN)'
endif

# Scripts often wait for timers, so more of them run at once than there are cores.
test/uncached:
	@$(PLAIN_TEST) -count=1 -parallel $$((2 * $$(getconf _NPROCESSORS_ONLN))) $(WITHOUT_LONGEST) $(filter $(UNCACHED),$(CHOSEN))

test/cached:
	@$(PLAIN_TEST) $(WITHOUT_LONGEST) $(filter-out $(UNCACHED),$(CHOSEN))

check: build ## format, vet, static analysis, module file, generated files, known vulnerabilities; SHORT=1 leaves out the comparisons with other stores
	@unformatted=$$($(QUICK_GO) run mvdan.cc/gofumpt@v0.12.0 -l .); test -z "$$unformatted" || { echo "To format these, run: go run mvdan.cc/gofumpt@v0.12.0 -w" $$unformatted; exit 1; }
	$(QUICK_GO) run ./test/tools/lint $(if $(SHORT),go-short,go)
	$(GO) mod tidy -diff
	cd deploy/release && $(GO) test $(if $(COUNT),-count=$(COUNT)) .
	$(RELEASE) -licences >/dev/null
	$(PLAIN_TEST) ./test/source ./test/tools/generate
	$(QUICK_GO) run ./test/tools/vulnerabilities $(BIN)

suite: ## further tests, most of which need other programs; NAME=system, compat, sql and so on. Without NAME, a list
campaign: ## long runs; NAME=simulations, soak, fuzz and so on. Without NAME, a list
suite campaign:
	@$(if $(NAME),$(MAKE) --no-print-directory -f Makefile -f test/$@s.mk $(NAME),echo 'make $@ NAME=…' && $(call describe,test/$@s.mk))

chaos: ## workers on a cluster in which everything fails, for DURATION, with faults chosen by SEED; encrypted unless PLAIN=1; a small MAX_REQUESTS lets the request table overflow; writes bin/chaos/report.html. Needs root
	mkdir -p bin/chaos
	$(GO) test ./test/fault -run AllFaults -count=1 -v -timeout 0 -args -results $(CURDIR)/bin/chaos -duration $(or $(DURATION),10m) -seed $(or $(SEED),0) $(if $(PLAIN),,-encrypted) -max-requests $(or $(MAX_REQUESTS),0)

bench: $(if $(NAME),build) $(if $(filter fleet,$(NAME)),bin/etcd bin/fencekv-fleet) $(if $(filter footprint large commands idle,$(NAME)),bin/etcd) ## micro-benchmarks, or NAME=protection, overload, gaps, fleet, restart, footprint, large, commands, idle or import; writes to bin/bench/
	$(if $(NAME),$(call measure,$(NAME)),$(GO) test -run '^$$' -bench . -count $(or $(BENCHCOUNT),6) -timeout 60m ./fsm ./snapshot ./httpapi/...)

bench-peers: build bin/etcd ## fencekv against etcd between zones and on loopback; writes to bin/bench/
	$(call measure,peers)

bench-clients: jar ## etcd's clients for the JavaScript and Java rows of bench-peers; needs npm and Maven
	npm install --prefix bin/bench-clients --no-audit --no-fund --ignore-scripts etcd3@1.1.2
	mvn --batch-mode --quiet --file test/bench/jetcd.xml -DoutputDirectory='$(CURDIR)/bin/bench-clients/jars' \
		org.apache.maven.plugins:maven-dependency-plugin:3.11.0:copy-dependencies
	javac -cp '$(JAR):bin/bench-clients/jars/*' -d bin/bench-clients test/bench/JavaLoad.java

measure = cd test/bench && $(GO) build -o ../../bin/fencekv-bench . && ../../bin/fencekv-bench $(1) -reports ../../bin/bench \
	$(if $(DURATION),-duration $(DURATION)) $(BENCHFLAGS)

bin/fencekv-fleet: build
	cd test/bench && $(GO) build -o ../../bin/fencekv-fleet ./fleet/program

bin/etcd: test/bench/go.mod
	cd test/bench && $(GO) build -o ../../bin/etcd go.etcd.io/etcd/server/v3

# A release uses exactly the Go version of go.mod, because another one would give other bytes.
RELEASE = GOTOOLCHAIN=$(shell sed -n 's/^toolchain //p' go.mod) $(GO) run -C deploy/release .

release: ## archives, packages, the jar, SBOMs and checksums in dist/; PLATFORMS=host for this machine only
	@$(RELEASE) -version '$(VERSION)' $(if $(PLATFORMS),-platforms '$(PLATFORMS)') $(if $(DIST),-out '$(DIST)') $(if $(APACHE),-apache '$(APACHE)')

image: ## the container image fencekv, or IMAGE
	GOOS=linux $(GO) build -o bin/image/fencekv ./cmd/fencekv
	docker build -t $(or $(IMAGE),fencekv) -f deploy/docker/Dockerfile bin/image

clean: ## removes bin/ and dist/
	rm -rf bin dist

help: ## this list
	@$(call describe,Makefile)

# describe prints the targets of a file with the comments after them, in 80 columns.
describe = awk -F ':.*\#\# ' '/^[a-z0-9-]+:.*\#\# / { \
	line = sprintf("  %-16s", $$1); count = split($$2, words, " "); \
	for (i = 1; i <= count; i++) { \
		if (length(line " " words[i]) > 80) { print line; line = sprintf("%18s", "") } \
		line = line " " words[i]; \
	} \
	print line }' $(1)
