// Package compat is the switch FENCEKV_COMPAT. Where two releases give different results for the same
// input, the newer result is the default. The switch names an older release, and brings its results
// back.
//
// The switch is a variable of the process, so that it also reaches programs that only import the Go
// client. For their sake, this package uses only the standard library.
package compat

import (
	"fmt"
	"os"
	"slices"
	"strings"
)

// Variable is the name of the environment variable.
const Variable = "FENCEKV_COMPAT"

// releases are the values of the switch, oldest first.
var releases = []string{"0.2", "0.3", "0.4", "0.5", "0.6", "0.7", "0.8", "0.9", "0.10", "0.11"}

// Check returns an error if the switch can't have this value.
func Check(value string) error {
	if value != "" && position(value) < 0 {
		return fmt.Errorf("%s=%q names no release whose results this build can give\nUse one of %s, or unset it", Variable, value, strings.Join(releases, ", "))
	}
	return nil
}

// position returns the place of a release such as 0.2 or 0.2.0 in releases, or -1.
func position(release string) int {
	return slices.IndexFunc(releases, func(r string) bool { return release == r || release == r+".0" })
}

// Case is a result of an older release that the switch brings back.
type Case struct {
	Name     string
	Since    string    // the first release that gave the result; empty if all earlier ones did
	Until    string    // the last release that gave the result
	Result   string    // as the upgrade guide says it
	Defaults []Default // if flags give the result, no other code needs to know the case
}

// Default is the value of a flag that is not on the command line.
type Default struct{ Command, Flag, Value string }

// On reports whether the switch asks for the result of c.
func (c *Case) On() bool {
	wanted := position(os.Getenv(Variable))
	return wanted >= max(0, position(c.Since)) && wanted <= position(c.Until)
}
