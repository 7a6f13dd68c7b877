package expiry_test

import (
	"bytes"
	"context"
	"crypto/x509"
	"math/big"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/google/go-cmp/cmp"

	"github.com/fencekv/fencekv/fsm"
	"github.com/fencekv/fencekv/httpapi/internal/expiry"
	"github.com/fencekv/fencekv/snapshot"
)

const day = 24 * time.Hour

// store is a state machine that restarts from a snapshot after each command.
type store struct {
	t        *testing.T
	recorder *expiry.Recorder

	mu      sync.Mutex
	state   *fsm.State
	entries uint64
}

func newStore(t *testing.T, level uint64, secrets ...fsm.Credential) *store {
	b := fsm.NewBuilder(fsm.Header{Level: level, Settings: fsm.DefaultSettings(), AccessControl: true})
	b.AddPrincipal(&fsm.Principal{Name: "web"})
	for _, c := range secrets {
		b.AddCredential(&c)
	}
	s := &store{t: t}
	s.state, _ = b.State()
	s.recorder = expiry.NewRecorder(t.Context(), s)
	return s
}

func (s *store) Propose(_ context.Context, _ time.Duration, c *fsm.Command) (d fsm.Decision, err error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.entries++
	c.Stamp.WallMs = time.Now().UnixMilli()
	var file bytes.Buffer
	if err = fsm.Validate(c); err == nil {
		s.state, d = s.state.Apply(fsm.Position{Index: s.entries}, c)
		_, err = snapshot.Write(&file, s.state)
	}
	if err == nil {
		s.state, _, err = snapshot.Read(&file, snapshot.NoLimit)
	}
	if err != nil {
		s.t.Error(err)
	}
	return d, err
}

func (s *store) rules() *fsm.Access {
	s.mu.Lock()
	defer s.mu.Unlock()
	return fsm.AccessOf(s.state)
}

// use makes a request with a secret or a certificate, and lets a minute pass.
func (s *store) use(secret string, certificate *x509.Certificate) {
	who := fsm.Who{Principal: "web", Credential: secret, At: time.Now().UnixMilli()}
	if certificate != nil {
		who.Issued = certificate.NotBefore.UnixMilli()
	}
	s.recorder.Note(s.rules(), who, certificate)
	<-time.After(time.Minute)
	synctest.Wait()
}

func (s *store) shows(want ...string) {
	s.t.Helper()
	var got []string
	for _, e := range expiry.List(s.rules(), time.Now()) {
		got = append(got, e.ID+" "+e.State)
	}
	if diff := cmp.Diff(want, got); diff != "" {
		s.t.Errorf("(-want +got):\n%s", diff)
	}
}

func secret(id string, life time.Duration) fsm.Credential {
	return fsm.Credential{ID: id, Principal: "web", Expires: time.Now().Add(life).UnixMilli()}
}

// If this fails, a secret expires without warning, or every request costs a log entry.
func TestSecrets(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := newStore(t, fsm.Level2, secret("late", 90*day), secret("soon", 2*day), fsm.Credential{ID: "endless", Principal: "web"},
			fsm.Credential{ID: "join", Join: "n4", Expires: 1})
		s.shows("soon expiring", "late ok", "endless ok")
		for range 25 {
			s.use("soon", nil)
			s.use("a login", nil)
		}
		due := expiry.Due(s.rules(), time.Now())
		if len(due) != 1 || time.Since(due[0].LastUsed) > expiry.Interval+2*time.Minute || s.entries != 5 {
			t.Errorf("after 50 minutes, %d log entries and %+v", s.entries, due)
		}
		<-time.After(2 * day)
		s.shows("soon expired", "late ok", "endless ok")

		old := newStore(t, fsm.Level1, secret("soon", day))
		old.use("soon", nil)
		if old.shows("soon expiring"); old.entries != 0 {
			t.Error("a store of level 1 got an entry that older builds can't read")
		}
	})
}

// If this fails, a client's certificate expires without warning, or a renewal doesn't end the warning.
func TestCertificates(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := newStore(t, fsm.Level2)
		issue := func(serial int64, life time.Duration) *x509.Certificate {
			return &x509.Certificate{SerialNumber: big.NewInt(serial), NotBefore: time.Now(), NotAfter: time.Now().Add(life)}
		}
		old := issue(1, 5*day)
		s.use("", old)
		s.use("", issue(9, time.Hour))
		s.shows("1 expiring")
		s.use("", issue(2, 90*day))
		s.shows("1 replaced", "2 ok")
		<-time.After(time.Hour)
		s.use("", old) // one machine is late
		s.shows("1 expiring", "2 ok")
		<-time.After(time.Hour) // it has got the new one, too
		s.shows("1 replaced", "2 ok")
		<-time.After(day)
		s.use("", old) // a nightly job has not
		<-time.After(2 * time.Hour)
		s.shows("1 expiring", "2 ok")

		<-time.After(7 * day)
		s.use("", issue(3, 90*day))
		s.shows("2 replaced", "3 ok")
		if s.rules().Use("web\x001") != nil {
			t.Error("the store keeps a certificate that has long expired")
		}
	})
}
