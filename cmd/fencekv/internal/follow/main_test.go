package follow

import (
	"testing"

	"github.com/fencekv/fencekv/cmd/fencekv/internal/proc"
)

func TestMain(m *testing.M) {
	proc.RunHelper()
	m.Run()
}
