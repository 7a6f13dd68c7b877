package transport

import (
	"bufio"
	"context"
	"io"
	"net"
	"sync"
	"sync/atomic"
	"time"

	"github.com/hashicorp/raft"

	"github.com/fencekv/fencekv/internal/sys/memory"
)

// servePeer answers the calls of one connection until it breaks. held counts the bytes of
// payloads from that node, on all its connections.
func servePeer(conn net.Conn, from raft.ServerID, node Node, held *atomic.Int64) {
	ctx, cancel := context.WithCancel(context.Background())
	var tasks sync.WaitGroup
	defer tasks.Wait()
	defer cancel()
	out := newOutbox(conn)
	defer out.end()
	places := make(chan struct{}, MaxServedCalls)
	most := memory.Share(maxServedBytes, 16)
	r := bufio.NewReaderSize(conn, 64<<10)
	for {
		id, method, size, err := readCallHead(r)
		if err != nil {
			return
		}
		if held.Add(size) > most && size > smallCall {
			held.Add(-size)
			if _, err := r.Discard(int(size)); err != nil || !out.add(id, statusBusy, nil) {
				return
			}
			continue
		}
		payload, err := readSteadily(conn, r, size, out)
		if err != nil {
			held.Add(-size)
			return
		}
		places <- struct{}{}
		answer := func(reply []byte, err error) {
			status := statusAnswer
			if err != nil {
				status, reply = statusError, []byte(err.Error())
				reply = reply[:min(len(reply), maxCallError)]
			}
			if !out.add(id, status, reply) {
				_ = conn.Close() // the caller must not wait for this answer
			}
			held.Add(-size)
			<-places
		}
		// If there is nothing else to read, this goroutine writes an immediate answer itself.
		writes := size == 0 && r.Buffered() == 0 && out.hold()
		if method == methodPing {
			answer(nil, nil)
		} else if !node.StartPeer(method, payload, answer) {
			tasks.Go(func() { answer(node.ServePeer(ctx, from, method, payload)) })
		}
		if writes {
			out.flush(smallCall)
		}
	}
}

// readSteadily reads a payload from r, which buffers conn. It gives up if nothing arrives for
// answerLimit: an unfinished call must not hold memory for ever. A ping would wait behind the payload, so it
// sends answers to no call meanwhile.
func readSteadily(conn net.Conn, r *bufio.Reader, size int64, out *outbox) ([]byte, error) {
	payload := make([]byte, size)
	if int64(r.Buffered()) >= size { // most calls are small
		_, err := io.ReadFull(r, payload)
		return payload, err
	}
	for rest, pulsed := payload, time.Now(); len(rest) > 0; {
		if time.Since(pulsed) >= pulseEvery {
			pulsed = time.Now()
			out.add(0, statusAnswer, nil)
		}
		if err := conn.SetReadDeadline(time.Now().Add(answerLimit)); err != nil {
			return nil, err
		}
		n, err := r.Read(rest)
		if err != nil {
			return nil, err
		}
		rest = rest[n:]
	}
	return payload, conn.SetReadDeadline(time.Time{})
}
