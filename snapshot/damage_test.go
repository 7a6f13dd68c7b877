package snapshot_test

import (
	"bytes"
	"encoding/binary"
	"errors"
	"fmt"
	"hash/crc32"
	"io"
	"runtime"
	"testing"

	"github.com/klauspost/compress/zstd"

	"github.com/fencekv/fencekv/fsm"
	"github.com/fencekv/fencekv/snapshot"
)

const headSize = 9 // magic and format

// refused reports whether err is one of the errors with which Read refuses a file.
func refused(err error) bool {
	var corrupt *snapshot.CorruptError
	return errors.As(err, &corrupt) || errors.Is(err, snapshot.ErrNotSnapshot) || errors.Is(err, snapshot.ErrNewer)
}

// TestDamage: a node must not start from a damaged snapshot. The test flips each bit of a file,
// cuts it at each byte and appends to it. Each time the file is refused, or the state is still the
// same.
func TestDamage(t *testing.T) {
	state := sample(t)
	file := written(t, state)
	check := func(what string, at int, damaged []byte) {
		t.Helper()
		read, _, err := snapshot.Read(bytes.NewReader(damaged), snapshot.NoLimit)
		if err == nil {
			if diff := difference(state, read); diff != "" {
				t.Errorf("%s at %d was taken for another state:\n%s", what, at, diff)
			}
		} else if !refused(err) {
			t.Errorf("%s at %d: %v is no promised error", what, at, err)
		}
	}
	for bit := range 8 * len(file) {
		damaged := bytes.Clone(file)
		damaged[bit/8] ^= 1 << (bit % 8)
		check("flipped bit", bit, damaged)
	}
	for length := range file {
		if _, _, err := snapshot.Read(bytes.NewReader(file[:length]), snapshot.NoLimit); !refused(err) {
			t.Errorf("cut to %d of %d bytes: %v", length, len(file), err)
		}
	}
	for _, more := range []string{"\x00", "x", string(file)} {
		if _, _, err := snapshot.Read(bytes.NewReader(append(bytes.Clone(file), more...)), snapshot.NoLimit); !refused(err) {
			t.Errorf("with %d bytes behind it: %v", len(more), err)
		}
	}
}

// TestHead: an operator must be told to upgrade if the file has a newer format, and not that it is
// no snapshot.
func TestHead(t *testing.T) {
	file := written(t, sample(t))
	for name, c := range map[string]struct {
		change func([]byte) []byte
		want   error
	}{
		"empty":          {func([]byte) []byte { return nil }, snapshot.ErrNotSnapshot},
		"other magic":    {func(b []byte) []byte { b[0] = 'F'; return b }, snapshot.ErrNotSnapshot},
		"line endings":   {func(b []byte) []byte { return bytes.Replace(b, []byte("\r\n"), []byte("\n"), 1) }, snapshot.ErrNotSnapshot},
		"format 0":       {func(b []byte) []byte { b[8] = 0; return b }, snapshot.ErrNotSnapshot},
		"format 250":     {func(b []byte) []byte { b[8] = 250; return b }, snapshot.ErrNewer},
		"format 250 cut": {func(b []byte) []byte { b[8] = 250; return b[:9] }, snapshot.ErrNewer},
	} {
		if _, err := snapshot.Verify(bytes.NewReader(c.change(bytes.Clone(file))), snapshot.NoLimit); !errors.Is(err, c.want) {
			t.Errorf("%s: %v, want %v", name, err, c.want)
		}
	}
}

// content returns the uncompressed records of a file, without the sum at the end.
func content(t testing.TB, file []byte) []byte {
	t.Helper()
	frame, err := zstd.NewReader(bytes.NewReader(file[headSize:]))
	if err != nil {
		t.Fatal(err)
	}
	defer frame.Close()
	b, err := io.ReadAll(frame)
	if err != nil {
		t.Fatal(err)
	}
	return b[:len(b)-4]
}

// withSum returns a file of records with the right sum.
func withSum(t testing.TB, head, records []byte) []byte {
	t.Helper()
	return compressed(t, head, records, sumOf(head, records))
}

func sumOf(head, records []byte) uint32 {
	return crc32.Checksum(append(bytes.Clone(head), records...), crc32.MakeTable(crc32.Castagnoli))
}

func compressed(t testing.TB, head, records []byte, sum uint32) []byte {
	t.Helper()
	var b bytes.Buffer
	b.Write(head)
	// A small window, for there are thousands of these files.
	frame, err := zstd.NewWriter(&b, zstd.WithEncoderLevel(zstd.SpeedFastest), zstd.WithEncoderConcurrency(1), zstd.WithWindowSize(64<<10))
	if err != nil {
		t.Fatal(err)
	}
	_, _ = frame.Write(binary.BigEndian.AppendUint32(bytes.Clone(records), sum))
	if err := frame.Close(); err != nil {
		t.Fatal(err)
	}
	return b.Bytes()
}

