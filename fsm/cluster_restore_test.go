package fsm_test

import (
	"bytes"
	"fmt"
	"reflect"
	"slices"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"
	"pgregory.net/rapid"

	"github.com/fencekv/fencekv/fsm"
	"github.com/fencekv/fencekv/test/kit/seed"
)

// TestRestoresUseFewNumbers: restoring another cluster's backup every night must not use up the
// numbers.
func TestRestoresUseFewNumbers(t *testing.T) {
	const begin = 17_000 * fsm.EpochSize
	other := newWorld(t)
	other.do("", &fsm.FoundCluster{ClusterID: "other", Above: begin})
	other.put("1", "k", "v", 0)
	w := newWorld(t)
	w.do("", &fsm.FoundCluster{ClusterID: "own", Above: begin})
	w.put("1", "k", "v", 0)
	for night := range uint64(200) {
		least := begin + (night+1)*fsm.EpochSize
		w.is(w.restore(fmt.Sprint(night), other.s, least), fsm.OutcomeApplied, fsm.Restored)
		if w.s.Revision() != least {
			t.Fatalf("after %d restores the store is at %d, and the clock asked for %d", night+1, w.s.Revision(), least)
		}
	}
	huge := fsm.New().Header()
	huge.Token = fsm.MaxNumber - 10
	image, err := fsm.NewBuilder(huge).State()
	if err != nil {
		t.Fatal(err)
	}
	w.is(w.restore("huge", image, 0), fsm.OutcomeRefused, fsm.LimitExceeded)
	if len(w.s.Staged()) != 0 {
		t.Error("the refused image stays")
	}
}

// TestLateRestore: a copy of an old restore must not undo a newer one.
func TestLateRestore(t *testing.T) {
	w := newWorld(t)
	w.do("", &fsm.FoundCluster{ClusterID: "c"})
	empty, base := w.s, w.s.Revision()
	w.put("1", "k", "v", 0)
	full := w.s
	w.is(w.restore("first", empty, 0), fsm.OutcomeApplied, fsm.Restored)
	w.is(w.restore("second", full, 0), fsm.OutcomeApplied, fsm.Restored)
	w.do("", &fsm.Stage{Upload: "first", Data: []byte("x")})
	late := fsm.NewCommand(fsm.Request{ID: "first", HasBase: true, Base: base}, &fsm.Restore{Upload: "first", Parts: 1, Image: empty})
	w.is(w.send(late), fsm.OutcomeRefused, fsm.RequestExpired)
	if w.value("k") != "v" || len(w.s.Staged()) != 0 {
		t.Errorf("k is %q, %d parts are left", w.value("k"), len(w.s.Staged()))
	}
}

// TestETagsOfForgottenTime: an ETag from before the first of two restores must not match anything
// after the second.
func TestETagsOfForgottenTime(t *testing.T) {
	w, other := newWorld(t), newWorld(t)
	w.do("", &fsm.FoundCluster{ClusterID: "one"})
	other.do("", &fsm.FoundCluster{ClusterID: "two"})
	empty, mine := w.s, w.put("1", "k", "mine", 0)
	if theirs := other.put("1", "k", "theirs", 0); theirs.Revision != mine.Revision {
		t.Fatal("the revisions differ: the test proves nothing")
	}
	w.is(w.restore("empty", empty, 0), fsm.OutcomeApplied, fsm.Restored)
	w.is(w.restore("other", other.s, 0), fsm.OutcomeApplied, fsm.Restored)
	update := &fsm.Put{Key: "k", Value: []byte("update"), If: fsm.Condition{Revision: mine.Revision}}
	w.is(w.do("2", update), fsm.OutcomeRefused, fsm.RevisionMismatch)
}

