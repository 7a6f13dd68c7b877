package snapshot

import (
	"io"

	"github.com/fencekv/fencekv/fsm"
)

// Scan calls visit with the entry of each key, in order. Its memory does not grow with the file. An
// entry is only valid during the call, including its key, data and request ID. Damage may show only
// at the end, so use nothing before Scan has returned without an error.
func Scan(r io.Reader, visit func(*fsm.Entry)) (Info, error) {
	return read(r, NoLimit, &interner{discard: true}, func(fsm.Header) {}, func(record any) {
		if e, ok := record.(*fsm.Entry); ok {
			visit(e)
		}
	})
}
