package keys

import (
	"github.com/fencekv/fencekv/configuration/canaries"
	"github.com/fencekv/fencekv/fsm"
	"github.com/fencekv/fencekv/httpapi/internal/call"
)

// canaryVerdict says what a consumer of some layers may use. consumer is the key of its report, and may be empty. It
// returns false if the consumer takes no part.
func (s *Watches) canaryVerdict(c *call.Call, state *fsm.State, layers []string, consumer string, life canaries.Life) (canaries.Verdict, bool) {
	if consumer == "" {
		return canaries.Verdict{}, false
	}
	service, takesPart := canaries.ServiceOf(state, c.Who, layers, consumer)
	if !takesPart {
		return canaries.Verdict{}, false
	}
	return s.Canaries.Verdict(state, service, canaries.Caller{Who: c.Who, Key: consumer, Life: life, Now: s.Access.Clock.Now()}), true
}
