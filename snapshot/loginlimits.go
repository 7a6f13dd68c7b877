package snapshot

import (
	"slices"

	"github.com/fencekv/fencekv/fsm"
)

// loginLimit is the field that format 3 adds to an issuer.
type loginLimit struct {
	issuer   string
	maxTTLMs int64
}

func (w *writer) writeLoginLimits(s *fsm.State) {
	for i := range s.Issuers() {
		if i.MaxTTLMs != 0 {
			w.startRecord()
			w.record.String(i.Name)
			w.record.Int(i.MaxTTLMs)
			w.writeRecord(kindLoginLimit, loginLimit{i.Name, i.MaxTTLMs})
		}
	}
}

func (c *checker) checkLoginLimit(l loginLimit) error {
	if l.maxTTLMs <= 0 || l.maxTTLMs > fsm.MaxLoginTTLMs || !slices.Contains(c.issuers, l.issuer) {
		return errShape
	}
	return c.checkOrder(kindLoginLimit, l.issuer)
}
