# For make campaign NAME=….
.PHONY: first-try simulations rollouts timetables explore histories soak fuzz planted-bugs planted-builds durability memory mysql-memory access-checks attacks expiry live-servers fleet kubelet published watchers growth comparison freeze

# The packages of the suites compat, sql, ui and modules also have real processes.
REPEATED = $(filter-out %/network $(SEQUENTIAL),$(SYSTEM) $(PACKAGES)) ./test/compat ./test/sql ./test/ui \
	./client/buckets ./client/buckets/cmd/fencekv-bucket ./client/koanf/example ./client/koanf/test

# The table of network faults needs the machine for itself: JOBS=1 ONLY=./test/clients/contract/network.
first-try: $(BUILT) ## repeats the packages, or those in ONLY, ten times or ROUNDS, two at once or JOBS, beside two busy loops; prints how often each passes
	@$(WITH_BINARY) GO='$(GO)' test/tools/first-try $(or $(ROUNDS),10) $(or $(JOBS),2) $(or $(ONLY),$(REPEATED))

# Each seed is a process, because a simulation keeps only one core busy, and a panic must not end the others.
simulations: ## 200 seeds of the simulated cluster, or SEEDS, on all cores, or JOBS; keeps the output of failed seeds in bin/simulations/
	rm -rf bin/simulations
	$(GO) test -c -o bin/simulations/cluster.test ./cluster
	@cd bin/simulations && seq $(or $(SEEDS),200) | GOGC=200 GOMAXPROCS=1 xargs -n 1 -P $(or $(JOBS),$(shell getconf _NPROCESSORS_ONLN)) sh -c \
		'./cluster.test -test.run "^TestSimulation$$" -test.v -test.timeout 5m -sim.seeds 1 -sim.seed $$0 >$$0.log 2>&1 && rm $$0.log || \
		{ echo "seed $$0 failed: see bin/simulations/$$0.log"; exit 1; }'
	@echo 'all $(or $(SEEDS),200) seeds passed'

# Each 50 seeds are a process, because cobra keeps every command that has run in memory.
rollouts: ## 2,000 stories of the model of a fleet, or SEEDS, on all cores, or JOBS; prints those that break a promise, and counts each exception
	$(GO) test -c -o bin/rollouts.test ./cmd/fencekv
	@seq 1 50 $(or $(SEEDS),2000) | GOGC=400 GOMAXPROCS=1 xargs -n 1 -P $(or $(JOBS),$(shell getconf _NPROCESSORS_ONLN)) \
		bin/rollouts.test -test.run '^TestModelOfFleet$$' -test.timeout 30m -model.tally -model.seeds 50 -model.seed >bin/rollouts.log 2>&1; \
		failed=$$?; awk -F '\t' '$$1 == "tally" { n[$$3] += $$2; next } $$0 != "PASS" { print } \
		END { for (what in n) printf "%6d %s\n", n[what], what | "sort -k 2" }' bin/rollouts.log; exit $$failed
	@echo 'all $(or $(SEEDS),2000) seeds passed'

timetables: ## stories of a fleet with a fixed timetable, 10 seeds of each kind, or SEEDS; prints broken instance-seconds, and how good writes arrive. bin/timetables.log has each story
	$(GO) test -c -o bin/timetables.test ./cmd/fencekv
	@GOGC=400 bin/timetables.test -test.run '^TestTimetables$$' -model.timetables $(or $(SEEDS),10) >bin/timetables.log 2>&1; \
		failed=$$?; grep -v '^story ' bin/timetables.log; exit $$failed

explore: ## every history of small stores, as long as an hour allows; DEPTH=4 for short ones only
	GOGC=400 $(GO) test ./fsm -run EveryShortHistory -count=1 -v -timeout 24h -args $(if $(DEPTH),-explore.depth=$(DEPTH),-explore.time=$(or $(TIME),12m))

# Tests try the same cases in every run, but campaigns look for new ones.
NEW_SEED = -rapid.seed=$(or $(SEED),$(shell date +%s))

histories: ## 10,000 new random histories, or those of SEED, against the reference model, the promises, the replicas
	$(GO) test ./fsm -run 'AgreesWithModel|Promises|NothingStays|ReplicasAgree|RestoreLowersNothing' -rapid.checks=10000 $(NEW_SEED) -timeout 30m

soak: ## an hour of faults (DURATION); then each node must use no more than before. Prints memory, goroutines, files and disk
	$(GO) test ./test/fault -run Soak -count=1 -v -timeout 0 -args -soak $(or $(DURATION),1h)

fuzz: ## each fuzz target for FUZZTIME
	@for target in $$(grep -rhoE '^func Fuzz[A-Za-z]+' --include='*_test.go' . | cut -c6- | sort -u); do \
		package=$$(grep -rlE "^func $$target\(" --include='*_test.go' . | head -1 | xargs dirname); \
		echo "$$package $$target"; $(GO) test $$package -run '^$$' -fuzz "^$$target$$" -fuzztime $(or $(FUZZTIME),30s) || exit 1; done

