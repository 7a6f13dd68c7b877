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
	state  steering.State      // of the latest turn
	latest *wire.RolloutStatus // the last one that was read

	label    atomic.Pointer[func() string] // of the progress line, which another goroutine draws
	logged   string                        // the last label in a log, which has no progress line
	loggedAt time.Time

	seen map[life]wire.Consumer // during stages, or if trials are repeated

	// What the user has been told:
	unseen           unseenWarnings
	toldOfChecks     bool // which services have health checks
	toldOfNoCanary   bool
	toldOfFlapping   bool
	toldOfCorrection bool
}

// begin is called once the store has the record.
func (n *narrator) begin(ctx context.Context, first steering.State, before *wire.RolloutStatus) {
	n.state, n.latest = first, before
	n.warnOfUnseen(before)
	n.noteConsumers(ctx)
}

// showProgress shows the progress line until done is called.
func (n *narrator) showProgress() (done func()) {
	n.setLabel("")
	return n.app.Progress.ShowFunc(func() string { return (*n.label.Load())() })
}

func (n *narrator) setLabel(text string) { n.label.Store(new(func() string { return text })) }

// tell is called for each turn, before its step is performed.
func (n *narrator) tell(ctx context.Context, t turn) {
	n.state, n.latest = t.state, cmp.Or(t.status, n.latest)
	for _, note := range t.step.Notes {
		n.tellNote(ctx, note, t.status)
	}
	if t.status != nil && t.step.Failure == steering.NoFailure {
		n.warnOfFlapping(t.status.Flapping)
		n.noteCorrection(t)
	}
	if t.step.Action == steering.Admit && steering.Unfilled(t.status) > 0 { // a successor may be new, and may stop
		n.noteConsumers(ctx)
	}
	if t.step.Awaits() {
		n.showWait(t.status)
		return
	}
	n.logged, n.loggedAt = "", time.Now().Add(t.step.Pause)
	if t.state.Activity == steering.Baking && t.step.Action != steering.Bake {
		n.showBake()
	} else {
		n.setLabel(n.nameTask())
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
	task, end := "baking", n.state.BakeEnd()
	if st := n.state.Record.Stages; st != nil {
		task = fmt.Sprintf("baking stage %d of %d", st.Number, len(st.Sizes)+1)
	}
	n.label.Store(new(func() string { return fmt.Sprintf("%s: %s left", task, max(0, time.Until(end)).Round(time.Second)) }))
}

var taskNames = map[steering.Activity]string{
	steering.Filling: "rolling out", steering.Checking: "checking", steering.Baking: "baking",
	steering.Opening: "opening the last stage", steering.Undoing: "rolling back",
}

func (n *narrator) nameTask() string {
	if n.state.Activity == steering.Filling && n.state.HoldsBack() {
		return trees.DescribeStage(&n.state.Record.Stages.Stage)
	}
	return taskNames[n.state.Activity]
}

func (n *narrator) tellNote(ctx context.Context, note steering.Note, s *wire.RolloutStatus) {
	switch note.Kind {
	case steering.StageBegun:
		fmt.Fprintln(n.app.Stderr, describeStage(&n.state.Record.Stages.Stage))
	case steering.NoCanary:
		n.warnOfNoCanary(s.Stages)
	case steering.NobodyHeldBack:
		cli.Notef(n.app, "warning: the first stage admits all consumers of the change, so none is held back\n")
	case steering.Healthy:
		n.describeAudience(ctx, s)
	case steering.BakeSkipped:
		fmt.Fprintf(n.app.Stderr, "%s. This stage adds no instance, so it needs no bake\n", n.describeForScreen(s))
	case steering.StagesSkipped:
		fmt.Fprintln(n.app.Stderr, "the change has cured its canaries, and all other instances stay sick without it, so they get it now")
	case steering.TrialRepeated:
		n.announceRepeat(ctx, s.Stages.Trials)
	case steering.Stopped:
		cli.Notef(n.app, "%s has stopped, so the stage waits until its service has been healthy for %s\n", term.Printable(note.Stop.Name), n.bake)
	}
}

func (n *narrator) warnOfNoCanary(p *wire.StageProgress) {
	if n.toldOfNoCanary {
		return
	}
	n.toldOfNoCanary = true
	sizes := term.Printable(strings.Join(n.state.Record.Stages.Sizes, ", "))
	advice := n.advise("To give every service one", "stages", "[each, "+sizes+"]")
	cli.Notef(n.app, "warning: this stage has no canary for %s, such as that of %s%s\n",
		term.CountOf(int(p.NoCanary), "service"), term.Printable(p.NoCanaryFor), advice)
}

func (n *narrator) announceBake(ctx context.Context, s *wire.RolloutStatus) {
	fmt.Fprintf(n.app.Stderr, "%s, baking for %s\n", n.describeForScreen(s), n.bake)
	n.describeAudience(ctx, s)
}

// announceRepeat says who has ended. Nodes name a consumer only until it is replaced.
func (n *narrator) announceRepeat(ctx context.Context, t *wire.Trials) {
	who := term.Printable(t.UnfilledFor)
	if t.UnfilledFor == "" {
		names, _ := n.findEnded(ctx)
		who = cmp.Or(joinNames(names), "a consumer")
	}
	cli.Notef(n.app, "%s ended without reporting a failure. The change may not be to blame, so its trial is repeated with another process\n", who)
}

// describeProgress says how many consumers are healthy. While a stage holds others back, it counts its own.
func describeProgress(s *wire.RolloutStatus) string {
	text := trees.DescribeCounts(s.Counts)
	if n := s.Stages; n != nil && s.HeldBy == s.Prefix {
		text = fmt.Sprintf("%d of %s healthy, %d held back", n.Healthy, term.CountOf(int(n.Admitted), "admitted consumer"), n.Consumers-n.Admitted)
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
