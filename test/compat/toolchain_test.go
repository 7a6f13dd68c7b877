//go:build linux

package compat

import (
	"debug/buildinfo"
	"regexp"
	"testing"
)

// If this fails, the suite tests an old release with a standard library that its users never had. It then
// misses that old and new nodes give one entry of the log different results.
func TestReleasesHaveTheirOwnToolchain(t *testing.T) {
	named := regexp.MustCompile(`(?m)^(?:go |toolchain go)(\S+)$`)
	for _, r := range Releases() {
		versions := named.FindAllSubmatch(readFile(t, r.Source(t), "go.mod"), -1)
		if want := "go" + string(versions[len(versions)-1][1]); r.Toolchain != want {
			t.Errorf("release %s is listed with %s, but its go.mod names %s", r.Version, r.Toolchain, want)
		}
	}
	for _, r := range []Release{sameFormat()[0], Last()} { // the others are built only without -short
		built, err := buildinfo.ReadFile(r.Binary(t))
		check(t, err)
		if built.GoVersion != r.Toolchain {
			t.Errorf("release %s was built with %s, want %s", r.Version, built.GoVersion, r.Toolchain)
		}
	}
}
