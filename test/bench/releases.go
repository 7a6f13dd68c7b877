package main

import (
	"context"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strings"

	"github.com/fencekv/fencekv/test/compat"
)

// build is a binary of fencekv, and its name in a report.
type build struct{ name, binary string }

// lastReleases returns the newest releases, the newest first. It builds those that dir doesn't have.
func lastReleases(ctx context.Context, dir string, count int) (builds []build, err error) {
	all := compat.Releases()
	for i := range count {
		b, err := releaseIn(ctx, dir, all[len(all)-1-i])
		if err != nil {
			return nil, err
		}
		builds = append(builds, b)
	}
	return builds, nil
}

// setBeside reads the flag -beside.
func (o *options) setBeside(list string) error {
	o.beside = nil
	if list != "none" {
		o.beside = strings.Split(list, ",")
	}
	return nil
}

// builds returns the build under measurement, and then those of -beside.
func (o *options) builds(ctx context.Context) ([]build, error) {
	builds := []build{{"this", o.fencekv}}
	for _, name := range o.beside {
		b, err := findBuild(ctx, o.overload.releases, name)
		if err != nil {
			return nil, fmt.Errorf("-beside: %w", err)
		}
		builds = append(builds, b)
	}
	return builds, nil
}

// findBuild takes the version of a release, or the path of a binary.
func findBuild(ctx context.Context, releases, name string) (build, error) {
	for _, release := range compat.Releases() {
		if release.Version == name {
			return releaseIn(ctx, releases, release)
		}
	}
	binary, err := filepath.Abs(name)
	if err == nil {
		_, err = os.Stat(binary)
	}
	return build{filepath.Base(binary), binary}, err
}

// releaseIn builds a release, unless dir has it.
func releaseIn(ctx context.Context, dir string, release compat.Release) (build, error) {
	binary, err := filepath.Abs(filepath.Join(dir, "fencekv-"+release.Version))
	if err != nil {
		return build{}, err
	}
	if _, err = os.Stat(binary); err != nil {
		err = buildRelease(ctx, release, binary)
	}
	return build{release.Version, binary}, err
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