// TestRestoreWhileOthersWrite: an upload can take minutes. The restore must still work if request
// records were dropped because of the writes of others in that time.
func TestRestoreWhileOthersWrite(t *testing.T) {
	w := newWorld(t)
	w.do("", &fsm.FoundCluster{ClusterID: "c"})
	s := w.s.Settings()
	s.MaxRequests = 10
	w.do("", &fsm.Configure{Settings: s})
	image := w.s
	request := fsm.Request{ID: "restore", HasBase: true, Base: w.s.Revision()}
	w.is(w.do("", &fsm.Stage{Upload: "restore", Data: []byte("x")}), fsm.OutcomeApplied, fsm.Staged)
	for i := range 20 {
		w.put(fmt.Sprint(i), "k", "v", 0)
	}
	w.is(w.send(fsm.NewCommand(request, &fsm.Restore{Upload: "restore", Parts: 1, Image: image})), fsm.OutcomeApplied, fsm.Restored)
}

// TestETagsOfTheImage: clients of the cluster that the image comes from may continue with the
// restored store. Their ETags must not match newer values.
func TestETagsOfTheImage(t *testing.T) {
	w, other := newWorld(t), newWorld(t)
	w.do("", &fsm.FoundCluster{ClusterID: "one"})
	other.do("", &fsm.FoundCluster{ClusterID: "two"})
	w.put("1", "x", "v", 0)
	for i := range 30 {
		other.put(fmt.Sprint(i), "k", fmt.Sprint(i), 0)
	}
	other.sleep(2 * other.s.Settings().RequestRetentionMs)
	other.do("", &fsm.Tick{})
	newest := other.s.Revision()
	w.is(w.restore("other", other.s, 0), fsm.OutcomeApplied, fsm.Restored)
	for revision := uint64(1); revision < newest; revision++ {
		update := &fsm.Put{Key: "k", Value: []byte("update"), If: fsm.Condition{Revision: revision}}
		if d := w.do(fmt.Sprint("update", revision), update); d.Outcome != fsm.OutcomeRefused {
			t.Fatalf("whoever read the value of revision %d has overwritten that of revision %d", revision, newest)
		}
	}
}

// TestOwnBackupFitsNewStore: after the loss of a whole cluster, its backup must fit into a new one
// with the same settings.
func TestOwnBackupFitsNewStore(t *testing.T) {
	w := newWorld(t)
	w.limit(1 << 18)
	fresh := w.s.ImageLimit()
	holder := strings.Repeat("h", fsm.MaxHolderBytes)
	n := 0
	lock := func(key string) bool {
		n++
		d := w.do(fmt.Sprint("l", n), &fsm.Acquire{Resource: key, Holder: holder, LeaseID: "x", TTLMs: 1000, Mode: fsm.ModeWrite})
		w.do(fmt.Sprint("r", n), &fsm.Release{Resource: key, LeaseID: "x"})
		return d.Outcome == fsm.OutcomeApplied
	}
	for i := range 150 {
		lock(fmt.Sprint("k", i))
	}
	for i := 0; w.put(fmt.Sprint("p", i), fmt.Sprint("v", i), "v", 0).Code == fsm.Written; i++ {
	}
	for i := 0; lock(fmt.Sprint("k", i%150)) && i < 2000; i++ {
	}
	c := w.s.Counts()
	if c.Locks != 0 || c.Waiters != 0 {
		t.Fatal("a backup would be smaller: the test proves nothing")
	}
	if size := c.Bytes + c.DeletedBytes; size > fresh {
		t.Errorf("the store holds %d bytes without request records, and a new one accepts %d", size, fresh)
	}
}

// TestRestoresForgetFences: a store that is restored every hour must not keep the fences of all
// images.
func TestRestoresForgetFences(t *testing.T) {
	w, other := newWorld(t), newWorld(t)
	w.do("", &fsm.FoundCluster{ClusterID: "staging"})
	other.do("", &fsm.FoundCluster{ClusterID: "production"})
	const hours = 24 * 5
	for hour := range hours {
		job := fmt.Sprint("job/", hour)
		l := other.lock(job, "A", fsm.ModeIssue)
		other.do(fmt.Sprint("r", hour), &fsm.Release{Resource: job, LeaseID: l.LeaseID})
		w.is(w.restore(fmt.Sprint(hour), other.s, 0), fsm.OutcomeApplied, fsm.Restored)
		other.sleep(3_600_000)
		w.sleep(3_600_000)
		other.do("", &fsm.Tick{})
		w.do("", &fsm.Tick{})
	}
	if n := w.s.Counts().Fences; n > 50 {
		t.Errorf("production has %d fences, and after %d restores staging has %d", other.s.Counts().Fences, hours, n)
	}
}

