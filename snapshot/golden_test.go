package snapshot_test

import (
	"bytes"
	"os"
	"testing"

	"github.com/fencekv/fencekv/snapshot"
)

// TestGolden: a file that an earlier build wrote must still be readable, and the same state must
// still give the same records. Only their compression may change. The file is never written
// again, because its format is released.
func TestGolden(t *testing.T) {
	const path = "testdata/format1.fksnap"
	state := sample(t)
	golden, err := os.ReadFile(path)
	if err != nil {
		t.Fatal(err)
	}
	read, info, err := snapshot.Read(bytes.NewReader(golden), snapshot.NoLimit)
	if err != nil {
		t.Fatal(err)
	}
	if info.Format != 1 {
		t.Errorf("the golden file is of format %d", info.Format)
	}
	if diff := difference(state, read); diff != "" {
		t.Errorf("the golden file holds another state (-sample +golden):\n%s", diff)
	}
	if !bytes.Equal(content(t, golden), content(t, written(t, state))) {
		t.Error("the records of format 1 have changed: that is a new format")
	}
}
