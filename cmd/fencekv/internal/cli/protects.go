package cli

import (
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"

	"github.com/fencekv/fencekv/httpapi/wire"
)

// None is the value that switches a setting off, although a variable, a file or a context gives it. An empty
// value can't mean that, because a shell makes one of any variable that is not set.
const None = "none"

// Annotations of a flag.
const (
	protects     = "protects"
	warnsIfEmpty = "warns-if-empty"
)

// Protects declares that a flag protects something, so an empty value is an error. Without continues
// "--flag is empty, so".
func Protects(flags *pflag.FlagSet, name, without string) { annotate(flags, name, protects, without) }

// WarnsIfEmpty is like Protects, for an option of a service that is better off running without it.
func WarnsIfEmpty(flags *pflag.FlagSet, name, without string) {
	annotate(flags, name, warnsIfEmpty, without)
}

func annotate(flags *pflag.FlagSet, name, annotation, text string) {
	if err := flags.SetAnnotation(name, annotation, []string{text}); err != nil {
		panic(err) // no such flag
	}
}

// Without returns what Protects has declared for a flag, or "".
func Without(f *pflag.Flag) string { return strings.Join(f.Annotations[protects], "") }

// CheckEmptyFlags refuses each flag on the command line that protects something, and is empty or blank. It
// empties the global flags that are None, so call it before CompleteFlags.
func CheckEmptyFlags(a *App, cmd *cobra.Command) error {
	if cmd.Name() == "serve" { // it also has variables and a file, and a member starts anyway
		return nil
	}
	usesGlobals := ImpactOf(cmd) != impactNone || cmd.CommandPath() == "fencekv context set"
	var errs []error
	cmd.Flags().Visit(func(f *pflag.Flag) {
		isGlobal := cmd.Root().PersistentFlags().Lookup(f.Name) == f
		switch {
		case isGlobal && Without(f) != "" && f.Value.String() == None:
			errs = append(errs, f.Value.Set(""))
		case !hasBlank(f), isGlobal && !usesGlobals:
		case isGlobal && Without(f) != "":
			errs = append(errs, fmt.Errorf("--%[1]s is empty, so %[2]s\nGive it a value, or leave it out. To override a variable or a context, pass --%[1]s %[3]s",
				f.Name, Without(f), None))
		case Without(f) != "":
			errs = append(errs, fmt.Errorf("--%s is empty, so %s\nGive it a value, or leave it out", f.Name, Without(f)))
		case f.Annotations[warnsIfEmpty] != nil:
			Notef(a, "fencekv: warning: --%s is empty, so %s\n", f.Name, f.Annotations[warnsIfEmpty][0])
		}
	})
	return errors.Join(errs...)
}

func hasBlank(f *pflag.Flag) bool {
	values := []string{f.Value.String()}
	if list, ok := f.Value.(pflag.SliceValue); ok {
		values = list.GetSlice()
	}
	return slices.ContainsFunc(values, func(value string) bool { return strings.TrimSpace(value) == "" })
}

// WarnOfEmptyCA warns if the variable for the CA is empty. That is no error, because a node with TLS refuses the
// command, and a node without it needs no CA.
func WarnOfEmptyCA(a *App, cmd *cobra.Command) {
	if ImpactOf(cmd) != impactNone && dropsCA(a, cmd) {
		Notef(a, "fencekv: warning: %s is empty, so the system's CAs count, and an address without https:// may get no TLS\n", EnvCACert)
	}
}

// dropsCA reports whether the variable for the CA is empty, although an address would use it.
func dropsCA(a *App, cmd *cobra.Command) bool {
	if value, isSet := a.LookupEnv(EnvCACert); !isSet || value != "" || cmd.Flag("cacert").Changed {
		return false
	}
	withCA, _ := wire.ParseEndpoints(a.Given(cmd, "addr", EnvAddr), true) // CompleteFlags has checked them
	return slices.ContainsFunc(withCA, func(endpoint string) bool { return strings.HasPrefix(endpoint, "https://") })
}