// lineage runs a history. It returns all states on the way, and all tokens that were issued.
func lineage(t *rapid.T, name string) (states []*fsm.State, tokens []uint64) {
	run(t, scripts().Draw(t, name), func(_ *history, _ entry, _, after *fsm.State, d fsm.Decision) {
		states = append(states, after)
		if d.Code == fsm.Granted {
			tokens = append(tokens, d.Token)
		}
	})
	if len(states) == 0 {
		states = append(states, fsm.New())
	}
	return states, tokens
}

// founded returns s with a cluster ID and a member.
func founded(s *fsm.State, id string) *fsm.State {
	s, _ = s.Apply(fsm.Position{Index: s.Index() + 1, Term: 99}, fsm.NewCommand(fsm.Request{}, &fsm.FoundCluster{ClusterID: id}))
	s, _ = s.Apply(fsm.Position{Index: s.Index() + 1, Term: 99}, fsm.NewCommand(fsm.Request{}, &fsm.SetMember{Member: fsm.Member{Name: id}}))
	return s
}

// restoring uploads an image in two parts and restores it. It ends another upload first.
func restoring(s *fsm.State, img *fsm.State, id string, least uint64) (*fsm.State, fsm.Decision) {
	if parts := s.Staged(); len(parts) > 0 {
		s, _ = s.Apply(fsm.Position{Index: s.Index() + 1, Term: 99}, fsm.NewCommand(fsm.Request{}, &fsm.Unstage{Upload: parts[0].Upload}))
	}
	for n := range uint64(2) {
		s, _ = s.Apply(fsm.Position{Index: s.Index() + 1, Term: 99}, fsm.NewCommand(fsm.Request{}, &fsm.Stage{Upload: id, Number: n, Data: []byte{byte(n)}}))
	}
	return s.Apply(fsm.Position{Index: s.Index() + 1, Term: 99}, byRoot(id, &fsm.Restore{Upload: id, Parts: 2, Least: least, Image: img}))
}

// TestRestoreLowersNothing: after a restore, the values are those of the image, and no old token or
// ETag is taken for a new one. The image is an earlier state of the same cluster, or one of another
// cluster.
func TestRestoreLowersNothing(t *testing.T) {
	seed.Check(t, func(t *rapid.T) {
		pasts, tokens := lineage(t, "running")
		running, own := pasts[len(pasts)-1], rapid.Bool().Draw(t, "own")
		img := pasts[rapid.IntRange(0, len(pasts)-1).Draw(t, "cut")]
		if !own {
			other, more := lineage(t, "image")
			img, tokens = other[len(other)-1], append(tokens, more...)
		}
		if img.Level() > running.Level() { // nodes refuse such an image before the log
			running, img = img, running
		}
		running, img = founded(running, "one"), founded(img, map[bool]string{true: "one", false: "two"}[own])
		img = reread(t, img)
		least := rapid.SampledFrom([]uint64{0, 1, 5*fsm.EpochSize + 77}).Draw(t, "least")
		after, d := restoring(running, img, "restore", least)
		if max(running.Revision(), img.Revision()) > fsm.MaxNumber/2 {
			if d.Code != fsm.LimitExceeded {
				t.Fatalf("without numbers to continue with it was decided %+v", d)
			}
			return
		}
		checkRestored(t, running, img, after, d, least)
		checkNumbersRefused(t, running, img, after, tokens)
		if again, replayed := restoring(after, img, "restore", least); replayed.Outcome != fsm.OutcomeReplayed ||
			!reflect.DeepEqual(replayed.Restored, d.Restored) || again.Token() != after.Token() || len(again.Staged()) != 0 {
			t.Fatalf("sent again it says %+v, want what it said first: %+v", replayed, d)
		}
		other := byRoot("restore", &fsm.Restore{Upload: "restore", Parts: 2, Sum: [32]byte{1}})
		if _, d := after.Apply(fsm.Position{Index: after.Index() + 1, Term: 99}, other); d.Code != fsm.RequestMismatch {
			t.Fatalf("another image under the same ID was decided %+v", d)
		}
		twice, second := restoring(after, img, "again", least)
		checkRestored(t, after, img, twice, second, least)
	})
}

