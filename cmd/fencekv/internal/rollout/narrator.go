package rollout

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"strings"
	"sync/atomic"
	"time"

	"github.com/fencekv/fencekv/cmd/fencekv/internal/cli"
	"github.com/fencekv/fencekv/cmd/fencekv/internal/term"
	"github.com/fencekv/fencekv/cmd/fencekv/internal/trees"
	"github.com/fencekv/fencekv/configuration/rollouts/records"
	"github.com/fencekv/fencekv/configuration/steering"
	"github.com/fencekv/fencekv/httpapi/wire"
)

const (
	logInterval    = 5 * time.Second
	namedConsumers = 5 // in a message
)

// narrator says what a pipeline does, and why. It decides nothing, and reads from the store only for its messages.
type narrator struct {
	*setup
	record *records.Record     // of the pipeline
	task   string              // what the run waits for, unless that follows from the record
	last   *wire.RolloutStatus // with which the job has confirmed a stage

	label    atomic.Pointer[func() string] // of the progress line, which another goroutine draws
	logged   string                        // the last label in a log, which has no progress line
	loggedAt time.Time

	seen map[life]wire.Consumer // during stages, or if trials are repeated

	// What the user has been told:
	unseen           unseenWarnings
	stage            int64     // the last one that has begun
	bakeBeganMs      int64     // as in the record
	bakeBegan        time.Time // by the clock of this machine; zero before the bake of this stage
	admitted         uint64    // records.Stages.Chosen
	successors       int
	toldOfStop       bool // in this stage
	toldOfRepeat     bool
	toldOfChecks     bool // which services have health checks
	toldOfNoCanary   bool
	toldOfFlapping   bool
	toldOfCorrection bool
}

// begin is called once the store has the record.
func (n *narrator) begin(ctx context.Context, record *records.Record, before *wire.RolloutStatus) {
	n.record = record
	n.warnOfUnseen(before)
	n.noteConsumers(ctx)
	n.warnOfObstacles(ctx)
	n.announceStage()
}

func (n *narrator) announceStage() {
	if st := n.record.Stages; st != nil && st.Number != n.stage {
		n.stage, n.bakeBegan, n.toldOfStop = st.Number, time.Time{}, false
		fmt.Fprintln(n.app.Stderr, describeStage(&st.Stage))
	}
}

// showProgress shows the progress line until done is called.
func (n *narrator) showProgress() (done func()) {
	n.setLabel("")
	n.loggedAt = time.Now()
	return n.app.Progress.ShowFunc(func() string { return (*n.label.Load())() })
}

func (n *narrator) setLabel(text string) { n.label.Store(new(func() string { return text })) }

// tell is called for each status of a rollout that is under way, together with the record of that moment.
func (n *narrator) tell(ctx context.Context, s *wire.RolloutStatus) {
	n.announceStage()
	n.tellOfAdmissions(ctx, s)
	n.tellOfEnds(ctx, s)
	n.warnOfFlapping(s.Flapping)
	if b := n.record.Bake; b != nil && b.BeganMs != n.bakeBeganMs {
		n.bakeBeganMs, n.bakeBegan = b.BeganMs, time.Now()
		fmt.Fprintf(n.app.Stderr, "%s, baking for %s\n", n.describeForScreen(s), n.bake)
		n.describeAudience(ctx, s)
	}
	if !n.isBaking(s) && n.record.Question == "" {
		n.showWait(s)
		return
	}
	n.logged, n.loggedAt = "", time.Now()
	if n.record.Bake == nil {
		n.setLabel("checking")
		return
	}
	n.noteCorrection(s)
	n.showBake()
}

// isBaking reports whether the open stage bakes, and waits for no consumer. It doesn't wait for recycled workers.
func (n *narrator) isBaking(s *wire.RolloutStatus) bool {
	return n.record.Bake != nil && s.Counts.Trying <= steering.CountStarting(s) && steering.Unfilled(s) == 0
}

// tellOfEnd is called when the open stage has passed its check.
func (n *narrator) tellOfEnd(ctx context.Context, s *wire.RolloutStatus) {
	n.last = s
	switch n.record.Question {
	case records.StageIsFilled:
		n.describeAudience(ctx, s)
	case records.StageIsIdle:
		fmt.Fprintln(n.app.Stderr, "this stage adds no consumer, so it needs no bake")
	case records.StagesHurt:
		cli.Notef(n.app, "the canaries have recovered with the change, and the other consumers still fail, so all get the change now\n")
	}
}

// showWait says what the pipeline waits for. s is nil if no node has answered.
func (n *narrator) showWait(s *wire.RolloutStatus) {
	label := n.nameTask() + ": " + cli.WaitingForCluster
	if s != nil {
		label = n.nameTask() + n.nameCanaries(s) + ": " + n.describeForScreen(s)
	}
	n.setLabel(label)
	if n.app.Progress == nil && label != n.logged && time.Since(n.loggedAt) > logInterval {
		n.logged, n.loggedAt = label, time.Now()
		fmt.Fprintln(n.app.Stderr, label)
	}
}

