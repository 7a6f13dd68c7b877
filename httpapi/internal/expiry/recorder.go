package expiry

import (
	"context"
	"crypto/x509"
	"maps"
	"slices"
	"sync"
	"time"

	"github.com/fencekv/fencekv/fsm"
)

const (
	// Interval is how old the last use on record must be before a node reports another one.
	Interval = 10 * time.Minute
	// gatherFor is how long a node collects uses for one log entry.
	gatherFor = 2 * time.Second
	patience  = 10 * time.Second

	// Certificates that live for a day or less are renewed by machines, as in a service mesh. They
	// would always expire soon, and fill the store's table.
	shortLived = 25 * time.Hour
)

// Node commits commands. A *cluster.Node is one.
type Node interface {
	Propose(ctx context.Context, patience time.Duration, c *fsm.Command) (fsm.Decision, error)
}

// Recorder brings the uses that one node sees into the log, so that all nodes know them, also after a
// restart. If that fails, the next request with the credential tries again.
type Recorder struct {
	ctx  context.Context
	node Node

	mu      sync.Mutex
	pending map[string]fsm.Use // by key; nil while no flush is planned or running
}

// NewRecorder returns a Recorder that works until ctx ends.
func NewRecorder(ctx context.Context, node Node) *Recorder { return &Recorder{ctx: ctx, node: node} }

// Note notes a request of who, which came with certificate unless that is nil. It never waits, and
// usually costs one lookup.
func (r *Recorder) Note(rules *fsm.Access, who fsm.Who, certificate *x509.Certificate) {
	u := fsm.Use{Principal: who.Principal, ID: who.Credential}
	switch {
	case who.Principal == "" || !rules.KeepsUses():
		return
	case who.Issued == 0:
	case certificate == nil || certificate.NotAfter.Sub(certificate.NotBefore) <= shortLived:
		return
	default:
		serial := certificate.SerialNumber.Text(16)
		u.ID, u.Issued, u.Expires = serial[:min(len(serial), 40)], who.Issued, certificate.NotAfter.UnixMilli()
	}
	key := u.Key()
	if old := rules.Use(key); old != nil && who.At-old.Last < Interval.Milliseconds() || !rules.IsCurrent(&u, who.At) {
		return
	}
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.pending == nil {
		r.pending = map[string]fsm.Use{}
		time.AfterFunc(gatherFor, r.flush)
	}
	if len(r.pending) < fsm.MaxNotedUses {
		r.pending[key] = u
	}
}

func (r *Recorder) flush() {
	r.mu.Lock()
	uses := slices.Collect(maps.Values(r.pending))
	r.mu.Unlock()
	if r.ctx.Err() == nil {
		_, _ = r.node.Propose(r.ctx, patience, &fsm.Command{Op: &fsm.NoteUses{Uses: uses}})
	}
	r.mu.Lock()
	defer r.mu.Unlock()
	for _, u := range uses {
		delete(r.pending, u.Key())
	}
	if len(r.pending) == 0 {
		r.pending = nil
	} else {
		time.AfterFunc(gatherFor, r.flush)
	}
}
