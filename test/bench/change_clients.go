package main

import (
	"context"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
)

// clientBuild has the four clients of one version.
type clientBuild struct {
	source string // the root of its source tree
	dir    string // for what is compiled from it
}

// follower is a program in the directory follower.
type follower struct {
	name    string
	warmup  int // changes, for the runtime's compiler and for the client's memory of earlier values
	command func(clientBuild) []string
}

var followers = []follower{
	{"Go", 50, func(b clientBuild) []string { return []string{b.dir + "/follower"} }},
	{"Python", 50, func(b clientBuild) []string {
		return []string{"env", "PYTHONPATH=" + b.source + "/clients/python/src", "python3", "-B", "follower/follower.py"}
	}},
	{"JavaScript", 500, func(b clientBuild) []string {
		return []string{"node", "follower/follower.mjs", b.source + "/clients/javascript/fencekv.js"}
	}},
	{"Java", 1000, func(b clientBuild) []string {
		return []string{"java", "-cp", b.dir + ":" + b.dir + "/fencekv.jar", "Follower"}
	}},
}

// buildClients compiles the followers below dir, with the clients of this tree and then with those of a commit.
func buildClients(ctx context.Context, dir, commit string) ([]clientBuild, error) {
	root, err := filepath.Abs("../..")
	if err != nil {
		return nil, err
	}
	earlier, archive := filepath.Join(dir, "earlier"), filepath.Join(dir, "earlier.tar")
	if err := os.Mkdir(earlier, 0o700); err != nil {
		return nil, err
	}
	steps := [][]string{
		{"git", "-C", root, "archive", "--output", archive, commit},
		{"tar", "-C", earlier, "-xf", archive},
	}
	builds := []clientBuild{{source: root, dir: dir}, {source: earlier, dir: earlier}}
	for _, b := range builds {
		jar := b.dir + "/fencekv.jar"
		steps = append(steps,
			[]string{"go", "build", "-C", b.source, "-o", b.dir + "/follower", root + "/test/bench/follower/main.go"},
			[]string{"make", "-C", b.source, "jar", "JAR=" + jar},
			[]string{"javac", "-cp", jar, "-d", b.dir, "follower/Follower.java"})
	}
	for _, args := range steps {
		if output, err := exec.CommandContext(ctx, args[0], args[1:]...).CombinedOutput(); err != nil {
			return nil, fmt.Errorf("build the followers: %s: %w\n%s", args[0], err, output)
		}
	}
	return builds, nil
}