func (n *narrator) showBake() {
	task, end := "baking", n.bakeBegan.Add(n.bake)
	if st := n.record.Stages; st != nil {
		task = fmt.Sprintf("baking stage %d of %d", st.Number, len(st.Sizes)+1)
	}
	n.label.Store(new(func() string { return fmt.Sprintf("%s: %s left", task, max(0, time.Until(end)).Round(time.Second)) }))
}

func (n *narrator) nameTask() string {
	switch {
	case n.task != "":
		return n.task
	case n.record.StoredPhase == wire.PhaseBaking:
		return "baking"
	case n.record.HasStagesLeft():
		return trees.DescribeStage(&n.record.Stages.Stage)
	}
	return "rolling out"
}

// tellOfAdmissions warns of a stage that protects less than it seems to.
func (n *narrator) tellOfAdmissions(ctx context.Context, s *wire.RolloutStatus) {
	st := n.record.Stages
	if st == nil {
		return
	}
	if len(st.Successors) != n.successors { // a successor may be new, and may stop
		n.successors = len(st.Successors)
		n.noteConsumers(ctx)
	}
	if !n.record.HasStagesLeft() {
		return
	}
	if s.Stages.NoCanary > 0 && !slices.Contains(st.Sizes, wire.StageEach) && !n.toldOfNoCanary {
		n.warnOfNoCanary(s.Stages)
	}
	isFirst := n.admitted == 0 && st.Chosen != 0 && len(n.changes) > 0
	isSmallest := st.Sizes[0] == wire.StageEach // a smaller stage would leave a service out
	if isFirst && st.Places >= s.Stages.Consumers && !isSmallest {
		cli.Notef(n.app, "warning: the first stage already gives the change to all consumers that it affects\n")
	}
	n.admitted = st.Chosen
}

// tellOfEnds says why a stage takes longer after a process has ended.
func (n *narrator) tellOfEnds(ctx context.Context, s *wire.RolloutStatus) {
	if t := s.Stages.Trials; t != nil && t.BakeFrom != 0 && !n.toldOfRepeat {
		n.toldOfRepeat = true
		n.announceRepeat(ctx, t)
	}
	if name := steering.FindStopped(s, n.bake, n.bakeBegan, time.Now()); name != "" && !n.toldOfStop {
		n.toldOfStop = true
		cli.Notef(n.app, "%s has stopped, so the stage waits until its service has been healthy for %s, or has ended altogether. "+
			"Otherwise the change is undone after %s\n", term.Printable(name), n.bake, n.timeout+n.bake)
	}
}

func (n *narrator) warnOfNoCanary(p *wire.StageProgress) {
	n.toldOfNoCanary = true
	sizes := term.Printable(strings.Join(n.record.Stages.Sizes, ", "))
	advice := n.advise("To give every service a canary", "stages", "[each, "+sizes+"]")
	cli.Notef(n.app, "warning: this stage has no canary for %s, such as that of %s%s\n",
		term.CountOf(int(p.NoCanary), "service"), term.Printable(p.NoCanaryFor), advice)
}

// announceRepeat says who has ended. Nodes name a consumer only until it is replaced.
func (n *narrator) announceRepeat(ctx context.Context, t *wire.Trials) {
	who := term.Printable(t.UnfilledFor)
	if t.UnfilledFor == "" {
		names, _ := n.findEnded(ctx)
		who = cmp.Or(joinNames(names), "a consumer")
	}
	cli.Notef(n.app, "%s ended without reporting a failure. The change may not be to blame, so another process tries it\n", who)
}

// describeProgress says how many consumers are healthy. While a stage holds others back, it counts its own.
func describeProgress(s *wire.RolloutStatus) string {
	text := trees.DescribeCounts(s.Counts)
	if n := s.Stages; n != nil && s.HeldBy == s.Prefix {
		text = fmt.Sprintf("%d of %s in this stage healthy, %d in later stages", n.Healthy, term.CountOf(int(n.Admitted), "consumer"), n.Consumers-n.Admitted)
	}
	return text + describeUnfilled(s)
}

// describeUnfilled returns a text such as ", waiting for a replacement of 1 consumer (web1)", or "".
func describeUnfilled(s *wire.RolloutStatus) string {
	n := steering.Unfilled(s)
	if n == 0 {
		return ""
	}
	name := term.Printable(s.Stages.Trials.UnfilledFor)
	return fmt.Sprintf(", waiting for a replacement of %s%s", term.CountOf(n, "consumer"), term.Mark(name != "", " ("+name+")"))
}

// namesOf returns the first consumers in some states, in parentheses after a space.
func namesOf(s *wire.RolloutStatus, states ...string) string {
	var names []string
	for _, c := range s.Consumers {
		if slices.Contains(states, c.State) {
			names = append(names, term.Printable(c.Name))
		}
	}
	return term.Mark(names != nil, " ("+strings.Join(names, ", ")+")")
}
