package serve

import (
	"errors"
	"fmt"
	"regexp"
	"slices"
	"strings"
	"unicode"

	"github.com/spf13/pflag"

	"github.com/fencekv/fencekv/cmd/fencekv/internal/cli"
	"github.com/fencekv/fencekv/httpapi/wire"
)

// declareProtections names the settings that protect something, and says what a node lacks without each.
func declareProtections(f *pflag.FlagSet) {
	for name, without := range map[string]string{
		"config":              "no settings file is read",
		"encryption-key-file": "the data directory is not encrypted",
		"tls-cert":            "the node serves clients without TLS",
		"tls-key":             "the node serves clients without TLS",
		"tls-client-ca":       "no certificate of a client counts",
		"tls-ca":              "the node trusts the system's CAs",
		"peer-cert":           "the node shows other nodes no certificate from your CA",
		"peer-ca":             "other nodes need no certificate from your CA",
		"admin-secret-file":   "a new cluster makes its own first secret, or on loopback has no access control",
		"backup-dir":          "the node makes no backups",
		"backup-command":      "no backup is copied elsewhere",
		"backup-recipient":    "backups are plain, or only the node's own key opens them",
		"audit-log":           "the node writes no audit log",
		"audit-reads":         "no read is audited",
	} {
		cli.Protects(f, name, without)
	}
}

// blankFile is what a program leaves that fails to write the settings. A file with only comments is on purpose.
var blankFile = wire.SettingProblem{
	Setting: "config", Problem: wire.SettingEmpty, Message: "the settings file is empty, so it switches on no protection",
	Advice: "If that is on purpose, put a comment into it. Otherwise check the program that writes it.",
}

// origins say where each setting was given, in the words of the user. A setting without a value is there, too.
type origins map[string]string

// switchOff empties the protections whose value is cli.None. From then on they count as not given.
func (c *serveConfig) switchOff(flags *pflag.FlagSet, given origins) {
	lists := map[string]*[]string{"backup-recipient": &c.recipients, "audit-reads": &c.auditReads}
	flags.VisitAll(func(f *pflag.Flag) {
		switch list := lists[f.Name]; {
		case list != nil && slices.Equal(*list, []string{cli.None}):
			*list = nil
			delete(given, f.Name)
		case cli.Without(f) != "" && f.Value.String() == cli.None:
			_ = f.Value.Set("") // a string takes any value
			delete(given, f.Name)
		}
	})
}

// findProblems returns the settings that were given, but don't protect what they seem to.
func (c *serveConfig) findProblems(flags *pflag.FlagSet, given origins) (all []wire.SettingProblem) {
	paths := c.paths()
	flags.VisitAll(func(f *pflag.Flag) {
		origin, path := given[f.Name], paths[f.Name]
		switch {
		case origin == "" || cli.Without(f) == "":
		case path != nil && isQuoted(*path):
			all = append(all, wire.SettingProblem{
				Setting: f.Name, Problem: wire.SettingQuoted,
				Message: fmt.Sprintf("%s has quotes or spaces that count as part of the path: %q", origin, *path),
				Advice:  "Remove them, and move any files that the node has written to that path.",
			})
		case !f.Changed || f.Value.Type() == "string" && strings.TrimSpace(f.Value.String()) == "":
			advice := "Give it a value. If you don't want it, leave it out, or set it to none."
			if path == &c.keyFile && c.isMember() {
				advice = "If a plain node is on purpose, leave the setting out, or set it to none. Otherwise replace the node " +
					"by one with a key and an empty data directory, because a plain directory refuses a key."
			}
			all = append(all, wire.SettingProblem{
				Setting: f.Name, Problem: wire.SettingEmpty, Message: origin + " is empty, so " + cli.Without(f), Advice: advice,
			})
		}
	})
	for _, prefix := range c.auditReads {
		if isQuoted(prefix) || listSyntax.MatchString(prefix) {
			all = append(all, wire.SettingProblem{
				Setting: "audit-reads", Problem: wire.SettingQuoted,
				Message: fmt.Sprintf("%s has quotes, brackets or spaces that count as part of the prefix: %q", given["audit-reads"], prefix),
				Advice:  "Remove them, and separate prefixes by commas. If your keys do have them, give the part before them.",
			})
		}
	}
	return all
}

// listSyntax matches a prefix that is a list, or a piece of one, as in "a/ b/" and "[a/, b/]".
var listSyntax = regexp.MustCompile(`^\[|/[\s;\]]`)

// refuseProblems keeps a new node from starting with a problem. A member starts anyway, and the doctor fails.
// Otherwise one mistake in a template would keep a whole cluster down.
func (c *serveConfig) refuseProblems() error {
	if c.isMember() {
		return nil
	}
	var errs []error
	for _, problem := range c.problems {
		errs = append(errs, fmt.Errorf("%s\n%s", problem.Message, problem.Advice))
	}
	return errors.Join(errs...)
}

// isQuoted reports whether a path begins or ends with something that its writer expected a shell to remove.
// Docker's --env-file, for example, keeps quotes.
func isQuoted(path string) bool {
	return path != strings.TrimFunc(path, func(r rune) bool { return unicode.In(r, unicode.White_Space, unicode.Quotation_Mark) })
}
