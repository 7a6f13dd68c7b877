// Package bulk writes and deletes large files beside a log, so that the log's syncs don't wait for them. The disk gets
// such work in small steps, with rests in between. The busier the log is, the less the work holds back, because a
// snapshot must keep up with it.
package bulk

import (
	"sync"
	"time"
)

const (
	// stepTime is the least time for a step and the rest after it. So a slow step needs no rest.
	stepTime = 4 * time.Millisecond

	// lead is how many times as fast as the log the work may be in any case.
	lead = 8
)

// Pace knows how busy the log is. For a nil Pace it is idle.
type Pace struct {
	mu     sync.Mutex
	total  int64
	second time.Time // when the current one began
	// The bytes of the current second, and of the one before.
	current, previous int64
}

// NoteLogged must be called for each write of the log.
func (p *Pace) NoteLogged(bytes int) {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.advance()
	p.total, p.current = p.total+int64(bytes), p.current+int64(bytes)
}

// logged returns all bytes that the log has written, and about those of the last second.
func (p *Pace) logged() (total, perSecond int64) {
	if p == nil {
		return 0, 0
	}
	p.mu.Lock()
	defer p.mu.Unlock()
	p.advance()
	return p.total, max(p.current, p.previous)
}

func (p *Pace) advance() {
	switch since := time.Since(p.second); {
	case since >= 2*time.Second:
		p.second, p.current, p.previous = time.Now(), 0, 0
	case since >= time.Second:
		p.second, p.current, p.previous = p.second.Add(time.Second), 0, p.current
	}
}

// rest leaves the disk to the log after a step of so many bytes.
func (p *Pace) rest(began time.Time, bytes int64) {
	if _, perSecond := p.logged(); perSecond > 0 {
		time.Sleep(min(stepTime, time.Duration(bytes)*time.Second/time.Duration(lead*perSecond)) - time.Since(began))
	}
}
