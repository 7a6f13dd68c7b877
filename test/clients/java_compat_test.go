//go:build linux

package clients

import (
	"strings"
	"testing"

	"github.com/fencekv/fencekv/internal/compat"
)

// If this fails, FENCEKV_COMPAT means one thing to Java, and another to the command line.
func TestJavaReadsTheSwitch(t *testing.T) {
	values := []string{"", "0.2", "0.3", "0.4", "0.4.0", "0.5", "0.5.0", "0.5.1", "v0.5", " 0.5", "0.6"}
	var on []string
	for _, value := range values {
		t.Setenv(compat.Variable, value)
		if compat.JavaBatches.On() {
			on = append(on, value)
		}
	}
	got, err := java(t, nil, append([]string{"io.fencekv.Programs", "compat"}, values...)...).Output()
	if want := "[" + strings.Join(on, ", ") + "]"; err != nil || string(got) != want {
		t.Errorf("Java has atomic batches with %s (%v), want %s", got, err, want)
	}
}
