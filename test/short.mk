# What SHORT=1 keeps of the long tests. .ci/run uses it for each change, and .ci/run full runs all tests.
#
# A word names a test without the prefix Test. Its subtests follow after slashes, as regular expressions.
# ONLY_ and a package's folder lists all that runs in that package, so a new test there is only in the full run.

# The first pages that users read, a page for each kind of work, and a few faults of real processes.
ONLY_test/system := Readme TenMinutes Guides/(backup|http|lock|rollouts|templates) GuidesInGo \
	FilesPage SchemasPage BadChangePage DeployPage AccessPage \
	Configuration WrappedCommands PausedLeader JoinSecret NothingLeaks Metrics TerraformReplay

ONLY_test/durability := PowerCut OldStableFile
ONLY_test/fault := Faults Answers
ONLY_test/clients/contract/network := FaultsOfNetworks/.*/a_node_hangs,one_proxy,quiet

# A late write for each database and each client, and the upgrades of the guards that releases have installed.
ONLY_test/sql := Guard Drivers/.*/direct Python JavaOnPostgres/direct BootTables/postgres \
	MySQL/(paused_holder|drivers) JavaOnMariaDB Redis \
	Upgrade UpgradeKeepsOwner UpgradeFromVersion2 AgeIsNoGap OldGuardForDDL MySQLAlone/upgrade

ONLY_test/ui := FirstMinute Session Overview Keys Edit Rollout LocksPage ClusterPage AccessPage TextRules JavaScriptClient

# For the suite races. These have whole nodes and the Go client in one process.
ONLY_test/kit/bubble := ClientOverFaults WatchOverFaults

# make test-long runs all but these: the later seeds of random stories, and loads of hundreds of callers or thousands of keys.
LONGEST := Simulation/seed=[3-6] SimulationEndings/seed=([5-9]|1[0-2]) ModelOfFleet/(.*-)?([5-9]|1[0-6]) NoNamedFileIsMissing/1 \
	CrowdOfOneService FastWriter PlainCallsFollowTheLimit ManyRegistrationsReturn PlanInPartsContinues DeletePrefixKeepsTreesWhole

space := $() $()
pattern = '$(subst $(space),|,$(foreach test,$(1),^Test$(subst /,$$/^,$(test))$$))'

# short gives go test the flags for the package in a folder. Without SHORT, there are none.
short = $(if $(SHORT),-short $(if $(ONLY_$(1)),-run $(call pattern,$(ONLY_$(1)))))
WITHOUT_LONGEST = $(if $(SHORT),-skip $(call pattern,$(LONGEST)))