// TestFaultyWriter: a faulty build may write records that contradict each other, with a right sum.
// They must be refused.
func TestFaultyWriter(t *testing.T) {
	file := written(t, sample(t))
	head, all := file[:headSize], content(t, file)
	if _, _, err := snapshot.Read(bytes.NewReader(withSum(t, head, all)), snapshot.NoLimit); err != nil {
		t.Fatalf("the file as it was, sealed anew: %v", err)
	}
	records := split(t, all)
	last := len(records) - 1
	for name, change := range map[string]func([][]byte) [][]byte{
		"no header":          func(r [][]byte) [][]byte { return r[1:] },
		"two headers":        func(r [][]byte) [][]byte { return append([][]byte{r[0]}, r...) },
		"record missing":     func(r [][]byte) [][]byte { return append(r[:1:1], r[2:]...) },
		"record twice":       func(r [][]byte) [][]byte { return append(append(r[:2:2], r[1]), r[2:]...) },
		"out of order":       func(r [][]byte) [][]byte { r[1], r[2] = r[2], r[1]; return r },
		"kinds out of order": func(r [][]byte) [][]byte { r[2], r[3] = r[3], r[2]; return r },
		"behind the end":     func(r [][]byte) [][]byte { r[last-1], r[last] = r[last], r[last-1]; return r },
		"no end":             func(r [][]byte) [][]byte { return r[:last] },
	} {
		var joined []byte
		for _, r := range change(append([][]byte(nil), records...)) {
			joined = append(joined, r...)
		}
		var corrupt *snapshot.CorruptError
		_, _, err := snapshot.Read(bytes.NewReader(withSum(t, head, joined)), snapshot.NoLimit)
		if !errors.As(err, &corrupt) {
			t.Errorf("%s: %v, want a CorruptError", name, err)
		}
	}
}

// TestSum: damage that happens before zstd adds its own checksum must be noticed too.
func TestSum(t *testing.T) {
	file := written(t, sample(t))
	head, all := file[:headSize], content(t, file)
	sum := sumOf(head, all)
	for at := range all {
		changed := bytes.Clone(all)
		changed[at] ^= 1
		if _, _, err := snapshot.Read(bytes.NewReader(compressed(t, head, changed, sum)), snapshot.NoLimit); !refused(err) {
			t.Errorf("byte %d changed under the old sum: %v", at, err)
		}
	}
}

// split returns the records one by one. The last one has a length that includes the sum.
func split(t testing.TB, all []byte) (records [][]byte) {
	t.Helper()
	for len(all) > 0 {
		length, n := binary.Uvarint(all[1:])
		size := min(1+n+int(length), len(all))
		records, all = append(records, all[:size]), all[size:]
	}
	return records
}

// FuzzRead: no file may make Read panic, and every file that it accepts can be written and read
// again.
func FuzzRead(f *testing.F) {
	file := written(f, sample(f))
	f.Add(file)
	f.Add(file[:len(file)/2])
	f.Fuzz(func(t *testing.T, b []byte) {
		state, _, err := snapshot.Read(bytes.NewReader(b), snapshot.NoLimit)
		if err != nil {
			return
		}
		again, _, err := snapshot.Read(bytes.NewReader(written(t, state)), snapshot.NoLimit)
		if err != nil || difference(state, again) != "" {
			t.Fatalf("accepted, written and then refused or changed: %v", err)
		}
	})
}

// TestLimit: a file of a few kilobytes can unpack to more than fits into memory. Read must stop at
// the limit before it allocates that much.
func TestLimit(t *testing.T) {
	b := fsm.NewBuilder(fsm.New().Header())
	zeros := make([]byte, fsm.MaxValueBytes)
	for i := range 200 {
		b.AddEntry(fsm.NewEntry(fmt.Sprintf("k%03d", i), 0, fsm.Value{Attributes: &fsm.Attributes{}, Data: zeros, Version: 1}))
	}
	bomb, err := b.State()
	if err != nil {
		t.Fatal(err)
	}
	file := written(t, bomb)
	size := bomb.Counts().Bytes
	if _, _, err := snapshot.Read(bytes.NewReader(file), size); err != nil {
		t.Errorf("%d bytes in %d, which are allowed: %v", size, len(file), err)
	}
	var before, after runtime.MemStats
	runtime.ReadMemStats(&before)
	_, _, readErr := snapshot.Read(bytes.NewReader(file), 8<<20)
	_, verifyErr := snapshot.Verify(bytes.NewReader(file), size-1)
	runtime.ReadMemStats(&after)
	if !errors.Is(readErr, snapshot.ErrTooLarge) || !errors.Is(verifyErr, snapshot.ErrTooLarge) {
		t.Errorf("beyond the limit: %v, %v", readErr, verifyErr)
	}
	if used := after.TotalAlloc - before.TotalAlloc; used > uint64(size)*3/2 {
		t.Errorf("refusing %d bytes took %d", size, used)
	}
}
