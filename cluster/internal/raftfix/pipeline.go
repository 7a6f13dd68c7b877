package raftfix

import (
	"bufio"
	"context"
	"errors"
	"net"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/hashicorp/raft"
)

// maxUnconfirmed is how many entries may be on their way to one member. It keeps so many in memory until it applies
// them. MaxGroupBytes limits their bytes.
const maxUnconfirmed = 4096

var (
	errMemberGone      = errors.New("the member has moved or was removed")
	errSendingSnapshot = errors.New("the member gets a snapshot")
)

// pipeline sends the log to one member in one term, in order, over one connection. See pipelines.
type pipeline struct {
	node   *Raft
	to     raft.ServerID
	at     raft.ServerAddress
	header raft.RPCHeader
	term   uint64
	opened time.Time

	ctx       context.Context
	close     context.CancelCauseFunc
	work      chan struct{} // wakes run; holds one
	responded chan struct{} // wakes await; holds one
	stirred   chan struct{} // wakes rest; holds one
	beaten    atomic.Bool   // the member has answered a heartbeat since rest last looked

	// Guarded by mu.
	mu        sync.Mutex
	connected bool
	offered   []*raft.Log // the newest entries, which may not be in the log yet
	sent      LogEnd      // zero until Raft's first call says where to begin
	stored    uint64      // the last entry that the member has confirmed
	calls     []sentCall  // without a response, the oldest first
	entries   int         // of calls
	bytes     int         // of calls
	responses uint64
	probe     bool // Raft waits for a response, so a call is due even without entries
}

type sentCall struct {
	last           uint64
	entries, bytes int
	at             time.Time
}

func wake(c chan<- struct{}) {
	select {
	case c <- struct{}{}:
	default:
	}
}

func (p *pipeline) offer(entries []*raft.Log) {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.offered = entries
	wake(p.work)
}

// await takes the place of one of Raft's calls. It waits until the member has all of q, or an entry that a commit
// waits for. It removes the other entries from q, and Raft continues after the last one that it finds there. An earlier
// return would only make Raft read them again. A call without entries waits for any response.
//
// It returns false if q must be sent after all.
func (p *pipeline) await(q *raft.AppendEntriesRequest) bool {
	p.mu.Lock()
	defer p.mu.Unlock()
	if !p.connected || q.PrevLogEntry == 0 {
		return false
	}
	if p.sent.Index == 0 {
		p.sent = LogEnd{Term: q.PrevLogTerm, Index: q.PrevLogEntry}
	}
	last := lastIndex(q)
	if p.probe = len(q.Entries) == 0 && len(p.calls) == 0; p.probe || p.sent.Index < last {
		wake(p.work)
	}
	wanted, before := min(last, max(q.PrevLogEntry, q.LeaderCommitIndex)+1), p.responses
	for p.stored < wanted || len(q.Entries) == 0 && p.responses == before {
		if p.ctx.Err() != nil {
			if p.stored > q.PrevLogEntry && len(q.Entries) > 0 {
				break
			}
			p.connected = false
			return false
		}
		p.mu.Unlock()
		select {
		case <-p.responded:
		case <-p.ctx.Done():
		}
		p.mu.Lock()
	}
	q.Entries = q.Entries[:min(p.stored, last)-q.PrevLogEntry]
	return true
}

// run connects and sends, until something fails.
func (p *pipeline) run() error {
	if err := p.check(); err != nil {
		return err
	}
	conn, err := p.node.cfg.Port.DialPipeline(p.ctx, p.to, p.at, p.waits)
	if err != nil {
		return err
	}
	go func() { p.close(p.readResponses(conn)) }()
	p.mu.Lock()
	p.connected = true
	p.mu.Unlock()

	// Readers on the member wait until it knows what is committed. Usually the next entries tell it.
	var (
		told uint64
		tell <-chan time.Time
	)
	for w := bufio.NewWriterSize(conn, pipelineBuffer); ; {
		overdue := false
		select {
		case <-p.work:
		case <-tell:
			overdue, tell = true, nil
		case <-p.ctx.Done():
			return nil
		}
		q, due, err := p.nextCall()
		if err != nil {
			return err
		}
		if due || overdue && q.LeaderCommitIndex > told {
			if err := p.send(w, q); err != nil {
				return err
			}
			told = q.LeaderCommitIndex
		}
		if tell == nil && told < lastIndex(q) {
			tell = time.After(p.node.cfg.RTT)
		}
	}
}

