package httpapi_test

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/fencekv/fencekv/fsm"
	"github.com/fencekv/fencekv/httpapi/internal/problem"
	"github.com/fencekv/fencekv/httpapi/wire"
)

const smallStore = 20_000

func limitSize(s *site, bytes int64) {
	settings := fsm.DefaultSettings()
	settings.MaxSize = bytes
	s.node.do(s.t, &fsm.Configure{Settings: settings})
}

func lockAndRelease(s *site, name string) {
	lease := s.acquire(name, "w")
	s.do("POST", "/v1/release/"+name, fmt.Sprintf(`{"leaseId":%q}`, lease.LeaseID)).is(200, wire.Applied)
}

// If this fails, the error of a full store gives advice that frees no space.
func TestFullStoreNamesItsContents(t *testing.T) {
	value := strings.Repeat("x", 300)
	for name, c := range map[string]struct {
		add    func(s *site, i int)
		part   func(*wire.Sizes) int64
		says   []string
		follow func(s *site, i int) // the advice, for what add has left
	}{
		"keys": {
			add:    func(s *site, i int) { s.commit(fmt.Sprint("k", i, "=", value)) },
			part:   func(p *wire.Sizes) int64 { return p.Keys },
			says:   []string{"Keys take the most space", "Delete keys"},
			follow: func(s *site, i int) { s.commit(fmt.Sprint("-k", i)) },
		},
		"retained values": {
			add: func(s *site, i int) {
				s.do("PUT", "/v1/policies/app/", `{"retentionMs":86400000}`).is(200, wire.Applied)
				s.commit(fmt.Sprint("k", i, "=", value))
				s.commit(fmt.Sprint("-k", i))
			},
			part:   func(p *wire.Sizes) int64 { return p.Retained },
			says:   []string{"Retained values take the most space", "Shorten a retention"},
			follow: func(s *site, _ int) { s.do("PUT", "/v1/policies/app/", `{"retentionMs":1000}`).is(200, wire.Applied) },
		},
		"fences": {
			add:    func(s *site, i int) { lockAndRelease(s, fmt.Sprint("orders/", i)) },
			part:   func(p *wire.Sizes) int64 { return p.Fences },
			says:   []string{"Fences take the most space", "10 minutes after a release", "quota", "fencekv locks ls --all"},
			follow: func(*site, int) {},
		},
		"waiters": {
			add: func(s *site, i int) {
				s.node.apply(&fsm.Command{
					Request: fsm.Request{ID: fmt.Sprint("wait", i)},
					Op:      &fsm.Acquire{Resource: "busy", Holder: "w", LeaseID: fmt.Sprintf("%032d", i), TTLMs: 3_600_000, WaitMs: 60_000, Node: "n1"},
				})
			},
			part:   func(p *wire.Sizes) int64 { return p.Waiters },
			says:   []string{"Waiters for locks take the most space", "fencekv locks ls"},
			follow: func(*site, int) {},
		},
	} {
		t.Run(name, func(t *testing.T) {
			s := newSiteAtLevel3(t)
			s.do("PUT", "/v1/kv/bystander", "1").is(201, wire.Applied)
			lockAndRelease(s, "bystander")
			added := 0
			for ; added < 100 && s.node.state.Counts().Bytes < smallStore; added++ {
				c.add(s, added)
			}
			limitSize(s, smallStore)

			p := s.do("PUT", "/v1/kv/new", "1").fails(wire.CodeLimitExceeded)
			equal(t, "limit", fmt.Sprint("size ", smallStore), fmt.Sprint(p.Limit, " ", p.Bound))
			for _, want := range append(c.says, "--max-size") {
				if !strings.Contains(p.Detail, want) {
					t.Errorf("no %q in %q", want, p.Detail)
				}
			}
			if name != "keys" && strings.Contains(p.Detail, "Delete keys") {
				t.Errorf("deleting keys would not help: %q", p.Detail)
			}
			trial := decode[wire.Refusals](s.do("POST", "/v1/txn?dry-run", `{"resource":"app/","ops":[{"op":"put","key":"app/new","value":"1"}]}`))
			equal(t, "dry run", p.Detail, trial.Refusals[0].Detail)

			status := decode[wire.Status](s.do("GET", wire.RouteStatus, ""))
			sizes := status.Sizes
			if sizes == nil || c.part(sizes) < smallStore*8/10 {
				t.Fatalf("the status has the sizes %+v", sizes)
			}
			equal(t, "sum of the sizes", status.Counts.Bytes, sizes.Keys+sizes.Retained+sizes.Fences+sizes.Waiters)

			for i := range added {
				c.follow(s, i)
			}
			s.node.pass(10 * time.Minute)
			s.do("PUT", "/v1/kv/new", "1").is(201, wire.Applied)
		})
	}
}

// If this fails, a few fences get the blame for a write that no store of this size could take.
func TestWriteLargerThanStore(t *testing.T) {
	s := newSiteAtLevel3(t)
	lockAndRelease(s, "a")
	limitSize(s, smallStore)
	p := s.do("PUT", "/v1/kv/new", strings.Repeat("x", smallStore)).fails(wire.CodeLimitExceeded)
	equal(t, "detail", "the store has no space for this request. Its size is limited to 20000 bytes. Store less, or raise --max-size", p.Detail)
}

// If this fails, an operator deletes keys to make room for a backup that would replace them anyway.
func TestBackupLargerThanStore(t *testing.T) {
	s := newSiteAtLevel3(t)
	s.commit("k=" + strings.Repeat("x", smallStore))
	limitSize(s, smallStore)
	d := s.node.apply(&fsm.Command{Op: &fsm.Stage{Upload: "u", Data: make([]byte, 3*smallStore)}})
	want := "the backup is too large for the store. Its size is limited to 20000 bytes. Raise --max-size"
	equal(t, "detail", want, problem.OfRefusal(&d, s.node.state.Sizes()).Detail)
}
