//go:build linux

package system

import (
	"strings"
	"testing"
)

// If this fails, the example's workflow can't revert an adopted hotfix or rename all keys of a file. Or it takes a
// commit message for more than data.
func TestCompanyTrailers(t *testing.T) {
	t.Parallel()
	needTools(t, "git")
	r := newRunner(t)
	r.env = append(r.env, "BASE=pushed", "GIT_CONFIG_GLOBAL=/dev/null")
	// Each commit needs its own number, and these are made within one second.
	pipeline := "RUN_NUMBER=$(git reflog | wc -l)\n(" + applyStep(t, "stage") + ")\n" + workflowStep(t, "stage", "fencekv diff") + "\n" + applyStep(t, "release")
	isRefused := func(want string) {
		t.Helper()
		if output, err := r.shell(pipeline).CombinedOutput(); err == nil || !strings.Contains(string(output), want) {
			t.Fatalf("got %v, want a refusal with %q:\n%s", err, want, output)
		}
	}
	r.run(`sed -i 's/^bake:.*/rollout: false/' *.target.yaml
for target in staging prod; do fencekv apply $target.target.yaml --rollout=false; done
git init -q; git config user.name test; git config user.email test@example.com
git add .; git commit -m 'Begin'
fencekv put cfg/prod/worker/threads 9
sed -i 's/threads: 2/threads: 9/' config/worker.yaml; git commit -am 'Adopt the hotfix'
git tag pushed; git revert --no-edit HEAD`)
	isRefused("would revert a hotfix")

	const text = `$(echo a) "b" * --prune`
	r.env = append(r.env, "BODY=Revert\r\n\r\nreplace-hotfix: cfg/prod/worker/threads \r\nAccept-File: "+text+"\r\nAccept-File:\r\n\r\nMore text")
	r.run(`git commit --amend --cleanup=verbatim -m "$BODY"; git commit --allow-empty -m 'A later commit of the push'`)
	if output := r.run(pipeline); !strings.Contains(output, "--accept-file names "+text+",") {
		t.Errorf("the trailer has not arrived as one value:\n%s", output)
	}
	if got := r.run("fencekv get cfg/prod/worker/threads"); got != "2" {
		t.Errorf("threads is %s after the revert, want 2", got)
	}

	r.run("fencekv put cfg/prod/worker/threads 7; git tag -f pushed; git commit --allow-empty -m 'The next push'")
	isRefused("would revert a hotfix")

	// GitHub's "Rebase and merge" drops empty commits. So the guide repeats a line in a commit that edits a comment.
	const repeat = `git tag -f pushed; git commit -a --allow-empty -m 'Repeat' -m 'Replace-Hotfix: cfg/prod/worker/threads'
git rebase --force-rebase --no-keep-empty pushed`
	r.run(repeat)
	isRefused("would revert a hotfix")
	r.run("echo '# replaces the hotfix' >>config/worker.yaml\n" + repeat)
	r.run(pipeline)

	r.run(`git tag -f pushed; sed -i 's/^[a-z]/new_&/' config/worker.yaml; git commit -am 'Rename all keys'`)
	isRefused("--accept-file config/worker.yaml")
	r.run(`git commit --amend -m 'Rename all keys' -m 'Accept-File:config/worker.yaml'`)
	r.run(pipeline)
	if got := r.run("fencekv get cfg/prod/worker/new_threads"); got != "2" {
		t.Errorf("new_threads is %s, want 2", got)
	}
}