// ordinaryPast returns the values of each key. Of a leased key it has only the newest ordinary one, because the
// restore deletes that key, and so may push out older ones.
func ordinaryPast(all map[string][]fsm.Value, history int64) map[string][]fsm.Value {
	past := map[string][]fsm.Value{}
	for key, values := range all {
		if i := slices.IndexFunc(values, func(v fsm.Value) bool { return !v.Leased }); i == 0 {
			past[key] = values
		} else if i > 0 && history >= 2 { // the first leased value takes one place
			past[key] = values[i : i+1]
		}
	}
	return past
}

// mayForget reports whether a restore may forget a key of img: it is deleted afterwards, has no retention, and the
// deleted keys exceed their share of the store. The same restore into a large store shows how much they take.
func mayForget(running, img *fsm.State, key string) bool {
	settings := running.Settings()
	settings.MaxSize = fsm.New().Settings().MaxSize
	large, _ := running.Apply(fsm.Position{Index: running.Index() + 1, Term: 99}, fsm.NewCommand(fsm.Request{}, &fsm.Configure{Settings: settings}))
	large, _ = large.Restored(img, 0, false, fsm.Enforcement{})
	e := large.Entry(key)
	return e != nil && e.Now.Deleted && !e.IsRetained() && large.Counts().DeletedBytes > running.Settings().MaxSize/8
}

