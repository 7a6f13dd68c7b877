package serve

import (
	"cmp"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/spf13/pflag"

	"github.com/fencekv/fencekv/cmd/fencekv/internal/cli"
	"github.com/fencekv/fencekv/httpapi/wire"
)

const refused = "refused"

// asMember returns the flag for a data directory that belongs to a cluster.
func asMember(t *testing.T) string {
	t.Helper()
	dir := t.TempDir()
	if err := os.WriteFile(filepath.Join(dir, "identity.json"), []byte(`{"clusterId":"c"}`), 0o600); err != nil {
		t.Fatal(err)
	}
	return "--data=" + dir
}

// outcomeOf loads the configuration of a member, and returns refused, the problem of the setting, or "". It
// checks that a new node starts only if the member has no problem.
func outcomeOf(t *testing.T, name, file string, environ []string, args ...string) string {
	t.Helper()
	// Some settings need these.
	for _, needed := range []string{"audit-log", "backup-dir"} {
		if needed != name {
			args = append(args, "--"+needed, "x")
		}
	}
	cfg, err := loadLine(t, file, environ, append(slices.Clip(args), asMember(t))...)
	if _, asNew := loadLine(t, file, environ, args...); asNew == nil && (err != nil || len(cfg.problems) > 0) {
		t.Errorf("a new node starts with the file %q, the variables %q and the flags %q", file, environ, args)
	}
	if err != nil {
		return refused
	}
	var problems []string
	for _, p := range cfg.problems {
		if p.Setting != name {
			t.Errorf("a problem of another setting than %s: %+v", name, p)
		}
		problems = append(problems, p.Problem)
	}
	return strings.Join(problems, ",")
}

// If this fails, a node silently lacks a protection that its settings ask for, or a member no longer starts
// with settings that a release accepts.
func TestSettingsThatProtectNothing(t *testing.T) {
	const empty, quoted = wire.SettingEmpty, wire.SettingQuoted
	// The outcomes for an empty text, a space, and two quotes.
	outcomes := map[string][3]string{
		"config":              {empty, refused, refused},
		"encryption-key-file": {empty, refused, refused},
		"tls-cert":            {empty, refused, refused},
		"tls-key":             {empty, refused, refused},
		"tls-client-ca":       {empty, refused, refused},
		"tls-ca":              {empty, refused, refused},
		"peer-cert":           {empty, quoted, quoted}, // the start reads the file
		"peer-ca":             {empty, refused, refused},
		"admin-secret-file":   {empty, quoted, quoted}, // only a new node reads the file
		"backup-dir":          {empty, quoted, quoted},
		"backup-command":      {empty, empty, ""}, // each backup fails
		"backup-recipient":    {refused, refused, refused},
		"audit-log":           {empty, quoted, quoted},
		"audit-reads":         {refused, refused, quoted},
	}
	// Without one of these files, the node refuses somebody or stops.
	failSafely := []string{"data", "join-secret-file", "client-secrets-file"}

	var cfg serveConfig
	flags := pflag.NewFlagSet("serve", pflag.ContinueOnError)
	cfg.define(flags)
	flags.VisitAll(func(f *pflag.Flag) {
		name := f.Name
		wanted, protects := outcomes[name]
		if isPath := cfg.paths()[name] != nil; protects != (cli.Without(f) != "") || isPath && !protects && !slices.Contains(failSafely, name) {
			t.Errorf("--%s needs both a row here and one in declareProtections", name)
		}
		if !protects {
			return
		}
		check := func(want, file string, environ []string, args ...string) {
			t.Helper()
			if file != "" && name == "config" {
				return
			}
			if got := outcomeOf(t, name, file, environ, args...); got != want {
				t.Errorf("file %q, variables %q, flags %q: got %q, want %q", file, environ, args, got, want)
			}
		}
		for i, value := range []string{"", " ", `""`} {
			check(wanted[i], "", nil, "--"+name+"="+value)
			check(wanted[i], fmt.Sprintf("%s: %q", name, value), nil)
			check(cmp.Or(map[string]string{"": empty}[value], wanted[i]), "", []string{VariableOf(name) + "=" + value})
		}
		for _, nothing := range []string{"", "~", "null", "# to do"} {
			check(empty, name+": "+nothing, nil)
		}
		check("", "", nil)
		check("", name+": none", nil)
		check("", name+": ''", []string{VariableOf(name) + "=none"})
		check("", "", []string{VariableOf(name) + "=missing"}, "--"+name+"=none")
	})
}

// If this fails, the warning sends an operator to the wrong place, or is about a value that doesn't count.
func TestOriginOfEmptySetting(t *testing.T) {
	for _, c := range []struct{ file, variable, flag, want string }{
		{"audit-log: a", "FENCEKV_AUDIT_LOG=b", "--audit-log=", "--audit-log is empty, so the node writes no audit log"},
		{"audit-log:", "FENCEKV_AUDIT_LOG=", "", "audit-log in the settings file is empty, so the node writes no audit log"},
		{"", "FENCEKV_AUDIT_LOG=", "", "FENCEKV_AUDIT_LOG is empty, so the node writes no audit log"},
		{"audit-reads: []", "", "--audit-log=a", "audit-reads in the settings file is empty, so no read is audited"},
		{"audit-log: a", `FENCEKV_AUDIT_LOG="-"`, "", `FENCEKV_AUDIT_LOG has quotes or spaces that count as part of the path: "\"-\""`},
		{"\n", "", "", "the settings file is empty, so it switches on no protection"},
		{"# nothing yet\n", "", "", ""},
		{"audit-log: a", "FENCEKV_AUDIT_LOG=", "", ""},
		{"audit-log:", "FENCEKV_AUDIT_LOG=b", "", ""},
		{"audit-log: ''", "FENCEKV_AUDIT_LOG=", "--audit-log=my logs/it's, here", ""},
		{"history:", "FENCEKV_JOIN=", "--peers=", ""}, // as with Compose
	} {
		cfg, err := loadLine(t, c.file, []string{c.variable}, c.flag, asMember(t))
		var got string
		for _, p := range cfg.problems {
			got += p.Message
		}
		if err != nil || got != c.want {
			t.Errorf("%+v: got %q, %v", c, got, err)
		}
	}
}

// If this fails, a node takes a list for one item, and says nothing.
func TestListsWithSpaces(t *testing.T) {
	for name, items := range map[string][2]string{
		"allow-hosts": {"a", "b"}, "trusted-proxies": {"10.0.0.1", "10.0.0.2"}, "audit-reads": {"a/", "b/"}, "peers": {"n1=http://a:1", "n2=http://b:1"},
	} {
		for _, separator := range []string{",", ", ", " , ", " "} {
			cfg, err := loadLine(t, "", nil, "--audit-log=-", "--"+name, strings.Join(items[:], separator))
			got := len(cfg.hosts) + len(cfg.proxies) + len(cfg.auditReads) + len(cfg.node.Expect)
			if mustRefuse := separator == " "; mustRefuse != (err != nil) || err == nil && got != 2 {
				t.Errorf("--%s with %q: %d items, %v", name, separator, got, err)
			}
		}
	}
}
