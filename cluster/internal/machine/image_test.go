package machine

import (
	"bytes"
	"crypto/sha256"
	"encoding/binary"
	"fmt"
	"io"
	"math/rand/v2"
	"runtime"
	"slices"
	"syscall"
	"testing"
	"time"

	"github.com/hashicorp/raft"

	"github.com/fencekv/fencekv/fsm"
	"github.com/fencekv/fencekv/internal/state/shortrecord"
	"github.com/fencekv/fencekv/snapshot"
)

// backupOfRecords returns a backup of the cluster "lost" with nothing but request records.
func backupOfRecords(t testing.TB, whole, short int) []byte {
	random := rand.New(rand.NewPCG(1, 2))
	h := fsm.New().Header()
	h.Level, h.ClusterID, h.Revision, h.ClockMs = fsm.KnownLevel(), "lost", uint64(whole+short), 500_000
	b := fsm.NewBuilder(h)
	b.SetHashKey(shortrecord.Key{1})
	for number := range uint64(4) {
		b.AddShortWriter(false, shortrecord.Writer{Principal: fmt.Sprint("writer", number), Number: number, First: "a", Last: "z"})
	}
	for n := range whole {
		b.AddRecord(&fsm.Record{Key: fmt.Sprint("key\x00", n), Op: fsm.KindPut, Verdict: fsm.VerdictApplied, Revision: uint64(1 + n)})
	}
	for n := range short {
		r := shortrecord.Record{
			Op: uint8(fsm.KindPut), Writer: random.Uint64N(4), Revision: uint64(1 + whole + n), Version: random.Uint64N(10_000),
			AtMs: h.ClockMs * int64(n) / int64(short),
		}
		binary.BigEndian.PutUint64(r.Hash[:], random.Uint64())
		binary.BigEndian.PutUint32(r.Hash[8:], random.Uint32())
		binary.BigEndian.PutUint64(r.Fingerprint[:], random.Uint64())
		b.AddShortRecord(false, &r)
	}
	state, err := b.State()
	if err != nil {
		t.Fatal(err)
	}
	var file bytes.Buffer
	if _, err := snapshot.WriteBackup(&file, state); err != nil {
		t.Fatal(err)
	}
	return file.Bytes()
}

// restoring is a store into which a test restores.
type restoring struct {
	t     testing.TB
	store *Store
	index uint64
}

// newRestoring returns a store that has written a key. So the backup of another cluster gets new revisions.
func newRestoring(t testing.TB, clusterID string) *restoring {
	r := &restoring{t: t, store: NewStore(func(err error) { t.Error(err) }, nil)}
	r.apply(&fsm.Raise{Level: fsm.KnownLevel()})
	r.apply(&fsm.FoundCluster{ClusterID: clusterID})
	r.apply(&fsm.Put{Key: "k"})
	return r
}

func (r *restoring) apply(op fsm.Op) *fsm.Decision {
	r.index++
	command := fsm.NewCommand(fsm.Request{ID: fmt.Sprint("r", r.index)}, op)
	return r.store.Apply(&raft.Log{Index: r.index, Term: 1, Data: fsm.Encode(command)}).(*fsm.Decision)
}

// stepsOfRestore returns the operations that restore a file.
func stepsOfRestore(file []byte, partBytes int) (steps []fsm.Op) {
	for part := range slices.Chunk(file, partBytes) {
		steps = append(steps, &fsm.Stage{Upload: "upload", Number: uint64(len(steps)), Data: part})
	}
	return append(steps, &fsm.Restore{Upload: "upload", Parts: uint64(len(steps)), Sum: sha256.Sum256(file)})
}

