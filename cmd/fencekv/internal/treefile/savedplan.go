package treefile

import (
	"bytes"
	"fmt"
	"strings"

	"github.com/fencekv/fencekv/client/tree"
)

// PlanMark is the first field of a saved plan.
const PlanMark = "fencekvPlan"

// IsPlan reports whether text is a saved plan, even a damaged one.
func IsPlan(text []byte) bool {
	return bytes.HasPrefix(bytes.TrimSpace(text), []byte("{")) && bytes.Contains(text, []byte(`"`+PlanMark+`"`))
}

// findPlan returns an error if one of the files of t is a saved plan. It would be stored as configuration,
// with its writeOnly values.
func findPlan(t tree.Tree) error {
	for key, v := range t {
		if IsPlan(v.Data) || key == PlanMark || strings.HasSuffix(key, "/"+PlanMark) {
			file, _ := SplitPosition(v.Position)
			return fmt.Errorf("%s is a saved plan, not configuration\nMove it out of the directory. Nothing was changed", file)
		}
	}
	return nil
}
