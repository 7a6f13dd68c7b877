package main

import (
	"runtime/debug"
	"testing"
)

// If this fails, a bug report can't say which commit a binary from go install was built from.
func TestRecordedCommit(t *testing.T) {
	const full, day = "0123456789abcdef0123456789abcdef01234567", "2026-12-25T20:53:11Z"
	checkout := []debug.BuildSetting{{Key: "vcs.revision", Value: full}, {Key: "vcs.time", Value: day}}
	for _, c := range []struct {
		version      string
		settings     []debug.BuildSetting
		commit, date string
	}{
		{"v0.0.0-20261225205311-0123456789ab", nil, full[:12], day},
		{"v1.2.4-0.20261225205311-0123456789ab", nil, full[:12], day},
		{"v0.0.0-20261225205311-0123456789ab", checkout, full, day},
		{"v1.2.3+dirty", append(checkout, debug.BuildSetting{Key: "vcs.modified", Value: "true"}), full + "+dirty", day},
		{"v1.2.3", nil, "", ""},
		{"(devel)", nil, "", ""},
	} {
		commit, date := recordedCommit(&debug.BuildInfo{Main: debug.Module{Version: c.version}, Settings: c.settings})
		if commit != c.commit || date != c.date {
			t.Errorf("%s with %v: got %q of %q, want %q of %q", c.version, c.settings, commit, date, c.commit, c.date)
		}
	}
}