// check returns why the pipeline may neither send nor believe a response any more.
func (p *pipeline) check() error {
	if p.node.raft.Load().State() != raft.Leader {
		return errFormerLeader
	}
	if !p.node.Has(p.to) || p.node.hooks.AddressOf(p.to) != p.at {
		return errMemberGone
	}
	return p.node.checkLeads(p.term)
}

func (p *pipeline) waits() bool {
	p.mu.Lock()
	defer p.mu.Unlock()
	return len(p.calls) > 0
}

// nextCall returns a call with all unsent entries that there is space for, and whether somebody waits for it.
func (p *pipeline) nextCall() (q *raft.AppendEntriesRequest, due bool, err error) {
	p.mu.Lock()
	sent, offered, entries, bytes, probe := p.sent, p.offered, p.entries, p.bytes, p.probe
	p.mu.Unlock()
	r := p.node.raft.Load()
	q = &raft.AppendEntriesRequest{RPCHeader: p.header, Term: p.term, PrevLogEntry: sent.Index, PrevLogTerm: sent.Term}
	for next, logged := sent.Index+1, r.LastIndex(); sent.Index > 0 && hasSpace(entries+len(q.Entries), bytes); next++ {
		entry := entryAt(offered, next)
		if entry == nil {
			if next > logged {
				break
			}
			entry = new(raft.Log)
			if err := p.node.cfg.Stores.Log.GetLog(next, entry); err != nil {
				return nil, false, err
			}
		}
		q.Entries, bytes = append(q.Entries, entry), bytes+len(entry.Data)
	}
	if len(q.Entries) > 0 && !hasSpace(entries+len(q.Entries), bytes) {
		wake(p.work) // a response may have made space meanwhile
	}
	q.LeaderCommitIndex = r.CommitIndex()
	limitCommit(q)
	return q, probe || len(q.Entries) > 0, nil
}

func hasSpace(entries, bytes int) bool { return entries < maxUnconfirmed && bytes < MaxGroupBytes }

func entryAt(entries []*raft.Log, index uint64) *raft.Log {
	if len(entries) == 0 || index < entries[0].Index || index > entries[len(entries)-1].Index {
		return nil
	}
	return entries[index-entries[0].Index]
}

func (p *pipeline) send(w *bufio.Writer, q *raft.AppendEntriesRequest) error {
	p.node.addMark(q) // before check, which covers all that was read from the log
	if err := p.check(); err != nil {
		return err
	}
	call := sentCall{last: lastIndex(q), entries: len(q.Entries), bytes: sizeOf(q.Entries), at: time.Now()}
	p.mu.Lock()
	if call.entries > 0 {
		p.sent = LogEnd{Term: q.Entries[call.entries-1].Term, Index: call.last}
	}
	p.calls, p.entries, p.bytes, p.probe = append(p.calls, call), p.entries+call.entries, p.bytes+call.bytes, false
	p.mu.Unlock()
	return writeCall(w, q)
}

func (p *pipeline) readResponses(conn net.Conn) error {
	for {
		accepted, err := readResponse(conn)
		if err == nil {
			err = p.check()
		}
		if err != nil {
			return err
		}
		if accepted == 0 {
			p.node.noteWork(p.to)
			continue
		}
		joined, err := p.confirm(accepted)
		if err != nil {
			return err
		}
		p.node.timers.noteContact(p.to)
		p.node.noteStored(p.to, joined)
	}
}

// confirm notes that the member has accepted so many more calls, and returns them as one.
func (p *pipeline) confirm(count int) (joined sentCall, err error) {
	p.mu.Lock()
	defer p.mu.Unlock()
	if count > len(p.calls) {
		return joined, errors.New("the member has confirmed more calls than it got")
	}
	if !hasSpace(p.entries, p.bytes) {
		wake(p.work)
	}
	for _, call := range p.calls[:count] {
		joined = sentCall{last: call.last, entries: joined.entries + call.entries, bytes: joined.bytes + call.bytes, at: call.at}
	}
	p.entries, p.bytes = p.entries-joined.entries, p.bytes-joined.bytes
	p.calls, p.stored = slices.Delete(p.calls, 0, count), joined.last
	p.responses++
	wake(p.responded)
	return joined, nil
}
