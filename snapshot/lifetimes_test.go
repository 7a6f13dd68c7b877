package snapshot_test

import (
	"bytes"
	"reflect"
	"slices"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"

	"github.com/fencekv/fencekv/fsm"
	"github.com/fencekv/fencekv/snapshot"
)

// leasedParts is what a snapshot says about a key with a TTL. The sample can't have it, because it is of format 1.
type leasedParts struct {
	Level      uint64
	Attributes fsm.Attributes
	Lifetime   fsm.Lifetime
	Forgetting fsm.Forgetting
}

func leasedSample() *leasedParts {
	p := filled[leasedParts](0)
	p.Level, p.Attributes = fsm.Level3, fsm.Attributes{Leased: true, NoPast: true, Origin: fsm.OriginRollback, Kind: "number/1"}
	return p
}

func (p *leasedParts) state(t *testing.T) *fsm.State {
	t.Helper()
	b := fsm.NewBuilder(fsm.Header{Level: p.Level, Revision: 1_000, Token: 1_000, Settings: fsm.DefaultSettings()})
	b.AddEntry(fsm.NewEntry("live/a", 1, fsm.Value{Attributes: &p.Attributes, Version: 1, Revision: 1}))
	b.AddLifetime(&p.Lifetime)
	b.AddLeasedForgetting(p.Forgetting)
	s, err := b.State()
	if err != nil {
		t.Fatal(err)
	}
	return s
}

// If this fails, a node that starts from a snapshot ends a key at another time than the others, or knows
// another past of its tree. It is TestEveryField for format 3.
func TestEveryFieldOfLeasedKeys(t *testing.T) {
	all := func(p *leasedParts) []change { return changes(reflect.ValueOf(p).Elem())[1:] } // but the level
	for i := range all(leasedSample()) {
		p := leasedSample()
		c := all(p)[i]
		c.apply()
		state := p.state(t)
		read, info, err := snapshot.Read(bytes.NewReader(written(t, state)), snapshot.NoLimit)
		if err != nil {
			t.Fatalf("%s: %v", c.field, err)
		}
		got := &leasedParts{read.Level(), *read.Entry("live/a").Now.Attributes, *read.Lifetime(p.Lifetime.Key), slices.Collect(read.LeasedForgettings())[0]}
		if diff := cmp.Diff([]any{p, partsOf(state), state.Counts()}, []any{got, partsOf(read), info.Counts}); diff != "" {
			t.Errorf("%s (-written +read):\n%s", c.field, diff)
		}
	}
}

// If this fails, a node accepts a file that no store can have written.
func TestContradictionsOfLeasedKeys(t *testing.T) {
	const lifetime, folder, above = "lifetime of a key", "forgotten folder of leased keys", "above what the header says"
	for name, c := range map[string]struct {
		kind, reason string
		change       func(*leasedParts)
	}{
		"no token":             {lifetime, above, func(p *leasedParts) { p.Lifetime.Token = 0 }},
		"token of the future":  {lifetime, above, func(p *leasedParts) { p.Lifetime.Token = 1_001 }},
		"no key":               {lifetime, "out of order", func(p *leasedParts) { p.Lifetime.Key = "" }},
		"moment of the future": {folder, above, func(p *leasedParts) { p.Forgetting.Deep.Revision = 1_001 }},
		"format 2":             {folder, "", func(p *leasedParts) { p.Level, p.Attributes = fsm.Level2, fsm.Attributes{} }},
	} {
		p := leasedSample()
		c.change(p)
		if got := wantCorrupt(t, name, written(t, p.state(t))); got.Kind != c.kind || !strings.Contains(got.Err.Error(), c.reason) {
			t.Errorf("%s: %v, want a %s %s", name, &got, c.kind, c.reason)
		}
	}
}

// If this fails, whoever reads a backup learns the lease IDs of live keys, or gets keys that nothing deletes.
func TestBackupHasNoKeysWithTTL(t *testing.T) {
	var file bytes.Buffer
	info, err := snapshot.WriteBackup(&file, leasedSample().state(t))
	if err != nil || info.Counts.Keys != 0 || info.Counts.Lifetimes != 0 {
		t.Errorf("the backup has %+v: %v", info.Counts, err)
	}
}
