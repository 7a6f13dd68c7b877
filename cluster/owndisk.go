package cluster

import (
	"fmt"
	"math"
	"sync/atomic"

	"github.com/hashicorp/go-hclog"

	"github.com/fencekv/fencekv/fsm/codec"
	"github.com/fencekv/fencekv/internal/sys/platform"
	"github.com/fencekv/fencekv/internal/trouble"
)

// ownDisk finds out whether this node has its files, and space for more. diskGuard decides what follows.
//
// The free space need not show a quota, and the mark may be 0. So a node also counts as full from an append that has
// failed, until it can reserve space again. Clients' writes can't test that, because each failure costs an election.
type ownDisk struct {
	name     string // of this node
	log      hclog.Logger
	troubles *trouble.Set

	freeSpace  func() (uint64, error)
	mark       uint64        // bytes of free space below which a node counts as full; 0 for never
	checkSpace func() error  // see storage.Stores; may be nil
	checkFiles func() error  // see watchFiles
	alarm      chan struct{} // asks for a measurement with checkSpace at once; holds one

	// Owned by the caller of measure.
	free      uint64
	belowMark bool

	refusal atomic.Pointer[error] // why the disk has no space for the log; nil if it has
	latest  atomic.Pointer[space] // the result of measure; nil before
}

// space is the free disk space of one node.
type space struct {
	name string
	free uint64 // bytes
	low  bool   // below the mark, or not yet a quarter above it again, or without space for the log
	lost bool   // its files are gone or replaced; free and low then mean nothing
}

// lostSpace is the free space by which a node says that it has lost its files.
const lostSpace = math.MaxUint64

// fits reports whether a node can store more.
func (s space) fits() bool { return !s.low && !s.lost }

// measure checks the files and the space, and publishes the result.
func (d *ownDisk) measure(alarmed bool) space {
	lost := d.checkFiles()
	d.troubles.Check(d.log.With("advice", trouble.FilesLost.Advice), trouble.FilesLost, "", lost)
	s := space{name: d.name, free: d.free, lost: lost != nil}
	if s.lost {
		// Failed appends are no sign of a full disk now, and a trial file would be in a directory that may be another's.
		d.troubles.End(trouble.DiskFull, "")
	} else {
		if alarmed || d.isRefusing() {
			d.updateRefusal()
		}
		if d.mark > 0 {
			d.measureFree()
		}
		s.free, s.low = d.free, d.belowMark || d.isRefusing()
	}
	d.latest.Store(&s)
	return s
}

// isRefusing reports whether the disk has no space for the log.
func (d *ownDisk) isRefusing() bool { return d.refusal.Load() != nil }

// updateRefusal finds out whether the disk has space for the log.
func (d *ownDisk) updateRefusal() {
	before := d.refusal.Load()
	var err error
	if d.checkSpace != nil {
		err = d.checkSpace()
	}
	if err != nil {
		d.refusal.Store(&err)
	} else {
		d.refusal.CompareAndSwap(before, nil) // unless an append has failed meanwhile
	}
	d.troubles.Check(d.log, trouble.DiskFull, "", err)
}

// measureFree keeps the last result if the free bytes cannot be measured.
func (d *ownDisk) measureFree() {
	free, err := d.freeSpace()
	d.troubles.Check(d.log, trouble.FreeSpace, "", err)
	if err != nil {
		return
	}
	below := free < d.mark || d.belowMark && free < d.mark+d.mark/4
	if below != d.belowMark {
		d.log.Warn("free space", "bytes", free, "low", below)
	}
	d.free, d.belowMark = free, below
}

// noteRefusal notes that an append has failed.
func (d *ownDisk) noteRefusal(err error) {
	if before := d.refusal.Swap(&err); before == nil {
		d.raiseAlarm()
	}
}

// noteOtherFull notes that another member has no space for its log. This node stores the same data, so it may be next.
func (d *ownDisk) noteOtherFull() {
	if !d.isRefusing() { // or two full nodes would wake each other without end
		d.raiseAlarm()
	}
}

func (d *ownDisk) raiseAlarm() {
	select {
	case d.alarm <- struct{}{}:
	default:
	}
}

// serve answers diskGuard.spaceOf.
func (d *ownDisk) serve() []byte {
	s := d.latest.Load()
	if s == nil {
		s = new(space)
	}
	if s.lost {
		s = &space{free: lostSpace, low: true}
	}
	var e codec.Encoder
	e.Uint(s.free)
	e.Bool(s.low)
	return e.Bytes
}

// freeSpace returns the bytes that a user without privileges may still write under dir.
func freeSpace(dir string) (uint64, error) {
	free, err := platform.FreeSpace(dir)
	if err != nil {
		return 0, fmt.Errorf("free space of %s: %w", dir, err)
	}
	return free, nil
}
