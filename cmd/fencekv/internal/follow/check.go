package follow

import (
	"context"
	"errors"
	"fmt"
	"net/url"
	"regexp"
	"strconv"
	"strings"

	"github.com/fencekv/fencekv/cmd/fencekv/internal/cli"
	"github.com/fencekv/fencekv/cmd/fencekv/internal/masking"
	"github.com/fencekv/fencekv/cmd/fencekv/internal/proc"
)

// Check asks whether a program works. It is a URL that must respond with 2xx, or else a script for sh.
type Check string

// IsURL reports whether the check begins with http:// or https://.
func (c Check) IsURL() bool {
	lower := strings.ToLower(c.trimmed())
	return strings.HasPrefix(lower, "http://") || strings.HasPrefix(lower, "https://")
}

func (c Check) trimmed() string { return strings.TrimSpace(string(c)) }

// Run checks once. A script gets the variables of env. Its output is valid even with an error.
func (c Check) Run(ctx context.Context, host proc.Host, env []string) (*masking.Output, error) {
	output := &masking.Output{}
	if c.IsURL() {
		return output, probeURL(ctx, c.trimmed())
	}
	script := proc.Shell(string(c))
	script.Env, script.Stdout, script.Stderr, script.Background = env, output, output, true
	return output, host.Run(ctx, script)
}

// bareAddress matches a URL without its scheme, such as localhost:8080/healthz.
var bareAddress = regexp.MustCompile(`^([\w.-]*|\[[\w:]+\]):\d+(/[\w./?=%-]*)?$`)

// FindFlaw returns why the check can never run, or nil. A program that is missing is no flaw, because the service may
// install it when it starts. The error doesn't quote a URL, which may have a token.
func (c Check) FindFlaw(host proc.Host) error {
	switch {
	case c.IsURL():
		return c.findFlawOfURL()
	case bareAddress.MatchString(c.trimmed()):
		return errors.New("it is an address without http://")
	}
	return host.CheckScript(string(c))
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
	u, err := url.Parse(c.trimmed())
	return u, err == nil && u.Hostname() != ""
}

// cannotFail matches the scripts whose last command always succeeds.
var cannotFail = regexp.MustCompile(`^[^;\n#]*([^&\\]&|\|\|\s*(true|:))$`)

var (
	// splitAddress matches a URL without its scheme that has an &, such as localhost:8080/healthz?a=1&b=2. sh runs
	// the part before that in the background, so only the rest decides.
	splitAddress = regexp.MustCompile(`^([\w.${}-]*|\[[\w:]+\]):(\d|\$)\S*&\S*$`)
	// harmlessEnd matches a rest that succeeds, because it is empty or sets a variable.
	harmlessEnd = regexp.MustCompile(`[^&]&([A-Za-z_]\w*=[^&]*)?$`)
)

// WarnIfItCannotFail prints a warning if a script for flag passes whatever its command finds.
func (c Check) WarnIfItCannotFail(a *cli.App, flag string) {
	if c.IsURL() {
		return
	}
	const why = "it is an address without http://, which sh runs as commands and splits at &. Begin it with http://"
	switch script := c.trimmed(); {
	case splitAddress.MatchString(script) && harmlessEnd.MatchString(script):
		cli.Notef(a, "fencekv: warning: %s always passes, because %s\n", flag, why)
	case splitAddress.MatchString(script):
		cli.Notef(a, "fencekv: warning: %s always passes or always fails, because %s\n", flag, why)
	case cannotFail.MatchString(script):
		cli.Notef(a, "fencekv: warning: %s passes even if its command fails, because it ends with & or || true\n", flag)
	}
}

// WarnOfScriptFlaws prints a warning if the check can't work as the value of a flag that takes only scripts.
func (c Check) WarnOfScriptFlaws(a *cli.App, flag string) {
	flaw := errors.New("it is a URL. Give a command, such as curl -sf URL")
	if !c.IsURL() {
		flaw = c.FindFlaw(a.Host)
	}
	if flaw != nil {
		cli.Notef(a, "fencekv: warning: %s can't work: %v\n", flag, flaw)
		return
	}
	c.WarnIfItCannotFail(a, flag)
}

var (
	// loneCurl matches a call of curl whose options are all in sight, and whose exit code is that of the script.
	loneCurl = regexp.MustCompile("^curl [^|;&`\n]*$")
	// failOption matches the options with which curl may fail for a status, and a variable that may have them.
	failOption = regexp.MustCompile(`\s(-[[:alnum:]]*[fK]|--fail|--config|\$)`)
)

// ignoresStatus reports whether the check passes on a 503.
func (c Check) ignoresStatus() bool {
	return loneCurl.MatchString(c.trimmed()) && !failOption.MatchString(c.trimmed())
}
