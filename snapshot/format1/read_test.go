package format1

import (
	"bytes"
	"errors"
	"fmt"
	"io"
	"os"
	"slices"
	"strings"
	"testing"
	"testing/iotest"

	"github.com/google/go-cmp/cmp"
	"github.com/klauspost/compress/zstd"

	"github.com/fencekv/fencekv/fsm"
	"github.com/fencekv/fencekv/snapshot"
)

// The tests in test/compat check what a node makes of the frozen backups.
func frozen(t *testing.T, name string) []byte {
	t.Helper()
	file, err := os.ReadFile("../../test/compat/testdata/0fc8240/" + name)
	if err != nil {
		t.Fatal(err)
	}
	return file
}

func frozenState(t *testing.T) *fsm.State {
	t.Helper()
	state, _, err := Read(bytes.NewReader(frozen(t, "wal.backup")), snapshot.NoLimit)
	if err != nil {
		t.Fatal(err)
	}
	return state
}

// TestDamageIsRefused cuts a file at each byte, and changes each byte of its records.
func TestDamageIsRefused(t *testing.T) {
	file := frozen(t, "first.backup")
	check := func(what string, at int, damaged []byte) {
		_, err := Verify(bytes.NewReader(damaged), snapshot.NoLimit)
		if _, corrupt := errors.AsType[*snapshot.CorruptError](err); !corrupt && !errors.Is(err, snapshot.ErrNotSnapshot) {
			t.Fatalf("%s at byte %d: %v", what, at, err)
		}
	}
	for at := range file {
		check("cut", at, file[:at])
	}
	check("longer", len(file), append(slices.Clone(file), 0))
	unpack, _ := zstd.NewReader(nil)
	defer unpack.Close()
	records, err := unpack.DecodeAll(file[len(head):], nil)
	if err != nil {
		t.Fatal(err)
	}
	pack, _ := zstd.NewWriter(nil, zstd.WithEncoderLevel(zstd.SpeedFastest))
	for at := range records {
		changed := slices.Clone(records)
		changed[at] ^= 1 << (at % 8)
		check("changed", at, pack.EncodeAll(changed, []byte(head)))
	}
}

// TestErrorOfTheReaderIsNoDamage keeps users from throwing a backup away after a lost connection.
func TestErrorOfTheReaderIsNoDamage(t *testing.T) {
	file, lost := frozen(t, "wal.backup"), errors.New("connection lost")
	for _, at := range []int{0, 20, len(file) / 2, len(file)} {
		_, err := Verify(io.MultiReader(bytes.NewReader(file[:at]), iotest.ErrReader(lost)), snapshot.NoLimit)
		if _, corrupt := errors.AsType[*snapshot.CorruptError](err); corrupt || !errors.Is(err, lost) {
			t.Errorf("after %d bytes: %v", at, err)
		}
	}
}

func TestLimit(t *testing.T) {
	if _, err := Upgrade(bytes.NewReader(frozen(t, "wal.backup")), 10_000); !errors.Is(err, snapshot.ErrTooLarge) {
		t.Errorf("got %v, want %v", err, snapshot.ErrTooLarge)
	}
}

// TestLaterFilesPassUnchanged tries files with the same first nine bytes, also with a header that a
// restore has extended.
func TestLaterFilesPassUnchanged(t *testing.T) {
	restored, _ := fsm.New().Restored(fsm.New(), 0, false, fsm.Enforcement{Cause: fsm.CauseRestore})
	for _, state := range []*fsm.State{fsm.New(), restored, frozenState(t)} {
		var file bytes.Buffer
		if _, err := snapshot.Write(&file, state); err != nil {
			t.Fatal(err)
		}
		r, err := Upgrade(bytes.NewReader(file.Bytes()), snapshot.NoLimit)
		if err != nil {
			t.Fatal(err)
		}
		if err := iotest.TestReader(r, file.Bytes()); err != nil {
			t.Error(err)
		}
	}
}

