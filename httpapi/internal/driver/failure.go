package driver

import (
	"fmt"
	"iter"

	"github.com/fencekv/fencekv/configuration/history"
	"github.com/fencekv/fencekv/configuration/steering"
	"github.com/fencekv/fencekv/httpapi/wire"
	"github.com/fencekv/fencekv/internal/text/redact"
)

// describeFailure returns the text for the record, which outlasts the reports. It hides values in what consumers
// have said, since any of them may be a password.
func describeFailure(failure steering.Failure, s *wire.RolloutStatus, values iter.Seq2[string, []byte]) string {
	steering.HideReasons(s, func(text string) string { return redact.Hide(text, values, redact.Possible) })
	return fmt.Sprintf("%.*s", steering.MaxFailure, failure.Describe(s))
}

// valuesAround yields the values of the tree, before and after an undo.
func (r *run) valuesAround(undo []history.KeyChange) iter.Seq2[string, []byte] {
	return func(yield func(string, []byte) bool) {
		for e := range history.Entries(r.state, r.prefix, "") {
			if !yield(e.Key, e.Now.Data) {
				return
			}
		}
		for _, c := range undo {
			if c.New != nil && !yield(c.Key, c.New.Data) {
				return
			}
		}
	}
}
