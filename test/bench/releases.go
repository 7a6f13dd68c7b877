package main

import (
	"context"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"

	"github.com/fencekv/fencekv/test/compat"
)

// build is a binary of fencekv, and its name in a report.
type build struct{ name, binary string }

// lastReleases returns the newest releases, the newest first. It builds those that dir doesn't have.
func lastReleases(ctx context.Context, dir string, count int) (builds []build, err error) {
	if dir, err = filepath.Abs(dir); err != nil {
		return nil, err
	}
	all := compat.Releases()
	for i := range count {
		release := all[len(all)-1-i]
		binary := filepath.Join(dir, "fencekv-"+release.Version)
		if _, err := os.Stat(binary); err != nil {
			if err := buildRelease(ctx, release, binary); err != nil {
				return nil, err
			}
		}
		builds = append(builds, build{release.Version, binary})
	}
	return builds, nil
}

func buildRelease(ctx context.Context, release compat.Release, binary string) error {
	fmt.Fprintln(os.Stderr, "building", release.Version)
	source, err := os.MkdirTemp("", "fencekv-release")
	if err != nil {
		return err
	}
	defer os.RemoveAll(source)
	archive := filepath.Join(source, "source.tar")
	for _, args := range [][]string{
		{"git", "-C", "../..", "archive", "--output", archive, release.Commit},
		{"tar", "-C", source, "-xf", archive},
		{"go", "build", "-C", source, "-o", binary, "./cmd/fencekv"},
	} {
		if output, err := exec.CommandContext(ctx, args[0], args[1:]...).CombinedOutput(); err != nil {
			return fmt.Errorf("build release %s from the Git history: %s: %w\n%s", release.Version, args[0], err, output)
		}
	}
	return nil
}
