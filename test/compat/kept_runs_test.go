//go:build unix

package compat

// commitTime is the time of all commits in these stories, and so the number of their runs.
const commitTime = "1700000000"

var (
	deployCommit = []string{"lock", "deploy/", "--run", commitTime, "--", "echo", "deployed"}
	applyCommit  = []string{"apply", "prod.yaml", "prod/", "--run", commitTime}
)

// writeCommits leaves the records of a job and of an apply that know their commit.
func writeCommits(d *desk) {
	d.start()
	d.write("prod.yaml", "release: 1")
	d.checkOut("first")
	d.fencekv(deployCommit...)
	d.fencekv(applyCommit...)
	d.run("rm", "-r", ".git")
}

func useCommits(d *desk) {
	d.start()
	first := d.checkOut("first")
	d.same("the output for the same commit", d.fencekv(deployCommit...), "")
	d.fencekv(applyCommit...)

	d.checkOut("second")
	d.write("prod.yaml", "release: 2")
	d.refused(first[:12], d.binary, deployCommit...)
	d.refused(first[:12], d.binary, applyCommit...)
	d.same("the release", d.fencekv("get", "prod/release"), "1\n")
}

// checkOut makes the directory a clone with one empty commit, and returns its ID. The message alone decides that ID.
func (d *desk) checkOut(message string) string {
	needTool(d.t, "git")
	d.write("commit", "tree 4b825dc642cb6eb9a060e54bf8d69288fbee4904\n"+
		"author CI <ci@example.org> "+commitTime+" +0000\ncommitter CI <ci@example.org> "+commitTime+" +0000\n\n"+message+"\n")
	return d.run("sh", "-ec", `git init -q --object-format=sha1
git update-ref HEAD "$(git hash-object -t commit -w commit)"
rm commit
git rev-parse HEAD`)
}
