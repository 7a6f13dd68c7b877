package steering

import (
	"flag"
	"fmt"
	"os"
	"path/filepath"
	"reflect"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"

	"github.com/fencekv/fencekv/configuration/rollouts/records"
	"github.com/fencekv/fencekv/httpapi/wire"
)

var rewrite = flag.Bool("rewrite", false, "write the actual steps into the scenarios")

// If this fails, the leader takes another step than before. The title of the scenario says what must hold.
//
// A scenario has these lines:
//
//	== TITLE
//	start SETTINGS   see run.start
//	once STATUS      the leader reads this status once, see run.status
//	for 30s STATUS   it reads this status until the time has passed, or the rollout ends
//	elect            another leader continues with the stored record
//	freeze 30s       the leader reads no status for some time
//	> 1s admit       the expected steps, without those that only wait
func TestScenarios(t *testing.T) {
	paths, err := filepath.Glob("testdata/*.txt")
	if err != nil || len(paths) == 0 {
		t.Fatal("there are no scenarios", err)
	}
	for _, path := range paths {
		t.Run(filepath.Base(path), func(t *testing.T) {
			want, err := os.ReadFile(path)
			if err != nil {
				t.Fatal(err)
			}
			r := &run{t: t}
			for line := range strings.Lines(string(want)) {
				r.follow(line)
			}
			if *rewrite {
				err = os.WriteFile(path, []byte(r.out.String()), 0o644)
			} else if diff := cmp.Diff(string(want), r.out.String()); diff != "" {
				t.Errorf("steps (-want +got):\n%s", diff)
			}
			if err != nil {
				t.Fatal(err)
			}
		})
	}
}

const (
	token    = 7
	revision = 3 // of the change
	readTime = time.Millisecond
)

var began = time.Unix(1e9, 0)

// run plays the leader and the store. The job confirms each stage at once.
type run struct {
	t   *testing.T
	out strings.Builder

	settings records.Settings
	now      time.Time
	state    State
	step     Step
	stored   records.Record
	lives    []life
}

// life is that of a process which the scenario has named as the survivor.
type life struct {
	process string
	began   time.Time
}

func (r *run) follow(line string) {
	words := strings.Fields(line)
	if strings.HasPrefix(line, ">") {
		return
	}
	r.out.WriteString(line)
	if len(words) == 0 {
		return
	}
	switch words[0] {
	case "==", "#":
	case "start":
		r.start(words[1:])
	case "once":
		r.poll(words[1:])
	case "elect":
		r.state, r.step = Start(r.settings, r.stored, r.now), Step{}
	case "freeze":
		r.now = r.now.Add(r.duration(words[1]))
	case "for":
		end := r.now.Add(r.duration(words[1]))
		for r.poll(words[2:]); r.now.Before(end) && r.step.Action < Finish; {
			r.poll(words[2:])
		}
	default:
		r.t.Fatalf("unknown line %q", line)
	}
}

func (r *run) start(words []string) {
	settings := records.Settings{TimeoutMs: 60_000, MinConsumers: 1}
	record := records.Record{StoredPhase: wire.PhaseRolling, Token: token, Revision: revision}
	for _, word := range words {
		switch name, value, _ := strings.Cut(word, "="); name {
		case "stages":
			record.Stages = &records.Stages{Stage: wire.Stage{Sizes: strings.Split(value, ","), Number: 1}}
		case "bake":
			settings.BakeMs = r.duration(value).Milliseconds()
		case "resumes":
			settings.Resumes = true
		case "bakes-cures":
			settings.BakesCures = true
		case "target":
			record.SetPolicy(records.SurvivorTrial)
		default:
			r.t.Fatalf("unknown setting %q", word)
		}
	}
	r.settings, r.now, r.stored, r.lives = settings, began, record, nil
	r.state, r.step = Start(settings, record, r.now), Step{}
}

// poll performs the current step, and asks for the next one. It also checks that Next is pure.
func (r *run) poll(words []string) {
	if r.step.Action >= Finish {
		r.t.Fatalf("the rollout has ended before the last line of:\n%s", &r.out)
	}
	r.now = r.now.Add(r.step.Pause + readTime)
	status := r.status(words)

	before := dump(r.state)
	state, step := Next(r.state, status, r.now)
	if after := dump(r.state); after != before {
		r.t.Fatalf("Next has changed its argument from\n%s to\n%s", before, after)
	}
	if again, _ := Next(r.state, status, r.now); !reflect.DeepEqual(state, again) {
		r.t.Fatalf("Next has two results:\n%s\n%s", dump(state), dump(again))
	}
	r.state, r.step = state, step
	r.print()
	if step.Action == Store {
		r.stored = state.Record
	}
}

func dump(s State) string { return fmt.Sprintf("%+v %s %+v", s, s.Record.Encode(), s.clock) }

