package trees

import (
	"fmt"

	"github.com/fencekv/fencekv/cmd/fencekv/internal/term"
	"github.com/fencekv/fencekv/httpapi/wire"
)

// DescribeStage returns a text such as "stage 2 of 3 (25%)".
func DescribeStage(s *wire.Stage) string {
	size := "all"
	if s.Number >= 1 && s.Number <= int64(len(s.Sizes)) {
		size = term.Printable(s.Sizes[s.Number-1])
	}
	return fmt.Sprintf("stage %d of %d (%s)", s.Number, len(s.Sizes)+1, size)
}
