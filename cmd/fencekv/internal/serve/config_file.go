package serve

import (
	"errors"
	"fmt"
	"strings"

	"github.com/spf13/pflag"

	"github.com/fencekv/fencekv/cmd/fencekv/internal/cli"
	"github.com/fencekv/fencekv/cmd/fencekv/internal/flagfile"
	"github.com/fencekv/fencekv/internal/text/textfile"
	"github.com/fencekv/fencekv/internal/text/yamlfile"
)

// loadServeConfig sets the flags that are not on the command line from the environment, and those
// that are in neither from the file. Then it checks the result.
func loadServeConfig(a *cli.App, cfg *serveConfig, flags *pflag.FlagSet) error {
	var errs []error
	given := origins{}
	flags.VisitAll(func(f *pflag.Flag) {
		if f.Changed {
			given[f.Name] = "--" + f.Name
			return
		}
		variable := VariableOf(f.Name)
		value, isSet := a.LookupEnv(variable)
		if isSet {
			given[f.Name] = variable
		}
		if value == "" {
			return
		}
		if err := flags.Set(f.Name, value); err != nil {
			errs = append(errs, fmt.Errorf("%s: %w", variable, err))
		}
	})
	if len(errs) > 0 {
		return errors.Join(errs...)
	}
	if cfg.file != "" && cfg.file != cli.None {
		if err := cfg.loadFile(a.ExpandHome(cfg.file), flags, given); err != nil {
			return fmt.Errorf("--config: %w", err)
		}
	}
	cfg.switchOff(flags, given)
	for _, path := range cfg.paths() {
		*path = a.ExpandHome(*path)
	}
	cfg.problems = append(cfg.problems, cfg.findProblems(flags, given)...)
	if cfg.node.HTTPAddress == "" {
		cfg.node.HTTPAddress = cfg.node.Expect[cfg.node.Name]
	}
	cfg.joinText = a.Env("FENCEKV_JOIN_SECRET")
	if err := cfg.readKeys(); err != nil {
		return err
	}
	if err := cfg.validate(); err != nil {
		return err
	}
	return cfg.refuseProblems()
}

// VariableOf returns the environment variable that sets a flag of serve.
func VariableOf(flag string) string {
	return "FENCEKV_" + strings.ToUpper(strings.ReplaceAll(flag, "-", "_"))
}

// paths returns the settings that name a file or a directory, by their flags.
func (c *serveConfig) paths() map[string]*string {
	return map[string]*string{
		"data": &c.node.Dir, "backup-dir": &c.node.Backups.Dir, "audit-log": &c.auditLog, "encryption-key-file": &c.keyFile,
		"tls-cert": &c.tls.Cert, "tls-key": &c.tls.Key, "tls-client-ca": &c.tls.CA, "tls-ca": &c.tlsCA,
		"peer-cert": &c.nodeTLS.Cert, "peer-ca": &c.nodeTLS.CA, "join-secret-file": &c.joinFile, "admin-secret-file": &c.secret,
		"client-secrets-file": (*string)(&c.clientSecrets),
	}
}

func (c *serveConfig) loadFile(path string, flags *pflag.FlagSet, given origins) error {
	text, err := textfile.Read(path, textfile.MaxSettings)
	if err != nil {
		return err
	}
	if strings.TrimSpace(string(text)) == "" {
		c.problems = append(c.problems, blankFile)
	}
	settings, err := yamlfile.ParseOne(path, text)
	if err != nil {
		return err
	}
	for name, value := range yamlfile.Pairs(settings) {
		if name.Value == "log-store" || name.Value == "external-tokens" {
			continue // a file of 0.1.0 must still start its node
		}
		if !flags.Changed(name.Value) {
			given[name.Value] = name.Value + " in the settings file"
		}
		if flags.Lookup(name.Value) == nil || name.Value == "config" {
			return fmt.Errorf("%s:%d: serve has no setting %+q", path, name.Line, name.Value)
		}
		if err := flagfile.Set(flags, name.Value, value); err != nil {
			return fmt.Errorf("%s:%d: %w", path, name.Line, err)
		}
	}
	return nil
}
