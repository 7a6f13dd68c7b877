package lossy

import (
	"bufio"
	"net"
	"net/http"
	"sync"

	"github.com/fencekv/fencekv/httpapi/wire/link"
)

// faultyLink stands between a client's link and the node, and loses what the test asked for.
type faultyLink struct {
	http.ResponseWriter
	losses     *Losses
	unanswered sync.Map // IDs of the calls whose answer gets lost
}

// Hijack gives the node a pipe instead of the client's connection.
func (l *faultyLink) Hijack() (net.Conn, *bufio.ReadWriter, error) {
	conn, buffered, err := http.NewResponseController(l.ResponseWriter).Hijack()
	if err != nil {
		return nil, nil, err
	}
	ours, theirs := net.Pipe()
	client, node := link.NewConn(conn, buffered), link.NewConn(ours, ours)
	go relay(client, node, l.losesRequest)
	go relay(node, client, l.losesAnswer)
	// The node uses the writer only for its answer to the Upgrade.
	return theirs, bufio.NewReadWriter(bufio.NewReader(theirs), buffered.Writer), nil
}

// relay passes frames on until one is lost. Then it closes both connections.
func relay(from, to *link.Conn, loses func(link.Frame) bool) {
	defer from.Close()
	defer to.Close()
	defer to.Flush()
	for {
		f, err := from.Read()
		if err != nil || loses(f) {
			return
		}
		to.Send(f)
	}
}

func (l *faultyLink) losesRequest(f link.Frame) bool {
	var call link.Call
	var request link.Request
	if f.Kind == link.KindCall && call.Parse(f.Payload) == nil {
		request.Method, _ = call.Op.Route()
	} else if f.Kind != link.KindRequest || request.Parse(f.Payload) != nil {
		return false
	}
	lost, unanswered := l.losses.nextFault(request.Method)
	if unanswered {
		l.unanswered.Store(f.ID, true)
	}
	return lost
}

func (l *faultyLink) losesAnswer(f link.Frame) bool {
	_, lost := l.unanswered.Load(f.ID)
	return lost && f.Kind != link.KindCredit
}
