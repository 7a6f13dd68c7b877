package admin

import (
	"io"
	"maps"
	"net/http"
	"net/netip"
	"sync"
	"time"

	"github.com/fencekv/fencekv/fsm"
	"github.com/fencekv/fencekv/httpapi/internal/call"
	"github.com/fencekv/fencekv/httpapi/internal/problem"
	"github.com/fencekv/fencekv/httpapi/wire"
)

const (
	// retryWindow is more than the longest pause between two tries of 0.2.0.
	retryWindow = 5 * time.Second
	// hangUpTime is how long a caller that repeats its download gets to hang up after the format.
	hangUpTime = 500 * time.Millisecond
)

// 0.2.0 prints a last sentence that begins with "Use" in place of its own advice.
var errOldCommand = &problem.Problem{
	Code:   wire.CodeImageNewer,
	Detail: "the backups of this cluster have a format that fencekv 0.2.0 can't read. Use fencekv 0.3.0 or later to make the backup",
}

// oldBackups stops fencekv backup of 0.2.0. That hangs up when it reads a format above 1, and tries
// again for 15 minutes. Its request is the same as that of 0.3.0, so only hanging up gives it away:
//
//  1. The first download is an ordinary one.
//  2. If the caller is back at once, the node pauses after the format.
//  3. If it hangs up in that pause, its next request is refused.
type oldBackups struct {
	mu     sync.Mutex // guards the field below
	recent map[downloader]download
}

type downloader struct {
	address   netip.Addr
	principal string
}

type download struct {
	at     time.Time
	hungUp bool // after the format
}

// check refuses the old command. For other callers it returns where to write the backup.
func (o *oldBackups) check(to downloadWriter, c *call.Call, state *fsm.State) (io.Writer, error) {
	if state.Level() == fsm.Level1 || c.Method != http.MethodGet || !call.IsUnnamedGoProgram(c.Request) || c.Header.Get("Accept") != "" {
		return to, nil
	}
	who := downloader{call.AddressOf(c.Request), c.Who.Principal}
	switch last, repeats := o.note(who, false); {
	case last.hungUp:
		return nil, errOldCommand
	case !repeats:
		return to, nil
	}
	return &pausingWriter{Writer: to, pause: func() {
		to.control.Flush()
		select {
		case <-c.Context().Done():
			o.note(who, true)
		case <-time.After(hangUpTime):
		}
	}}, nil
}

// note replaces what is known about the latest download of who, and returns that.
func (o *oldBackups) note(who downloader, hungUp bool) (last download, known bool) {
	o.mu.Lock()
	defer o.mu.Unlock()
	maps.DeleteFunc(o.recent, func(_ downloader, d download) bool { return time.Since(d.at) > retryWindow })
	if o.recent == nil {
		o.recent = make(map[downloader]download)
	}
	last, known = o.recent[who]
	o.recent[who] = download{time.Now(), hungUp}
	return last, known
}

// pausingWriter calls pause after its first write, which has the format of a backup.
type pausingWriter struct {
	io.Writer
	pause func()
	once  sync.Once
}

// Write implements io.Writer.
func (p *pausingWriter) Write(b []byte) (int, error) {
	defer p.once.Do(p.pause)
	return p.Writer.Write(b)
}
