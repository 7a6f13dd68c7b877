package server

import (
	"container/heap"
	"container/list"
	"net/netip"
	"time"
)

const (
	// staleAfter is the wait from which an address that loses hellos is served newest first.
	staleAfter = 500 * time.Millisecond
	// maxRemembered limits the addresses that keep their place while none of their hellos waits.
	maxRemembered = 1 << 16
)

// handshakeQueue decides whose TLS handshake is next. The zero value is empty. Three lanes take turns:
//
//  1. The addresses, one after the other. One whose client gave up keeps its place for the next try.
//  2. The same for trusted proxies, because each speaks for many clients.
//  3. The newest hello of an address that has no other connection, and has not just lost a hello. So a
//     probe need not wait for a thousand addresses. Such a hello is in one of the other lanes, too.
type handshakeQueue struct {
	waiting int // hellos
	senders map[netip.Prefix]*sender
	places  uint64 // that have been given out

	lane             int // is next
	clients, proxies senderHeap
	express          list.List // of *hello, the oldest first
}

const (
	clientLane = iota
	proxyLane
	expressLane
	lanes
)

// origin says where a hello comes from.
type origin struct {
	network netip.Prefix
	isProxy bool
	isAlone bool // no other connection from there is open
}

// hello is a handshake that waits for its turn.
type hello struct {
	arrived   time.Time
	hasHungUp func() bool
	decided   chan error // gets nil when its turn begins

	sender              *sender
	inSender, inExpress *list.Element // nil while it is not there
}

func (w *hello) isWaiting() bool { return w.inSender != nil }

// sender is an address whose hellos wait, or whose last one was dropped.
type sender struct {
	network netip.Prefix
	lane    *senderHeap
	index   int       // in lane, while it has hellos
	place   uint64    // the lowest is next
	hellos  list.List // of *hello, the oldest first
	lostAt  time.Time // when a hello was last dropped
}

func (q *handshakeQueue) add(w *hello, from origin) {
	s := q.senders[from.network]
	if s == nil {
		s = q.addSender(from)
		if from.isAlone {
			w.inExpress = q.express.PushBack(w)
		}
	}
	w.sender = s
	w.inSender = s.hellos.PushBack(w)
	if s.hellos.Len() == 1 {
		heap.Push(s.lane, s)
	}
	q.waiting++
}

func (q *handshakeQueue) addSender(from origin) *sender {
	s := &sender{network: from.network, lane: &q.clients, place: q.lastPlace()}
	if from.isProxy {
		s.lane = &q.proxies
	}
	if q.senders == nil {
		q.senders = make(map[netip.Prefix]*sender)
	}
	q.senders[from.network] = s
	return s
}

func (q *handshakeQueue) lastPlace() uint64 {
	q.places++
	return q.places
}

// next returns the hello to serve or drop now. The queue must not be empty.
func (q *handshakeQueue) next() *hello {
	for ; ; q.lane = (q.lane + 1) % lanes {
		switch {
		case q.lane == clientLane && len(q.clients) > 0:
			return q.clients[0].next()
		case q.lane == proxyLane && len(q.proxies) > 0:
			return q.proxies[0].next()
		case q.lane == expressLane && q.express.Len() > 0:
			return q.express.Back().Value.(*hello)
		}
	}
}

// next returns the oldest hello, unless the address sends more than the node can serve in time. Then the
// oldest are about to give up, and the newest will still be there when its handshake is done.
func (s *sender) next() *hello {
	oldest := s.hellos.Front().Value.(*hello)
	if time.Since(s.lostAt) < handshakeWait && time.Since(oldest.arrived) > staleAfter {
		return s.hellos.Back().Value.(*hello)
	}
	return oldest
}

// serve removes the result of next. Its lane and its address have had their turn.
func (q *handshakeQueue) serve(w *hello) {
	q.lane = (q.lane + 1) % lanes
	q.remove(w)
	s := w.sender
	if s.hellos.Len() == 0 {
		delete(q.senders, s.network)
		return
	}
	s.place = q.lastPlace()
	heap.Fix(s.lane, s.index)
}

// drop removes a hello that gets no turn.
func (q *handshakeQueue) drop(w *hello) {
	q.remove(w)
	s := w.sender
	s.lostAt = time.Now()
	if s.hellos.Len() == 0 && len(q.senders) > maxRemembered {
		delete(q.senders, s.network)
	}
}

func (q *handshakeQueue) remove(w *hello) {
	s := w.sender
	s.hellos.Remove(w.inSender)
	if s.hellos.Len() == 0 {
		heap.Remove(s.lane, s.index)
	}
	if w.inExpress != nil {
		q.express.Remove(w.inExpress)
	}
	w.inSender, w.inExpress = nil, nil
	q.waiting--
	if q.waiting == 0 {
		q.senders = nil // the node has caught up, so old places mean nothing
	}
}

// senderHeap implements heap.Interface.
type senderHeap []*sender

func (h senderHeap) Len() int           { return len(h) }
func (h senderHeap) Less(i, j int) bool { return h[i].place < h[j].place }

func (h senderHeap) Swap(i, j int) {
	h[i], h[j] = h[j], h[i]
	h[i].index, h[j].index = i, j
}

func (h *senderHeap) Push(x any) {
	s := x.(*sender)
	s.index = len(*h)
	*h = append(*h, s)
}

func (h *senderHeap) Pop() any {
	last := len(*h) - 1
	s := (*h)[last]
	(*h)[last] = nil
	*h = (*h)[:last]
	return s
}
