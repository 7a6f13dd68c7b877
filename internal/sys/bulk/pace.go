// Package bulk writes and deletes large files beside a log, so that the log's syncs don't wait for them. The disk gets
// such work in small steps, with rests in between. The busier the log is, the less the work holds back, because a
// snapshot must keep up with it.
package bulk

import (
	"os"
	"sync"
	"sync/atomic"
	"time"
)

const (
	// stepTime is the least time for a step and the rest after it.
	stepTime = 4 * time.Millisecond

	// A slow step shows that the disk or the processor is short, so an equal rest follows (make bench NAME=large).
	// One that takes longer than longestRest has rather waited for its source.
	longestRest = 50 * time.Millisecond

	// lead is how many times as fast as the log the work may be in any case.
	lead = 2
)

// Pace knows how busy the log is. A nil Pace changes nothing, and no Pace changes the work on other disks.
type Pace struct {
	device uint64      // of the log
	hurry  atomic.Bool // somebody waits for freed

	mu     sync.Mutex    // guards the rest
	held   []*os.File    // whose blocks are to be freed
	freed  chan struct{} // closed when they are; nil if there are none
	total  int64
	second time.Time // when the current one began
	// The bytes of the current second, and of the one before.
	current, previous int64
}

// NewPace returns the Pace for a log in dir, or nil if its file system can't be paced.
func NewPace(dir string) *Pace {
	file, err := os.Open(dir)
	if err != nil {
		return nil
	}
	defer file.Close()
	device := deviceOf(dir)
	if device == 0 || !canPace(file) {
		return nil
	}
	return &Pace{device: device}
}

func (p *Pace) sharesDisk(path string) bool { return p != nil && deviceOf(path) == p.device }

// NoteLogged must be called for each write of the log.
func (p *Pace) NoteLogged(bytes int) {
	if p == nil {
		return
	}
	p.mu.Lock()
	defer p.mu.Unlock()
	p.advance()
	p.total, p.current = p.total+int64(bytes), p.current+int64(bytes)
}

// logged returns all bytes that the log has written, and about those of the last second.
func (p *Pace) logged() (total, perSecond int64) {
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
	_, perSecond := p.logged()
	if perSecond == 0 {
		return
	}
	step := time.Since(began)
	wanted := max(stepTime-step, min(step, longestRest))
	allowed := time.Duration(bytes)*time.Second/time.Duration(lead*perSecond) - step
	time.Sleep(min(wanted, allowed))
}
