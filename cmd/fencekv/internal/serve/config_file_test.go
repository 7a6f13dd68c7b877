package serve

import (
	"strconv"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"
	"github.com/spf13/pflag"

	"github.com/fencekv/fencekv/cluster"
	"github.com/fencekv/fencekv/cmd/fencekv/internal/cli"
	"github.com/fencekv/fencekv/internal/text/textfile/saved"
)

// If this fails, a node starts with other settings than its file has.
func TestSettingsAsPeopleSaveThem(t *testing.T) {
	want := cluster.SettingsChange{History: set(5), MaxSize: set(3 << 29), MaxValue: set(500_000)}
	for _, file := range []string{
		"---\n# first node\n---\nhistory: 5\nmax-size: 1.5GiB\n<<: {max-value: 500 kB, storage-low: 1Gi}\n",
		"{\"history\": 5, // few\n\"max-size\": \"1536MiB\", \"max-value\": 500000, \"storage-low\": 1073741824,}",
	} {
		for _, form := range saved.Forms(file) {
			got, err := loadLine(t, string(form.Data), nil)
			if diff := cmp.Diff(want, got.node.Settings); err != nil || diff != "" || got.node.StorageLow != 1<<30 {
				t.Fatalf("%s: %v, storage-low %d\n%s", form.Name, err, got.node.StorageLow, diff)
			}
		}
	}
}

// If this fails, a node doesn't start with the settings file that it had under 0.1.0.
func TestSettingsOfTheFirstRelease(t *testing.T) {
	got, err := loadLine(t, "log-store: bolt\nexternal-tokens: true\nhistory: 5\n", nil)
	if err != nil {
		t.Fatal(err)
	}
	if diff := cmp.Diff(cluster.SettingsChange{History: set(5)}, got.node.Settings); diff != "" {
		t.Error(diff)
	}
}

// If this fails, lists mean different things for different settings.
func TestListsInSettings(t *testing.T) {
	got, err := loadLine(t, "audit-log: '-'\naudit-reads: &both [007, 1.10]\nallow-hosts: *both\n", nil)
	if want := []string{"007", "1.10"}; err != nil || !cmp.Equal(got.auditReads, want) || !cmp.Equal(got.hosts, want) {
		t.Errorf("got %q and %q, %v, want %q", got.auditReads, got.hosts, err, want)
	}
	for _, name := range []string{"allow-hosts", "trusted-proxies", "backup-recipient", "audit-reads"} {
		if _, err := loadLine(t, name+": []\n", nil); (err != nil) != (name == "backup-recipient" || name == "audit-reads") {
			t.Errorf("an empty list for %s: %v", name, err)
		}
		if _, err := loadLine(t, name+": [{a: b}]\n", nil); err == nil || !strings.Contains(err.Error(), name+" can't be a list with") {
			t.Errorf("a mapping in the list of %s: %v", name, err)
		}
	}
}

func TestUnclearSettings(t *testing.T) {
	for file, want := range map[string]string{
		"name: a\n---\nhistory: 5\n":       ":3: is in a second document",
		"history: 5\nhistory: 6\n":         ":2: history is there twice",
		"peers:\n\tn1: x\n":                ":2: is indented with a tab",
		"name: a\nhistоry: 5\n":            `:2: serve has no setting "hist\u043ery"`,
		"history: 010\n":                   ":1: history can't be 010",
		"history: '010'\n":                 ":1: history can't be 010",
		"peers: {n1: }\n":                  ":1: peers has an empty entry",
		"allow-hosts: [a, ~]\n":            ":1: allow-hosts has an empty entry",
		"name: a\nmax-size: 2G\n":          "such as 512KiB, 500MB or 2GiB",
		"max-size: 99999999999999999TiB\n": "is too large",
		"storage-low: -1\n":                "must not be negative",
	} {
		if _, err := loadLine(t, file, nil); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("%q: %v, want %s", file, err, want)
		}
	}
}

// If this fails, a setting takes ~ for the name of a directory.
func TestAllPathsAreKnown(t *testing.T) {
	var cfg serveConfig
	flags := pflag.NewFlagSet("serve", pflag.ContinueOnError)
	cfg.define(flags)
	flags.VisitAll(func(f *pflag.Flag) {
		if kind, _ := pflag.UnquoteUsage(f); kind != "file" && kind != "directory" || f.Name == "config" {
			return
		}
		if err, path := f.Value.Set(f.Name), cfg.paths()[f.Name]; err != nil || path == nil || *path != f.Name {
			t.Errorf("serveConfig.paths lacks --%s: %v", f.Name, err)
		}
	})
}

func FuzzParseSize(f *testing.F) {
	f.Add("1.5 GiB")
	f.Fuzz(func(t *testing.T, text string) {
		n, err := cli.ParseSize(text)
		if again, _ := cli.ParseSize(strconv.FormatInt(n, 10) + "B"); err == nil && text[0] != '-' && again != n {
			t.Errorf("%q is %d bytes, but that is %d", text, n, again)
		}
	})
}
