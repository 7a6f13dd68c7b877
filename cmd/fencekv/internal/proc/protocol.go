package proc

import (
	"syscall"
	"time"
)

// These are the messages between fencekv and a keeper. fencekv sends one plan, and then orders. The
// keeper sends a report after the start, and whenever that changes.
//
// On macOS an upgrade can give a running fencekv a newer keeper, so the plan says what fencekv supports.

// plan says what the keeper starts.
type plan struct {
	Path        string
	Argv, Env   []string
	MayBeScript bool
	Ignored     []syscall.Signal
	ShareGroup  bool   // the command stays in the process group of fencekv
	Deadline    moment // of the lease; 0 if there is none
	AskDeadline bool   // see report.Asking
	Grace       time.Duration
	Scratch     string
}

type order struct {
	Kind   orderKind
	Signal Signal
	At     moment
}

type orderKind int

const (
	orderSignal  orderKind = iota // see Work.Signal
	orderDismiss                  // see Work.Dismiss
	orderEnd                      // see Work.End; SIGKILL follows At
	orderRenew                    // the lease now ends At
	orderLeave                    // see Work.Close
)

// report is the state of the work.
type report struct {
	// Asking says that the keeper waits for an orderRenew before it starts the command. Its own start can
	// take so long that the plan's deadline is outdated.
	Asking bool

	Errno    syscall.Errno // why the command could not start
	OwnGroup int           // the process group that was made for the command, or 0
	Stage    stage

	Code   int            // with which the command exited
	Signal syscall.Signal // that ended it instead

	Expired      bool // the keeper has heard of no renewal in time
	Survivors    bool
	KeeperKilled bool // set by fencekv
}

// stage says how much of the work is left. See the channels of Work.
type stage int

const (
	stageRunning stage = iota
	stageEnded
	stageFinished
	stageGone
)

// moment is a reading of the system's monotonic clock. Unlike a time.Time it means the same in
// another process, and unlike a duration it stays true while a message waits.
type moment int64

// momentOf converts t. If this process is stopped meanwhile, the result is too early, never too late.
func momentOf(t time.Time) moment {
	begin := now()
	return max(1, begin.add(time.Until(t)))
}

func (m moment) add(d time.Duration) moment { return m + moment(d) }
