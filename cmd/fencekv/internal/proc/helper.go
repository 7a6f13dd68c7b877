package proc

import (
	"encoding/gob"
	"os"
	"sync"
	"sync/atomic"
)

// The first argument of this binary when it runs as a helper. The second is the descriptor of its line.
const (
	roleKeeper  = "__keeper"
	roleWitness = "__witness"
)

// line is one end of the connection between fencekv and a helper.
type line struct {
	socket  *os.File
	decoder *gob.Decoder

	mu      sync.Mutex // guards encoder
	encoder *gob.Encoder
}

func newLine(socket *os.File) *line {
	return &line{socket: socket, decoder: gob.NewDecoder(socket), encoder: gob.NewEncoder(socket)}
}

// send drops the message if the other process is gone. The next receive notices that.
func (l *line) send(message any) {
	l.mu.Lock()
	defer l.mu.Unlock()
	_ = l.encoder.Encode(message)
}

func (l *line) receive(message any) error { return l.decoder.Decode(message) }

// helper is a keeper or a witness, as fencekv sees it.
type helper struct {
	*line
	born   uint64        // see process.born
	exited chan struct{} // closed when it has exited, and its output is copied
	closed atomic.Bool
}

// close hangs up, and waits for the helper to exit.
func (h *helper) close() {
	h.closed.Store(true)
	_ = h.socket.Close() // fails only the second time
	<-h.exited
}
