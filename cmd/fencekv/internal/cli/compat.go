package cli

import (
	"fmt"

	"github.com/fencekv/fencekv/internal/text/lazy"
)

// retiredCompat matches the values of FENCEKV_COMPAT that changed results up to 0.11.0. Later values never did.
var retiredCompat = lazy.Regexp(`^0\.[2-5](\.0)?$`)

// checkCompat refuses to run a script that relies on the results of an old release. It would silently get others.
func checkCompat(value string) error {
	if !retiredCompat().MatchString(value) {
		return nil
	}
	return fmt.Errorf("FENCEKV_COMPAT=%s asks for results that fencekv no longer gives, so nothing was done\n"+
		"See what changes in the changelog of 0.12.0, and then unset the variable", value)
}
