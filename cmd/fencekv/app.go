package main

import (
	"errors"
	"fmt"
	"io"
	"slices"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/fencekv/fencekv/client"
	"github.com/fencekv/fencekv/httpapi/wire"
)

const defaultAddr = "http://127.0.0.1:8700"

// Environment variables that replace flags. `fencekv lock` sets them for its command.
const (
	envAddr       = "FENCEKV_ADDR"
	envFenceToken = "FENCEKV_FENCE_TOKEN"
	envLock       = "FENCEKV_LOCK"
	envAuthToken  = "FENCEKV_AUTH_TOKEN"
	envCACert     = "FENCEKV_CACERT"
	envCert       = "FENCEKV_CERT"
	envKey        = "FENCEKV_KEY"
	envPlaintext  = "FENCEKV_INSECURE_ALLOW_PLAINTEXT"
)

// Forms of output.
const (
	asTable = "table"
	asJSON  = "json"
	asRaw   = "raw"
)

// app is one run of the program. If environ has a name twice, the last one counts.
type app struct {
	stdin   io.Reader
	stdout  io.Writer
	stderr  io.Writer
	environ []string
	flags   globalFlags
	version string // of this binary

	progress *progress // nil unless stderr is a terminal
}

type globalFlags struct {
	addr          string // base URLs, comma between
	fenceToken    string // canonical decimal; empty sends none
	authTokenFile string
	tls           client.TLSFiles
	output        string        // asTable, asJSON or asRaw
	timeout       time.Duration // of one call with all its tries, not counting a wait for a lock
	curl          bool
	context       string
	yes           bool

	endpoints  []string // addr, taken apart
	token      uint64   // fenceToken as a number, 0 for none
	resends    bool     // the verb takes the ID of a request to send it again
	command    string   // such as "fencekv locks list"
	production string   // name of the context, if it asks before writes
}

// variables returns the environment variables with which another fencekv command reaches the same
// cluster as the same principal.
func (f *globalFlags) variables(authToken string) []string {
	all := []string{envAddr + "=" + strings.Join(f.endpoints, ",")}
	for _, v := range []struct{ name, value string }{
		{envAuthToken, authToken}, {envCACert, f.tls.CA}, {envCert, f.tls.Cert}, {envKey, f.tls.Key},
	} {
		if v.value != "" {
			all = append(all, v.name+"="+v.value)
		}
	}
	return all
}

// exitStatus is an error that ends the program with an exit code and prints nothing.
type exitStatus int

func (s exitStatus) Error() string { return fmt.Sprintf("exit status %d", int(s)) }

// completeFlags reads the environment variables for flags that were not given, and checks all
// global flags.
func (a *app) completeFlags(cmd *cobra.Command) (err error) {
	if err := selectContext(a, cmd); err != nil {
		return err
	}
	f := &a.flags
	f.command = cmd.CommandPath()
	f.resends = cmd.Flag("request-id") != nil
	f.tls = client.TLSFiles{
		CA: a.given(cmd, "cacert", envCACert), Cert: a.given(cmd, "cert", envCert), Key: a.given(cmd, "key", envKey),
	}
	switch {
	case !slices.Contains([]string{asTable, asJSON, asRaw}, f.output):
		return fmt.Errorf("--output %q must be table, json or raw", f.output)
	case f.output == asRaw && cmd.Name() != "get":
		return errors.New("--output raw prints a value, so only get has it")
	case f.timeout <= 0:
		return fmt.Errorf("--timeout %s must be above zero", f.timeout)
	case (f.tls.Cert == "") != (f.tls.Key == ""):
		return fmt.Errorf("--cert and --key (or %s and %s) go together", envCert, envKey)
	}
	if f.endpoints, err = parseEndpoints(a.given(cmd, "addr", envAddr), f.tls); err != nil {
		return fmt.Errorf("--addr (or %s): %w", envAddr, err)
	}
	if f.token, err = parseToken(a.given(cmd, "fence-token", envFenceToken)); err != nil {
		return fmt.Errorf("--fence-token (or %s): %w", envFenceToken, err)
	}
	return nil
}

// parseToken parses a fencing token. An empty text means no token, which is 0.
func parseToken(text string) (uint64, error) {
	if text == "" {
		return 0, nil
	}
	token, err := wire.ParseNumber(text)
	switch {
	case err != nil:
		return 0, fmt.Errorf("%q %w", text, err)
	case token == 0:
		return 0, errors.New("tokens begin at 1")
	}
	return token, nil
}

// env returns an environment variable, or an empty string if it is not set.
func (a *app) env(name string) string {
	for _, pair := range slices.Backward(a.environ) {
		if value, ok := strings.CutPrefix(pair, name+"="); ok {
			return value
		}
	}
	return ""
}

// given returns the value of a flag. If the flag is not on the command line, it returns the
// environment variable, or else the default. An empty flag on the command line counts as given.
func (a *app) given(cmd *cobra.Command, flag, env string) string {
	f := cmd.Flag(flag)
	if value := a.env(env); value != "" && !f.Changed {
		return value
	}
	return f.Value.String()
}

// withoutCredential returns the environment without the credential of the caller.
func withoutCredential(environ []string) []string {
	return slices.DeleteFunc(slices.Clone(environ), func(pair string) bool { return strings.HasPrefix(pair, envAuthToken+"=") })
}
