package main

import (
	"os"
	"regexp"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"

	"github.com/fencekv/fencekv/cmd/fencekv/internal/cli"
	"github.com/fencekv/fencekv/internal/compat"
)

// If this fails, a command crashes under FENCEKV_COMPAT, or silently keeps its newer default.
func TestDefaultsOfTheSwitchExist(t *testing.T) {
	for _, c := range compat.Cases() {
		for _, d := range c.Defaults {
			cmd, _, err := rootCommand(&cli.App{}).Find(strings.Fields(d.Command))
			if err == nil {
				err = cmd.Flags().Set(d.Flag, d.Value)
			}
			if err != nil {
				t.Errorf("%s: %s: %v", c.Name, d.Command, err)
			}
		}
	}
}

// If this fails, people who upgrade can't see what the switch does.
func TestUpgradeGuideListsTheSwitch(t *testing.T) {
	guide, err := os.ReadFile("../../docs/operate/upgrade-older.md")
	if err != nil {
		t.Fatal(err)
	}
	var want, got []string
	for _, c := range compat.Cases() {
		want = append(want, c.Until+": "+c.Result)
	}
	for _, table := range strings.Split(string(guide), "| With `FENCEKV_COMPAT=")[1:] {
		release, _, _ := strings.Cut(table, "`")
		table, _, _ = strings.Cut(table, "\n\n")
		for _, row := range regexp.MustCompile(`(?m)^\| (.*?) \|`).FindAllStringSubmatch(table, -1) {
			got = append(got, release+": "+row[1])
		}
	}
	if diff := cmp.Diff(want, got); diff != "" {
		t.Errorf("the table in docs/operate/upgrade-older.md (-cases +rows):\n%s", diff)
	}
}