func checkRestored(t *rapid.T, running, img, after *fsm.State, d fsm.Decision, least uint64) {
	t.Helper()
	h, was, old := after.Header(), running.Header(), img.Header()
	if d.Outcome != fsm.OutcomeApplied || d.Code != fsm.Restored || d.Restored == nil {
		t.Fatalf("restore was decided %+v", d)
	}
	if h.Revision < least || h.Revision <= max(was.Revision, was.Token, was.Floor, old.Revision, old.Token, old.Floor) ||
		h.Token != h.Revision || h.Floor != h.Token+1 || h.Horizon != h.Revision ||
		h.Epoch <= was.Epoch || h.Epoch <= old.Epoch || h.Epoch < h.Token/fsm.EpochSize ||
		h.ClockMs < was.ClockMs || h.EventSeq <= max(was.EventSeq, old.EventSeq) {
		t.Fatalf("a number fell:\nrunning %+v\nimage   %+v\nafter   %+v", was, old, h)
	}
	if h.ClusterID != was.ClusterID || h.Settings != was.Settings ||
		h.AccessControl != was.AccessControl || h.AccessRevision != was.AccessRevision ||
		!reflect.DeepEqual(slices.Collect(after.Members()), slices.Collect(running.Members())) ||
		!reflect.DeepEqual(slices.Collect(after.Principals()), slices.Collect(running.Principals())) ||
		!reflect.DeepEqual(slices.Collect(after.Credentials()), slices.Collect(running.Credentials())) {
		t.Fatalf("another cluster came out: %+v, was %+v", h, was)
	}
	hist := &history{t: t}
	number := func(revision uint64) uint64 { return revision }
	if was.ClusterID != old.ClusterID && (running.Counts().Keys+running.Counts().Tombstones > 0 || was.Compacted > 0) {
		all, above := revisionsOf(img), max(was.Revision, old.Revision)
		number = func(revision uint64) uint64 {
			if revision == img.Revision() {
				return above + uint64(len(all))
			}
			return above + 1 + uint64(slices.Index(all, revision))
		}
	}
	values := valuesOf(img, number)
	for k := range img.LeaseKeys() {
		if !k.Pending && h.Level < fsm.Level3 {
			delete(values, k.Key)
		}
	}
	for key, past := range values { // a restore leaves out the records of canaries that a cluster has written
		if h.Level >= fsm.Level8 && fsm.IsCanaryRecord(key) && past[0].NoPast {
			delete(values, key)
		}
	}
	got := valuesOf(after, func(r uint64) uint64 { return r })
	if h.Level >= fsm.Level3 {
		got, values = ordinaryPast(got, h.Settings.History), ordinaryPast(values, h.Settings.History)
		for key := range values {
			if after.Entry(key) == nil && mayForget(running, img, key) {
				if changed := img.TreeChanged(img.Entry(key)).Revision; after.TreeForgotten(key).Revision < number(changed) {
					t.Fatalf("the past of %s is gone, and its tree does not know", key)
				}
				delete(values, key)
			}
		}
	}
	hist.same("entries", got, values)
	var records []fsm.Record
	for r := range img.Records() {
		moved := *r
		moved.AtMs += h.ClockMs - old.ClockMs
		moved.Revision = number(r.Revision)
		records = append(records, moved)
	}
	var kept []fsm.Record
	for r := range after.Records() {
		kept = append(kept, *r)
	}
	hist.same("records", kept, records)
	if c := after.Counts(); c.Locks != 0 || c.Waiters != 0 || len(after.Staged()) != 0 {
		t.Fatalf("locks, waiters or parts outlived the restore: %+v", c)
	}
	for _, s := range []*fsm.State{running, img} {
		for _, resource := range slices.Concat(keys, resources) {
			before, _ := s.Enforced(resource)
			if now, _ := after.Enforced(resource); now < before {
				t.Fatalf("the token enforced on %s fell from %d to %d", resource, before, now)
			}
		}
		for f := range s.Fences("", "") {
			if after.Fence(f.Resource) == nil && (s == img || f.KeptUntilMs > s.ClockMs()) {
				t.Fatalf("fence %+v is gone", f)
			}
		}
		for resource := range s.Required("", "") {
			if !after.IsRequired(resource) {
				t.Fatalf("the mark on %s is gone", resource)
			}
		}
	}
	last := number(img.Revision())
	for _, revision := range []uint64{last + 1, max(running.Revision(), last+1), h.Revision} {
		if !after.LostAt(revision) {
			t.Fatalf("revision %d is not known as lost: %v", revision, after.Lost())
		}
	}
	if after.LostAt(h.Revision + 1) {
		t.Fatalf("the revision to come is called lost: %v", after.Lost())
	}
	if !bytes.Equal(image(t, reread(t, after)), image(t, after)) {
		t.Fatal("the restored state does not come through a snapshot")
	}
}

// revisionsOf returns all revisions that occur in s, in order.
func revisionsOf(s *fsm.State) []uint64 {
	all := shortRevisions(s)
	for e := range s.Entries("", "") {
		all = append(all, e.CreateRevision)
		for _, v := range append([]*fsm.Value{e.Now}, e.Earlier...) {
			all = append(all, v.Revision)
		}
	}
	for r := range s.Retained("") {
		all = append(all, r.Value.Revision)
	}
	for r := range s.Records() {
		all = append(all, r.Revision)
	}
	slices.Sort(all)
	return slices.Compact(all)
}

// valuesOf returns the values of all keys, with the revisions that they have after the restore.
func valuesOf(s *fsm.State, number func(uint64) uint64) map[string][]fsm.Value {
	all := map[string][]fsm.Value{}
	for e := range s.Entries("", "") {
		for v := range s.Values(e) {
			moved := *v
			moved.Revision = number(v.Revision)
			all[e.Key] = append(all[e.Key], moved)
		}
	}
	return all
}

