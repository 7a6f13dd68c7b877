package follow

import (
	"context"
	"errors"
	"fmt"
	"net/url"
	"os"
	"slices"
	"strconv"
	"strings"

	"github.com/fencekv/fencekv/cmd/fencekv/internal/cli"
	"github.com/fencekv/fencekv/cmd/fencekv/internal/masking"
	"github.com/fencekv/fencekv/cmd/fencekv/internal/proc"
	"github.com/fencekv/fencekv/internal/text/lazy"
)

// Check asks whether a program works. It is a URL that must respond with 2xx, or else a script for sh.
type Check string

// bareAddress matches a URL without its scheme, such as localhost:8080/healthz?a=1&b=2 or $HOST:$PORT. As a script,
// it would never ask the program.
var bareAddress = lazy.Regexp(`^([\w.${}-]*|\[[\w:]+\]):(\d+|\$[\w{}]+)([/?&]\S*)?$`)

// IsURL reports whether the check begins with http:// or https://, or with a host and a port.
func (c Check) IsURL() bool {
	lower := strings.ToLower(c.trimmed())
	return strings.HasPrefix(lower, "http://") || strings.HasPrefix(lower, "https://") || c.isBareAddress()
}

func (c Check) isBareAddress() bool { return bareAddress().MatchString(c.trimmed()) }

func (c Check) trimmed() string { return strings.TrimSpace(string(c)) }

// Run checks once. A script gets the variables of env. Its output is valid even with an error.
func (c Check) Run(ctx context.Context, host proc.Host, env []string) (*masking.Output, error) {
	output := &masking.Output{}
	if c.IsURL() {
		return output, probeURL(ctx, c.url(env))
	}
	script := c.Command()
	script.Env, script.Stdout, script.Stderr, script.Background = env, output, output, true
	return output, host.Run(ctx, script)
}

// url completes an address without a scheme. That gets the variables of env, like a script.
func (c Check) url(env []string) string {
	if !c.isBareAddress() {
		return c.trimmed()
	}
	address := os.Expand(c.trimmed(), func(name string) string {
		for _, variable := range slices.Backward(env) {
			if value, ok := strings.CutPrefix(variable, name+"="); ok {
				return value
			}
		}
		return ""
	})
	if strings.HasPrefix(address, ":") {
		address = "localhost" + address
	}
	return "http://" + address
}

// FindFlaw returns why the check can never run, or nil. A program that is missing is no flaw, because the service may
// install it when it starts. The error doesn't quote a URL, which may have a token.
func (c Check) FindFlaw(host proc.Host) error {
	if c.IsURL() {
		return c.findFlawOfURL()
	}
	return host.CheckScript(c.script())
}

func (c Check) findFlawOfURL() error {
	u, ok := c.parseURL()
	if !ok {
		return errors.New("it is not a valid URL")
	}
	if _, err := strconv.ParseUint(u.Port(), 10, 16); errors.Is(err, strconv.ErrRange) {
		return fmt.Errorf("there is no port %s", u.Port())
	}
	return nil
}

func (c Check) parseURL() (*url.URL, bool) {
	if c.isBareAddress() { // its variables are not known yet
		c = Check(os.Expand(c.trimmed(), func(string) string { return "1" }))
	}
	u, err := url.Parse(c.url(nil))
	return u, err == nil && u.Hostname() != ""
}

// cannotFail matches the scripts whose last command always succeeds.
var cannotFail = lazy.Regexp(`^[^;\n#]*([^&\\]&|\|\|\s*(true|:))$`)

// WarnIfItCannotFail prints a warning if a script for flag passes whatever its command finds.
func (c Check) WarnIfItCannotFail(a *cli.App, flag string) {
	if !c.IsURL() && cannotFail().MatchString(c.trimmed()) {
		cli.Notef(a, "fencekv: warning: %s passes even if its command fails, because it ends with & or || true\n", flag)
	}
}

// WarnOfFlaws prints a warning if the check can't work as the value of flag.
func (c Check) WarnOfFlaws(a *cli.App, flag string) {
	if flaw := c.FindFlaw(a.Host); flaw != nil {
		cli.Notef(a, "fencekv: warning: %s can't work: %v\n", flag, flaw)
		return
	}
	c.WarnIfItCannotFail(a, flag)
}
