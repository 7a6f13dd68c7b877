package admit

import (
	"cmp"
	"context"
	"path"
	"sync"
	"sync/atomic"
	"time"
)

const (
	// maxDeliveries leaves a node quiet with two reports from each, so a large service meets no limit of requests.
	maxDeliveries = 256
	// deliveryTimeout is how long a consumer that has vanished keeps another one waiting.
	deliveryTimeout = time.Second
)

// deliveries passes a change to a fleet as fast as its reports are stored. If thousands got it at once, their reports
// and everybody's renewals would wait for seconds, and clients would take the node for frozen. A poll can wait
// instead, because its client expects no response.
//
// A delivery lasts from the moment that a poll may respond until its consumer has reported, or polls again.
type deliveries struct {
	places   chan struct{} // has a value for each delivery
	services oneAtATime    // lets one consumer of each wait for a place, so that they take turns
	waiting  atomic.Int64

	mu   sync.Mutex             // guards open
	open map[string]*time.Timer // by the key of the consumer's report
}

func newDeliveries() *deliveries {
	return &deliveries{places: make(chan struct{}, maxDeliveries), open: map[string]*time.Timer{}}
}

// BeginDelivery waits until the node has time for the reports of one more consumer, or until ctx ends. Without a
// principal, the folder of its report names its service.
func (g *Gate) BeginDelivery(ctx context.Context, principal, consumer string) {
	d := g.deliveries
	d.waiting.Add(1)
	defer d.waiting.Add(-1)
	leave, err := d.services.acquire(ctx, cmp.Or(principal, path.Dir(consumer)))
	if err != nil {
		return
	}
	defer leave()
	select {
	case d.places <- struct{}{}:
	case <-ctx.Done():
		return
	case <-g.draining.Done():
		return
	}
	d.mu.Lock()
	defer d.mu.Unlock()
	d.end(consumer) // it may have two polls
	d.open[consumer] = time.AfterFunc(deliveryTimeout, func() { g.EndDelivery(consumer) })
}

// EndDelivery lets the next consumer have its turn, if there is a delivery to this one.
func (g *Gate) EndDelivery(consumer string) {
	g.deliveries.mu.Lock()
	defer g.deliveries.mu.Unlock()
	g.deliveries.end(consumer)
}

// CountAsReport says that the request is about a consumer's report. Release then ends the delivery, unless the
// request only keeps the lease.
func (t *Ticket) CountAsReport(consumer string) {
	if t.class != Holder {
		t.consumer = consumer
	}
}

func (t *Ticket) endReport() {
	if t.consumer != "" {
		t.gate.EndDelivery(t.consumer)
		t.consumer = ""
	}
}

// end needs d.mu.
func (d *deliveries) end(consumer string) {
	if timeout := d.open[consumer]; timeout != nil {
		timeout.Stop()
		delete(d.open, consumer)
		<-d.places
	}
}