// TestAcquiresStaySecret keeps readers of the evidence from taking over a lock by sending its acquire
// again. The old release showed those request IDs.
func TestAcquiresStaySecret(t *testing.T) {
	state := frozenState(t)
	var shown []string
	for e := range state.Events(0) {
		shown = append(shown, e.Decision.RequestID)
		if by := e.Decision.EnforcedBy; by != nil {
			shown = append(shown, by.RequestID)
		}
	}
	for f := range state.Fences("", "") {
		if f.Enforced != nil {
			shown = append(shown, f.Enforced.RequestID)
		}
	}
	for f := range state.Locks("", "") {
		if slices.Contains(shown, f.Lock.RequestID) {
			t.Errorf("the evidence has the acquire of %s", f.Resource)
		}
	}
}

// TestOldTokensEndBeforeTheirFences lets a day pass. By then the fences that refused the expired
// tokens of prefixes may be forgotten, and those tokens must not write again.
func TestOldTokensEndBeforeTheirFences(t *testing.T) {
	state := frozenState(t)
	token := state.Fence("outer/").Issued
	var got []fsm.Code
	for _, laterMs := range []int64{fsm.TokenLifeMs - 1, fsm.TokenLifeMs} {
		for _, key := range []string{"outer/in/key", "outer/other"} {
			c := fsm.NewCommand(fsm.Request{}, &fsm.Put{Key: key, Token: token})
			c.Stamp = fsm.Stamp{Term: 1, ClockMs: state.ClockMs() + laterMs}
			_, d := state.Apply(fsm.Position{Index: state.Index() + 1, Term: 1}, c)
			got = append(got, d.Code)
		}
	}
	if diff := cmp.Diff([]fsm.Code{fsm.StaleOwner, fsm.Written, fsm.TokenNotIssued, fsm.TokenNotIssued}, got); diff != "" {
		t.Errorf("(-want +got):\n%s", diff)
	}
}

// TestLockOutlivesItsRecord checks that the holder of a long lease gets it again with a resend.
func TestLockOutlivesItsRecord(t *testing.T) {
	store := newStore()
	_, err := store.read(bytes.NewReader(frozen(t, "wal.backup")), snapshot.NoLimit)
	if err != nil {
		t.Fatal(err)
	}
	store.requests = nil
	store.convert()
	const resource = "jobs/revoked"
	if diff := cmp.Diff(frozenState(t).Fence(resource).Lock, store.fences[resource].Lock); diff != "" {
		t.Errorf("(-with the record +without):\n%s", diff)
	}
}

// TestAdoptedTokenIsDropped looks at a key that adopted a foreign token with the number of a real one.
// A store finds a token by its number, so it could refuse the real holder.
func TestAdoptedTokenIsDropped(t *testing.T) {
	state := frozenState(t)
	f := state.Fence("foreign/adopted")
	if issued := state.Fence("jobs/nightly").Lock.Token; f.MaxToken != issued {
		t.Fatalf("the adopted token is %d, want %d", f.MaxToken, issued)
	}
	if diff := cmp.Diff([]fsm.IssuedToken{{Token: f.Lock.Token, Holder: "ned"}}, f.Tokens); diff != "" {
		t.Errorf("tokens (-want +got):\n%s", diff)
	}
}

// If this fails, --from-backup shows other keys than a restore would, for the backups of a release.
func TestScanFindsWhatReadDoes(t *testing.T) {
	for _, name := range []string{"wal.backup", "first.backup", "../70d9d38/backup.fksnap"} {
		file := frozen(t, name)
		state, _, err := Read(bytes.NewReader(file), snapshot.NoLimit)
		if err != nil {
			t.Fatal(err)
		}
		var want, got []string
		describe := func(e *fsm.Entry) string {
			return fmt.Sprintf("%q %x %q %d %v", e.Key, e.Now.Data, e.Now.ContentType, e.Now.Revision, e.Now.Deleted)
		}
		for e := range state.Entries("", "") {
			want = append(want, describe(e))
		}
		_, err = Scan(bytes.NewReader(file), func(e *fsm.Entry) {
			if !strings.HasPrefix(e.Key, pointsPrefix) || slices.Contains(want, describe(e)) { // Read moves most into fences
				got = append(got, describe(e))
			}
		})
		if diff := cmp.Diff(want, got); diff != "" || err != nil || len(got) == 0 {
			t.Errorf("%s: %v (-Read +Scan):\n%s", name, err, diff)
		}
		if _, err := Scan(bytes.NewReader(file[:len(file)-5]), func(*fsm.Entry) {}); err == nil {
			t.Errorf("%s is accepted without its end", name)
		}
	}
}
