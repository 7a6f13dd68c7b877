package transport

import (
	"errors"
	"fmt"
	"io"
)

// Every connection begins with a TLS handshake, which tells both sides who the other is. The dialer
// also names one of these protocols in it (ALPN), so the acceptor knows what the connection is for.
// A number rises when the format changes.
const (
	protocolRaft  = "fencekv-raft-2"
	protocolCalls = "fencekv-calls-1"
	protocolHTTP  = "fencekv-http-1"

	protocolPipeline = "fencekv-raft-pipeline-1"
)

// Then the dialer says which cluster it belongs to, and the acceptor answers with one byte. Nothing
// else is read before that.
//
//	dialer:    | length | cluster ID |
//	acceptor:  | verdict |
//
// Only the leader can be sure that a node is no member any more. It says so to a dialer that knows
// the cluster ID.
const (
	verdictWelcome byte = 1
	verdictRefused byte = 2
	verdictRemoved byte = 3 // the leader says that the dialer is no member any more

	maxClusterID = 128 // bytes
)

var (
	errRefused   = errors.New("refused by the node")
	errWrongNode = errors.New("another node responds at this address")
)

// ErrRemoved is the answer of a leader to a node that is no member any more.
var ErrRemoved = errors.New("removed from the cluster, its leader says")

func writeClusterID(w io.Writer, id string) error {
	if len(id) > maxClusterID {
		return fmt.Errorf("cluster ID of %d bytes is longer than %d", len(id), maxClusterID)
	}
	_, err := w.Write(append([]byte{byte(len(id))}, id...))
	return err
}

func readClusterID(r io.Reader) (string, error) {
	var length [1]byte
	if _, err := io.ReadFull(r, length[:]); err != nil {
		return "", err
	}
	if length[0] > maxClusterID {
		return "", fmt.Errorf("cluster ID of %d bytes is longer than %d", length[0], maxClusterID)
	}
	id := make([]byte, length[0])
	_, err := io.ReadFull(r, id)
	return string(id), err
}

// readVerdict returns nil if the acceptor lets the dialer in.
func readVerdict(r io.Reader) error {
	var verdict [1]byte
	if _, err := io.ReadFull(r, verdict[:]); err != nil {
		return err
	}
	switch verdict[0] {
	case verdictWelcome:
		return nil
	case verdictRemoved:
		return ErrRemoved
	}
	return errRefused
}