planted-bugs: ## plants bugs in the product, and writes into bin/planted-bugs.md which tests find them, and how soon; BUG=text for some, FIRST=1 for only the first find
	$(GO) test ./test/tools/planted -count=1 -v -timeout 24h -args -plant '$(or $(BUG),.)' $(if $(FIRST),-first)

planted-builds: ## shows that each check of the suite compat fails for a build that breaks it
	$(GO) test ./test/compat -run PlantedBuilds -count=1 -v -timeout 60m -args -releases -plant

durability: ## restores, members, disks, flipped bits, plain and then encrypted; prints what was checked. ROUNDS=10 does each drill ten times; root for all of it
	$(GO) test ./test/durability -count=1 -v -timeout 90m -args -rounds $(or $(ROUNDS),10)
	$(GO) test ./test/durability -count=1 -v -timeout 90m -args -rounds $(or $(ROUNDS),10) -encrypted
	$(GO) test ./cluster/storage -run BitRot -count=1 $(NEW_SEED)

memory: ## full stores in containers of SIZES=256,512,1024 MiB; PREVIOUS=binary of 0.2.0 also tests its stores
	cd test/deploy && $(GO) test -count=1 -v -timeout 60m ./memory -sizes $(or $(SIZES),256,512,1024) $(if $(PREVIOUS),-previous '$(abspath $(PREVIOUS))')

mysql-memory: ## 2,000 holders on MariaDB, or RUNS, without and with limits for the Performance Schema; prints the server's growth
	cd test/sql && $(GO) test -run TestMySQLMemory -count=1 -v -timeout 30m . -mysql-runs $(or $(RUNS),2000)

access-checks: ## 100,000 requests against the rules, 1,000 sequences against two stores, revocations in 1,000 simulated runs; takes half an hour
	$(GO) test ./httpapi -run 'AccessMatrix|NonInterference' -count=1 -v -timeout 60m -args -access.cases=100000 -access.sequences=1000
	$(MAKE) campaign NAME=simulations SEEDS=1334 # every fourth is without access control

attacks: ## tries to exhaust a node in several ways; prints what others notice
	$(GO) test ./test/system -run 'TestAttacks$$' -count=1 -v -timeout 30m -args -attack 8s

expiry: ## 100,000 keys of leases, or KEYS, expire together; prints what that costs writers
	$(GO) test ./test/system -run KeysExpireTogether -count=1 -v -timeout 30m -args -expiring-keys $(or $(KEYS),100000)

live-servers: ## requests through HAProxy to registered servers, with a minute without a quorum, or OUTAGE
	$(GO) test ./test/system -run LiveServers -count=1 -v -timeout 30m -args -no-quorum $(or $(OUTAGE),1m)

fleet: ## a service of REPLICAS replicas, and all that goes wrong with a configuration; prints what served
	$(GO) test ./test/system -run Fleet -count=1 -v -timeout 30m -args -replicas $(or $(REPLICAS),8) -outage $(or $(OUTAGE),1m)

kubelet: $(BUILT) ## the chart and the recipe for a service under a real kubelet, in an emulated machine; needs root and QEMU. SKIP='leader|recipe' leaves out steps
	test/kit/counterparts/install kubernetes-1.34 helm-4.2
	cd test/deploy/containers && $(WITH_BINARY) $(GO) test -tags campaign -run TestRealKubelet $(if $(SKIP),-skip '/($(SKIP))') -count=1 -v -timeout 2h -args -releases

published: ## two clusters publish, pause, restore and collect in one bucket, with SEEDS seeds
	$(GO) test ./client/publish/test -run NoNamedFile -count=1 -timeout 30m -args -seeds $(or $(SEEDS),100)

watchers: ## ten thousand watches of one node, and what they cost writers; prints both
	$(GO) test ./test/system -run ManyWatchers -count=1 -v -args -watchers 10000

growth: ## processor time and memory of commands as files and trees grow tenfold, and for files past the limits
	$(GO) test ./test/system -run 'TestGrowth$$' -count=1 -v -timeout 30m -args -growth

comparison: build bin/etcd ## late writes and lost updates in fencekv, etcd, Redis and SQL databases; writes docs/understand/comparison.md
	cd test/conformance && $(GO) run . compare -write
	cd test/conformance && $(GO) run . experiment -write -duration $(or $(DURATION),1m)

freeze: ## writes the frozen files of a release that is new in test/compat/release.go; never overwrites any
	$(GO) test ./test/compat -run 'TestFreeze$$' -count=1 -v -timeout 30m -args -releases -freeze