// checkNumbersRefused checks that tokens and revisions from before the restore are refused.
func checkNumbersRefused(t *rapid.T, running, img, after *fsm.State, tokens []uint64) {
	t.Helper()
	at := fsm.Position{Index: after.Index() + 1, Term: 99}
	last := after.Revision()
	for i, token := range append(tokens, running.Token()+1, img.Token()+1, last) {
		for _, key := range keys {
			c := byRoot(fmt.Sprint("late", i), &fsm.Put{Key: key, Value: []byte("late"), Token: token})
			if _, d := after.Apply(at, c); d.Outcome != fsm.OutcomeRefused || d.Code != fsm.StaleOwner {
				t.Fatalf("token %d writes to %s after the restore: %+v", token, key, d)
			}
		}
	}
	for _, base := range []uint64{0, img.Revision(), running.Revision()} {
		r := fsm.Request{ID: "lost", HasBase: true, Base: base, Author: "root", Credential: "of-root"}
		if _, d := after.Apply(at, fsm.NewCommand(r, &fsm.Put{Key: "new"})); d.Code != fsm.RequestExpired {
			t.Fatalf("a request of before, based on %d, was decided %+v", base, d)
		}
	}
	fresh := fsm.Request{ID: "fresh", HasBase: true, Base: last, Author: "root", Credential: "of-root"}
	if _, d := after.Apply(at, fsm.NewCommand(fresh, &fsm.Put{Key: "new"})); d.Code != fsm.Written || d.Revision != last+1 {
		t.Fatalf("a request of today was decided %+v", d)
	}
	for e := range running.Entries("", "") {
		foreign := running.ClusterID() != img.ClusterID() || e.Now.Revision > img.Revision()
		if x := after.Entry(e.Key); foreign && x != nil && x.Now.Revision == e.Now.Revision {
			t.Fatalf("the ETag of a lost write to %s still matches", e.Key)
		}
	}
	for _, resource := range resources {
		acquire := &fsm.Acquire{Resource: resource, Holder: "new", LeaseID: "l", TTLMs: fsm.MinTTLMs}
		_, d := after.Apply(at, byRoot("acquire", acquire))
		if d.Limit != fsm.LimitQuotaLockBytes && (d.Code != fsm.Granted || d.Token <= last) { // the fences of both may fill a quota
			t.Fatalf("the first lock after the restore on %s got %+v", resource, d)
		}
	}
}

// TestStage: the parts of an image must come in order, each once, and only from one upload at a
// time. They are dropped when the upload is given up.
func TestStage(t *testing.T) {
	w := newWorld(t)
	stage := func(upload string, n uint64, data string) fsm.Decision {
		return w.do("", &fsm.Stage{Upload: upload, Number: n, Data: []byte(data)})
	}
	staged := func(want ...string) {
		t.Helper()
		var got []string
		for _, p := range w.s.Staged() {
			got = append(got, string(p.Data))
		}
		if !slices.Equal(got, want) {
			t.Fatalf("staged is %q, want %q", got, want)
		}
	}
	w.is(stage("u", 1, "b"), fsm.OutcomeRefused, fsm.RestoreConflict)
	w.is(stage("u", 0, "a"), fsm.OutcomeApplied, fsm.Staged)
	w.is(stage("u", 0, "a"), fsm.OutcomeReplayed, fsm.Staged)
	w.is(stage("u", 0, "x"), fsm.OutcomeRefused, fsm.RestoreConflict)
	w.is(stage("other", 0, "a"), fsm.OutcomeRefused, fsm.RestoreConflict)
	w.is(stage("u", 1, "b"), fsm.OutcomeApplied, fsm.Staged)
	staged("a", "b")
	w.is(w.do("r", &fsm.Restore{Upload: "u", Parts: 3, Image: fsm.New()}), fsm.OutcomeRefused, fsm.RestoreConflict)
	w.is(w.do("r", &fsm.Restore{Upload: "other", Parts: 2, Image: fsm.New()}), fsm.OutcomeRefused, fsm.RestoreConflict)
	staged("a", "b")
	w.is(w.do("", &fsm.Unstage{Upload: "other"}), fsm.OutcomeApplied, fsm.Unstaged)
	staged("a", "b")
	w.is(w.do("", &fsm.Unstage{Upload: "u"}), fsm.OutcomeApplied, fsm.Unstaged)
	staged()

	w.is(stage("u", 0, "a"), fsm.OutcomeApplied, fsm.Staged)
	if due, ok := w.s.NextDeadline(); !ok || due != w.s.ClockMs()+fsm.StageTimeoutMs {
		t.Fatalf("next deadline is %d, %v", due, ok)
	}
	w.sleep(fsm.StageTimeoutMs - 1)
	w.do("", &fsm.Tick{})
	staged("a")
	w.sleep(1)
	w.do("", &fsm.Tick{})
	staged()

	w.is(stage("u", 0, "a"), fsm.OutcomeApplied, fsm.Staged)
	w.is(w.do("r", &fsm.Restore{Upload: "u", Parts: 1}), fsm.OutcomeRefused, fsm.ImageDamaged)
	staged()
	part := string(make([]byte, fsm.MaxPartBytes))
	settings := w.s.Settings()
	settings.MaxSize = 4 * fsm.MaxPartBytes
	w.do("", &fsm.Configure{Settings: settings})
	for n := range uint64(10) { // two and a half times what the store may hold
		w.is(stage("big", n, part), fsm.OutcomeApplied, fsm.Staged)
	}
	w.is(stage("big", 10, "x"), fsm.OutcomeRefused, fsm.LimitExceeded)
}