// status returns a status with the stored record. Words such as "healthy=2" set its fields.
func (r *run) status(words []string) *wire.RolloutStatus {
	s := &wire.RolloutStatus{Rollout: &wire.Rollout{Phase: r.stored.StoredPhase, Token: token}, Stages: &wire.StageProgress{Trials: &wire.Trials{}}}
	s.StoreRevision = 1
	if st := r.stored.Stages; st != nil {
		s.Rollout.Stage = new(st.Stage)
	}
	n, p := &s.Counts, s.Stages
	counts := map[string][]*int64{
		"healthy": {&n.Healthy, &p.Healthy, &p.Admitted, &p.Consumers},
		"trying":  {&n.Trying, &p.Admitted, &p.Consumers},
		"waiting": {&n.Waiting, &p.Consumers},
		"lost":    {&n.Lost}, "unrelated": {&n.Refused, &n.Unrelated},
		"more": {&p.More}, "vacant": {&p.Vacant}, "unfilled": {&p.Trials.Unfilled},
	}
	for _, word := range words {
		name, value, _ := strings.Cut(word, "=")
		switch name {
		case "refused":
			n.Refused++
			s.State = wire.RolloutRefused
			s.Consumers = append(s.Consumers, consumerOf(value, wire.ConsumerRefused))
		case "held", "held-sick", "held-passing": // a consumer of a service waits for its stage
			c := consumerOf(value, wire.ConsumerWaiting)
			c.Held, c.Running, c.Sick = []uint64{revision}, 1, name == "held-sick"
			c.Revision, c.HasCheck = 1, name != "held"
			s.Consumers = append(s.Consumers, c)
		case "flaps":
			s.FlapsAlone = true
		case "blocked":
			s.Blocked = true
		case "untested":
			p.Untested = true
		case "relapse":
			s.Untested = &wire.Untested{Case: wire.UntestedRelapse}
		case "stage-fails":
			p.Failure = "why"
		case "only-sick":
			p.HoldsOnlySick = true
		case "bake-from":
			p.Trials.BakeFrom = uint64(r.number(value))
		case "survivor": // the only service has this process, or none
			p.Trials.Survivors = []wire.Survivors{r.service(value)}
		case "adds-up":
			p.Trials.Survivors[0].AddsUp = true
		case "ended":
			p.Trials.Survivors[0].Ended = true
		default:
			if counts[name] == nil {
				r.t.Fatalf("unknown field %q", word)
			}
			for _, count := range counts[name] {
				*count += r.number(value)
			}
		}
	}
	return s
}

// service describes a service whose process is the given one, or none. Each was healthy while the scenario named it.
func (r *run) service(process string) wire.Survivors {
	if len(r.lives) == 0 || r.lives[len(r.lives)-1].process != process {
		r.lives = append(r.lives, life{process, r.now})
	}
	s := wire.Survivors{Service: "web", Stopped: "web1"}
	if process != "none" {
		s.Reports = []uint64{uint64(r.number(process))}
	}
	for n, l := range r.lives {
		span := wire.HealthySpan{FromMsAgo: r.now.Sub(l.began).Milliseconds()}
		if n+1 < len(r.lives) {
			span.ToMsAgo = max(1, r.now.Sub(r.lives[n+1].began).Milliseconds())
		}
		if l.process != "none" {
			s.Healthy = append(s.Healthy, span)
		}
	}
	return s
}

func consumerOf(service, state string) wire.Consumer {
	return wire.Consumer{ConsumerReport: wire.ConsumerReport{Prefixes: []string{service}, State: state}}
}

// print must come before the step has stored its record.
func (r *run) print() {
	var text string
	switch step, record := r.step, r.state.Record; {
	case step.Action == Wait:
		return
	case step.Action == Ask:
		text = "ask: " + string(step.Question)
	case step.Action == Finish:
		text = "finish"
	case step.Verdict.Undoes:
		text = "undo: " + step.Verdict.Failure
	case step.Action == Fail:
		text = "leave: " + step.Verdict.Failure
	case record.Bake != nil && record.Bake != r.stored.Bake:
		text = "bake"
	case record.Stages.Number != r.stored.Stages.Number:
		text = fmt.Sprint("open stage ", record.Stages.Number)
	default:
		text = "admit"
	}
	fmt.Fprintf(&r.out, "> %s %s\n", r.now.Sub(began).Truncate(time.Second), text)
}

func (r *run) duration(text string) time.Duration {
	d, err := time.ParseDuration(text)
	if err != nil {
		r.t.Fatal(err)
	}
	return d
}

func (r *run) number(text string) int64 {
	n, err := strconv.ParseInt(text, 10, 64)
	if err != nil {
		r.t.Fatal(err)
	}
	return n
}