// If this fails, a restore needs more memory than the node has checked for, which is the file and its contents.
func TestRestoreHoldsRecordsOnce(t *testing.T) {
	for name, file := range map[string][]byte{"whole": backupOfRecords(t, 40_000, 0), "short": backupOfRecords(t, 0, 200_000)} {
		image, info, err := snapshot.Read(bytes.NewReader(file), snapshot.NoLimit)
		if err != nil {
			t.Fatal(err)
		}
		for _, cluster := range []string{"lost", "other"} {
			running := newRestoring(t, cluster).store.State()
			var before, after runtime.MemStats
			runtime.ReadMemStats(&before)
			restored, _ := running.Restored(image, 0, false, fsm.Enforcement{})
			runtime.ReadMemStats(&after)
			if more := int64(after.TotalAlloc - before.TotalAlloc); more > info.Counts.RequestBytes/10 {
				t.Errorf("%s records of %d bytes take another %d in the cluster %s", name, info.Counts.RequestBytes, more, cluster)
			}
			if got := restored.Counts().Requests; got != info.Counts.Requests {
				t.Errorf("%d of %d %s records were restored", got, info.Counts.Requests, name)
			}
		}
	}
}

// If this fails, replicas decide differently on a restore, depending on when they began to read its image.
func TestImageDependsOnlyOnTheState(t *testing.T) {
	limitSize := func(r *restoring, size int64) {
		settings := fsm.DefaultSettings()
		settings.MaxSize = size
		r.apply(&fsm.Configure{Settings: settings})
	}
	steps := stepsOfRestore(backupOfRecords(t, 0, 1_000), 10_000)
	for name, c := range map[string]struct {
		afterFirstPart func(*restoring)
		want           fsm.Code
	}{
		"a lower limit": {func(r *restoring) { limitSize(r, 14_000) }, fsm.LimitExceeded},
		"a snapshot": {func(r *restoring) {
			var file bytes.Buffer
			if _, err := snapshot.Write(&file, r.store.State()); err != nil {
				t.Fatal(err)
			}
			if err := r.store.Restore(io.NopCloser(&file)); err != nil {
				t.Fatal(err)
			}
		}, fsm.Restored},
		"another file in between": {func(r *restoring) {
			r.apply(&fsm.Unstage{Upload: "upload"})
			r.apply(&fsm.Stage{Upload: "upload", Data: []byte("fksnap")})
			r.apply(&fsm.Unstage{Upload: "upload"})
			if r.store.image != nil {
				t.Error("the store keeps the image of an upload that is gone")
			}
			r.apply(steps[0])
		}, fsm.Restored},
	} {
		r := newRestoring(t, "other")
		d := r.apply(steps[0])
		c.afterFirstPart(r)
		for _, op := range steps[1:] {
			d = r.apply(op)
		}
		if d.Code != c.want {
			t.Errorf("after %s, the restore gets %s, want %s", name, d.Code, c.want)
		}
	}
}

// BenchmarkRestore measures for how long the entries of a restore stop writes, in processor time of the whole
// process.
func BenchmarkRestore(b *testing.B) {
	for _, records := range []int{1_150_000, 11_500_000} {
		b.Run(fmt.Sprint("records=", records), func(b *testing.B) {
			file := backupOfRecords(b, 0, records)
			steps := stepsOfRestore(file, fsm.MaxPartBytes)
			for _, cluster := range []string{"lost", "other"} {
				b.Run("into="+cluster, func(b *testing.B) {
					for b.Loop() {
						timeRestore(b, newRestoring(b, cluster), steps)
					}
				})
			}
		})
	}
}

func timeRestore(b *testing.B, r *restoring, steps []fsm.Op) {
	runtime.GC()
	var times []time.Duration
	var all time.Duration
	for _, op := range steps {
		before := processorTime(b)
		if d := r.apply(op); d.Outcome != fsm.OutcomeApplied {
			b.Fatalf("%s: %s", d.Op, d.Code)
		}
		times = append(times, processorTime(b)-before)
		all += times[len(times)-1]
	}
	parts := len(times) - 1
	b.ReportMetric(float64(times[parts].Milliseconds()), "last-entry-ms")
	b.ReportMetric(float64(slices.Max(times[:parts]).Milliseconds()), "longest-part-ms")
	b.ReportMetric(float64(all.Milliseconds()), "all-entries-ms")
}

func processorTime(b *testing.B) time.Duration {
	var usage syscall.Rusage
	if err := syscall.Getrusage(syscall.RUSAGE_SELF, &usage); err != nil {
		b.Fatal(err)
	}
	return time.Duration(usage.Utime.Nano() + usage.Stime.Nano())
}
