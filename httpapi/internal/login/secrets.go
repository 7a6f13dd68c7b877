package login

import (
	"context"
	"slices"
	"sync"
	"time"

	"github.com/fencekv/fencekv/fsm"
	"github.com/fencekv/fencekv/httpapi/wire"
)

// secrets remembers, in memory only, the secrets that this node has given out. Logins of one subject
// share a secret while it has most of its life left. So a command that runs every second, or a thousand
// replicas, add only a few credentials an hour to the store and its log.
type secrets struct {
	mu        sync.Mutex // guards the fields below
	bySubject map[[2]string]*subjectSecrets
	swept     time.Time
}

// subjectSecrets are the secrets of one subject of an issuer.
type subjectSecrets struct {
	used time.Time     // guarded by secrets.mu
	turn chan struct{} // has a value while a login uses given

	given []givenSecret // the newest last
}

type givenSecret struct {
	wire.Secret
	expiresMs int64
}

func newSecrets() *secrets { return &secrets{bySubject: make(map[[2]string]*subjectSecrets)} }

// lock waits until no other login of the subject is under way. Call unlock afterwards.
func (s *secrets) lock(ctx context.Context, issuer, subject string, now time.Time) (*subjectSecrets, error) {
	const maxIdle = fsm.MaxLoginMs * time.Millisecond
	s.mu.Lock()
	if now.Sub(s.swept) > time.Minute {
		s.swept = now
		for key, own := range s.bySubject {
			if now.Sub(own.used) > maxIdle {
				delete(s.bySubject, key)
			}
		}
	}
	key := [2]string{issuer, subject}
	own := s.bySubject[key]
	if own == nil {
		own = &subjectSecrets{turn: make(chan struct{}, 1)}
		s.bySubject[key] = own
	}
	own.used = now
	s.mu.Unlock()
	select {
	case own.turn <- struct{}{}:
		own.given = slices.DeleteFunc(own.given, func(g givenSecret) bool { return g.expiresMs <= now.UnixMilli() })
		return own, nil
	case <-ctx.Done():
		return nil, ctx.Err()
	}
}

func (s *subjectSecrets) unlock() { <-s.turn }

// find returns a secret that state still has, and that ends as wanted. It returns nil if there is none.
func (s *subjectSecrets) find(state *fsm.State, who *identity, wanted life) *Result {
	if i := state.Issuer(who.issuer.Name); i == nil || i.Sum() != who.issuer.Sum() {
		return nil // the token was checked with other settings
	}
	for _, g := range slices.Backward(s.given) {
		l := state.Login(g.ID)
		if l != nil && l.Sum == g.Sum && l.Principal == who.principal && l.Expires >= wanted.earliestMs && l.Expires <= wanted.latestMs {
			return &Result{Login: *l, Secret: g.Text}
		}
	}
	return nil
}

// mayBeNewerThan reports whether state lacks the newest secret.
func (s *subjectSecrets) mayBeNewerThan(state *fsm.State) bool {
	return len(s.given) > 0 && state.Login(s.given[len(s.given)-1].ID) == nil
}

func (s *subjectSecrets) add(secret wire.Secret, expiresMs int64) {
	if len(s.given) == fsm.MaxSubjectLogins {
		s.given = slices.Delete(s.given, 0, 1)
	}
	s.given = append(s.given, givenSecret{secret, expiresMs})
}
