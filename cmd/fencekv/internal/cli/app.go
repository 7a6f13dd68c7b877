package cli

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net"
	"slices"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/fencekv/fencekv/client"
	"github.com/fencekv/fencekv/cmd/fencekv/internal/proc"
	"github.com/fencekv/fencekv/cmd/fencekv/internal/term"
	"github.com/fencekv/fencekv/httpapi/wire"
)

const DefaultAddr = "http://127.0.0.1:8700"

// Environment variables that replace flags. `fencekv lock` sets them for its command.
const (
	EnvAddr       = "FENCEKV_ADDR"
	EnvFenceToken = "FENCEKV_FENCE_TOKEN"
	EnvLock       = "FENCEKV_LOCK"
	EnvAuthToken  = "FENCEKV_AUTH_TOKEN"
	EnvCACert     = "FENCEKV_CACERT"
	EnvCert       = "FENCEKV_CERT"
	EnvKey        = "FENCEKV_KEY"
	envPlaintext  = "FENCEKV_INSECURE_ALLOW_PLAINTEXT"
)

// Forms of output.
const (
	AsTable = "table"
	AsJSON  = "json"
	AsRaw   = "raw"
)

// App is one run of the program. If environ has a name twice, the last one counts.
type App struct {
	Stdin   io.Reader
	Stdout  io.Writer
	Stderr  io.Writer
	Environ []string
	Flags   globalFlags
	Version string                                                               // of this binary
	Dial    func(ctx context.Context, network, address string) (net.Conn, error) // see client.Config
	Host    proc.Host                                                            // runs the programs of exec and render
	Random  func(n int) int                                                      // chooses among the locks for turns; nil for rand.IntN

	Progress *term.Progress // nil unless stderr is a terminal

	isFlushed bool // see FlushMessages
}

type globalFlags struct {
	Addr          string // base URLs, comma between
	FenceToken    string // canonical decimal; empty sends none
	AuthTokenFile string
	Login         Login // has at most one source, and an absolute path, once the flags are complete
	Tls           client.TLSFiles
	Output        string        // asTable, asJSON or asRaw
	Timeout       time.Duration // of one call with all its tries, not counting a wait for a lock
	Curl          bool
	Context       string
	Yes           bool

	Endpoints  []string // addr, taken apart
	Token      uint64   // fenceToken as a number, 0 for none
	emptyToken string   // the flag or variable that gave an empty token, if one did
	outerLocks []*outerLock
	running    *cobra.Command // nil until the flags are complete
	Command    string         // such as "fencekv locks list"
	Session    string         // where the chosen context keeps the secret of a sign-in; empty without a context
	SignsOn    bool           // the command signs a person in, and sends none of their credentials
	chosen     string         // name of the context in use
	production string         // name of the context, if it asks before writes
}

// Variables returns the environment variables with which another fencekv command reaches the same
// cluster as the same principal.
func (f *globalFlags) Variables(authToken string) []string {
	if f.Login != (Login{}) {
		authToken = "" // it would expire, see selectLogin
	}
	all := []string{EnvAddr + "=" + strings.Join(f.Endpoints, ",")}
	for _, v := range []struct{ name, value string }{
		{EnvAuthToken, authToken}, {EnvCACert, f.Tls.CA}, {EnvCert, f.Tls.Cert}, {EnvKey, f.Tls.Key},
	} {
		if v.value != "" {
			all = append(all, v.name+"="+v.value)
		}
	}
	return append(all, f.Login.variables()...)
}

// ExitStatus is an error that ends the program with an exit code and prints nothing.
type ExitStatus int

func (s ExitStatus) Error() string { return fmt.Sprintf("exit status %d", int(s)) }

// CompleteFlags reads the environment variables for flags that were not given, and checks all
// global flags.
func (a *App) CompleteFlags(cmd *cobra.Command) (err error) {
	if data := cmd.Flag("data"); data != nil { // means the same directory as for serve, also in --data=~/dir
		_ = data.Value.Set(a.ExpandHome(data.Value.String())) // a string takes any value
	}
	splitLists(cmd)
	a.Flags.outerLocks = readOuterLocks(a)
	if err := selectContext(a, cmd); err != nil {
		return err
	}
	followLocks(a, cmd)
	if err := selectLogin(a, cmd); err != nil {
		return err
	}
	if err := foldReason(a, cmd); err != nil {
		return err
	}
	f := &a.Flags
	f.Command = cmd.CommandPath()
	f.running = cmd
	f.Tls = client.TLSFiles{
		CA: a.Given(cmd, "cacert", EnvCACert), Cert: a.Given(cmd, "cert", EnvCert), Key: a.Given(cmd, "key", EnvKey),
	}
	switch {
	case !slices.Contains([]string{AsTable, AsJSON, AsRaw}, f.Output):
		return fmt.Errorf("--output %q must be table, json or raw", f.Output)
	case f.Output == AsRaw && cmd.Name() != "get":
		return errors.New("--output raw prints a value, so only get has it")
	case f.Timeout <= 0:
		return fmt.Errorf("--timeout %s must be above zero", f.Timeout)
	case (f.Tls.Cert == "") != (f.Tls.Key == ""):
		return fmt.Errorf("--cert and --key (or %s and %s) go together", EnvCert, EnvKey)
	}
	if f.Endpoints, err = ParseEndpoints(a.Given(cmd, "addr", EnvAddr), f.Tls); err != nil {
		return fmt.Errorf("--addr (or %s): %w", EnvAddr, err)
	}
	dropForeignLock(a)
	if f.Token, err = parseToken(a.Given(cmd, "fence-token", EnvFenceToken)); err != nil {
		return fmt.Errorf("--fence-token (or %s): %w", EnvFenceToken, err)
	}
	f.emptyToken = findEmptyToken(a, cmd)
	return nil
}

// parseToken parses a fencing token. It returns 0 for an empty text, see CheckEmptyToken.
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

// Env returns an environment variable, or an empty string if it is not set.
func (a *App) Env(name string) string {
	value, _ := a.LookupEnv(name)
	return value
}

// LookupEnv is like Env, but tells an empty variable from one that is not set.
func (a *App) LookupEnv(name string) (value string, isSet bool) {
	for _, pair := range slices.Backward(a.Environ) {
		if value, ok := strings.CutPrefix(pair, name+"="); ok {
			return value, true
		}
	}
	return "", false
}

// Given returns the value of a flag. If the flag is not on the command line, it returns the
// environment variable, or else the default. An empty flag on the command line counts as given.
func (a *App) Given(cmd *cobra.Command, flag, env string) string {
	f := cmd.Flag(flag)
	if value := a.Env(env); value != "" && !f.Changed {
		return value
	}
	return f.Value.String()
}

// WithoutCredential returns the environment without the credential of the caller.
func WithoutCredential(environ []string) []string {
	return slices.DeleteFunc(slices.Clone(environ), func(pair string) bool {
		name, _, _ := strings.Cut(pair, "=")
		return name == EnvAuthToken || slices.ContainsFunc(new(Login).Sources(), func(s LoginSource) bool { return s.Env == name })
	})
}
