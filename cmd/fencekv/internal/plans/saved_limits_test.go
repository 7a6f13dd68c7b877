package plans

import (
	"errors"
	"runtime"
	"strings"
	"testing"

	"github.com/fencekv/fencekv/cmd/fencekv/internal/cli"
)

// If this fails, a wrong file in the place of a plan takes the memory of the machine that applies it.
func TestWrongPlansAreRefusedEarly(t *testing.T) {
	stream := strings.NewReader(strings.Repeat("some log\n", 1<<20))
	if _, err := LoadSaved(t.Context(), &cli.App{Stdin: stream}, "-"); !errors.Is(err, ErrNoPlan) || stream.Len() == 0 {
		t.Errorf("a long log: %v, with %d bytes unread", err, stream.Len())
	}
	for _, rest := range []string{
		`"changes":[` + strings.Repeat("{},", 300_000) + "{}]}",
		`"notes":[` + strings.Repeat(`"",`, 300_000) + `""]}`,
		`"changes":` + strings.Repeat("[", 900_000),
	} {
		text := []byte(`{"fencekvPlan":1,` + rest)
		var before, after runtime.MemStats
		runtime.ReadMemStats(&before)
		_, err := parsePlan("plan", text)
		runtime.ReadMemStats(&after)
		if used := int(after.TotalAlloc - before.TotalAlloc); err == nil || !strings.Contains(err.Error(), "damaged") || used > 5*len(text) {
			t.Errorf("%.30s: %v, after %d bytes of memory for %d of text", text, err, used, len(text))
		}
	}
}