// TestManyRestores: the list of lost revisions stays short, but covers all of them.
func TestManyRestores(t *testing.T) {
	w := newWorld(t)
	w.put("first", "k", "v", 0)
	for i := range 3 * fsm.MaxLost {
		img := w.s
		for j := range 3 {
			w.put(fmt.Sprintf("lost-%d-%d", i, j), "k", "lost", 0)
		}
		lost := w.s.Revision()
		next, d := restoring(w.s, img, fmt.Sprint("restore", i), 0)
		w.s = next
		w.is(d, fsm.OutcomeApplied, fsm.Restored)
		w.at.Index = w.s.Index()
		if spans := w.s.Lost(); len(spans) > fsm.MaxLost || !w.s.LostAt(lost) || !w.s.LostAt(3) {
			t.Fatalf("after %d restores: %v", i+1, spans)
		}
		if w.value("k") != "v" {
			t.Fatalf("after %d restores the value is %q", i+1, w.value("k"))
		}
	}
}

// TestRestoreKeepsKeysFenced: a restore ends the locks of workers that may still be at work. Their
// keys must not become open to everybody. What was fenced before stays fenced for a day, and what
// was marked stays marked.
func TestRestoreKeepsKeysFenced(t *testing.T) {
	w := newWorld(t)
	w.lock("both", "A", fsm.ModeIssue)
	w.lock("image/", "A", fsm.ModeIssue)
	w.do("q1", &fsm.Require{Resource: "marked-then/"})
	img := w.s
	w = newWorld(t)
	w.lock("both", "A", fsm.ModeIssue)
	w.lock("running", "A", fsm.ModeIssue)
	w.do("q2", &fsm.Require{Resource: "marked-now"})
	next, d := restoring(w.s, img, "restore", 0)
	w.is(d, fsm.OutcomeApplied, fsm.Restored)
	w.s, w.at.Index = next, next.Index()

	var fences []string
	for f := range w.s.Fences("", "") {
		fences = append(fences, f.Resource)
		if f.KeptUntilMs != w.s.ClockMs()+fsm.TokenLifeMs || f.Lock != nil || f.Issued != 0 || len(f.Tokens) != 0 {
			t.Errorf("fence %s after the restore", show(f))
		}
	}
	if diff := cmp.Diff([]string{"both", "image/", "running"}, fences); diff != "" {
		t.Errorf("fences (-want +got):\n%s", diff)
	}
	if diff := cmp.Diff([]string{"marked-now", "marked-then/"}, slices.Collect(w.s.Required("", ""))); diff != "" {
		t.Errorf("required resources (-want +got):\n%s", diff)
	}
	w.is(w.put("1", "image/x", "late", 0), fsm.OutcomeRefused, fsm.TokenRequired)
	w.sleep(fsm.TokenLifeMs)
	w.is(w.put("2", "image/x", "new", 0), fsm.OutcomeApplied, fsm.Written)
	w.is(w.put("3", "marked-then/x", "new", 0), fsm.OutcomeRefused, fsm.TokenRequired)
}
