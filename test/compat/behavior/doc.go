// Package behavior gives the same input to the releases and to this build, and compares the results.
// Each difference must be listed in testdata/differences.txt, which describes its own format.
//
// # Cases
//
// A case is a txtar archive in testdata/corpus. Its files are put into an empty directory, and the
// text before them has these lines:
//
//	# a comment
//	$ fencekv get a   a step, which sh runs. Lines that begin with a space continue it
//	! fencekv get b   a step that fails with the oldest release. So a typo can't make a step useless
//	old-cli           also runs each release's command line with this build's node
//	since 0.3.0       leaves out earlier releases, which lack what the case uses
//	offline fencekv … a step that succeeds while the node is stopped
//	needs postgres    sets up one of the fixtures in fixtures_test.go
//
// The result of a step is its exit code, its standard output, and the files and keys that it has
// changed. Standard error is for people, and is not compared. Use printf for input that Git or an
// editor could damage, such as CR LF.
//
// Besides the functions in testdata/helpers.sh, a step can use:
//
//	fencekv    the build of this run
//	released   the release that the run is compared with, for example to store keys first
//	$DATA      the data directory of the node, which is new for each run
//	$TMPDIR    a directory whose files are not compared
//
// Each command that has a man page needs a step in which it succeeds. For a new command, write a step
// with !, and list its result as an addition.
//
// # Sequences
//
// In a sequence, this build reads what a release has written. Two more lines divide its steps:
//
//	$ fencekv put a 1   runs with the release's command line and node
//	upgrade             restarts the node with this build
//	$ fencekv get a     runs at the release's level, with PHASE=upgraded
//	finalize            raises the level, and repeats the steps since upgrade with PHASE=finalized
//	$ fencekv erase a   runs only after those
//
// The results are compared with those of a release that was only restarted.
//
// # Runs
//
// Each case runs with a release's command line and node. These runs are compared with that:
//
//	0.2.0      this build's command line and node
//	0.2.0-cli  the release's command line, and this build's node, if the case asks for it
//
// If the switch has cases for the release, the first run is repeated with it, as in
// FENCEKV_COMPAT=0.2. These differences must then be gone, and all others must remain.
//
// A release's results are recorded beside its binary. It runs again if the case or the gate has
// changed, or if this build disagrees with the recording.
//
// With -short, only the newest release is built and compared with, and its command line doesn't run
// with this build's node. That leaves out the case of migrate, which needs the first release.
package behavior
