package scenario

import (
	"cmp"
	"fmt"
	"maps"
	"reflect"
	"slices"
	"strings"
	"time"

	"github.com/fencekv/fencekv/configuration/rollouts"
	"github.com/fencekv/fencekv/fsm"
	"github.com/fencekv/fencekv/httpapi/wire"
)

// unprinted has the fields that say nothing about the judgement. All others are printed unless they are zero, so a
// new field of a response shows without a change here.
var unprinted = []string{
	"At", "Author", "Holder", "Token", "Recorded", "Previous", "Changes", "Sizes", "Through", "Services",
	"StartedMs", "Prefixes", "Failed", "Tried", "Running", "RunningHeld", "ConsumerReport.Stages", "Survivors.Service",
	"HasCheck", "Audience", "Processes", "SickServices", "HeldBack", "Why", "FailingChecks", "HiddenIn", "Cause.Hidden",
	"Survivors.Healthy", "AddsUp", "StillFailing", "StillBlamed", "Condition", "Lacks", "Cause.Working",
}

func (w *world) print(words ...string) {
	words = slices.DeleteFunc(words, func(word string) bool { return word == "" })
	fmt.Fprintln(w.out, ">", strings.Join(words, " "))
}

// viewer may read only the prefixes of --reads, if that is given.
func viewer(s *step) func(key string) bool {
	reads := s.takeList("reads")
	return func(key string) bool {
		return len(reads) == 0 || slices.ContainsFunc(reads, func(prefix string) bool { return strings.HasPrefix(key, prefix) })
	}
}

func (w *world) printStatus(s *step) {
	prefix := w.firstArg(s)
	status := rollouts.Query{Prefix: prefix, MayRead: viewer(s), Limit: wire.MaxPage}.Status(w.s)
	w.print(status.State+":", w.fields(status.Counts), w.fields(*status, "State", "Counts", "Prefix", "Revision", "Consumers", "Rollout", "Change", "Causes"))
	if r := status.Rollout; r != nil {
		w.print("rollout", w.nameOf(r.Revision), r.Phase, w.fields(*r, "Prefix", "Phase", "Revision"))
	}
	if c := status.Change; c != nil {
		if more := w.fields(*c, "State", "Revision", "Rollout"); more != "" || c.State != status.State {
			w.print("change", w.nameOf(c.Revision), c.State, more)
		}
	}
	for _, c := range status.Consumers {
		w.print(c.Name, c.State, "with", w.nameOf(c.Revision), w.fields(c, "Name", "State", "Revision"))
	}
	w.printSuspects(prefix)
	w.printCauses(status.Causes)
}

// Suspects returns the writes that the judge suspects, by consumer. Rollouts are blamed by those, but no response
// shows them. So only the tests of package rollouts can set it, and the step status then prints them.
var Suspects func(s *fsm.State, prefix string) map[string][]uint64

func (w *world) printSuspects(prefix string) {
	if Suspects == nil {
		return
	}
	var words []string
	all := Suspects(w.s, prefix)
	for _, name := range slices.Sorted(maps.Keys(all)) {
		words = append(words, name+"="+w.format(reflect.ValueOf(all[name])))
	}
	if words != nil {
		w.print("judge suspects:", strings.Join(words, " "))
	}
}

func (w *world) printCauses(causes []wire.Cause) {
	for _, c := range causes {
		var others string
		if len(c.Others) > 0 {
			others = "others=" + w.nameChanges(c.Others)
		}
		w.print("cause of", c.First.Name+":", "suspects="+w.nameChanges(c.Suspects), others, w.fields(c, "First", "Suspects", "Others", "Prefix"))
	}
}

func (w *world) nameChanges(changes []wire.SuspectChange) string {
	var names []string
	for _, s := range changes {
		names = append(names, w.nameOf(s.Revision))
	}
	return fmt.Sprint(names)
}

func (w *world) printStages(s *step) {
	w.print("stage:", w.fields(*rollouts.Collect(w.s).Progress(w.firstArg(s))))
}

func (w *world) printTrees(s *step) {
	trees, causes := rollouts.Trees(w.s, time.Now(), viewer(s))
	for _, t := range trees {
		w.print(t.Prefix, t.State+":", w.fields(t.Counts), w.fields(t, "Prefix", "State", "Revision", "Counts", "Change", "Refusal"))
	}
	w.printCauses(causes)
}

func (w *world) printKeys(s *step) {
	with, _ := s.take("with")
	for _, name := range s.args {
		p := w.start(name)
		a := w.admission(p, with)
		values := map[string]string{}
		for _, layer := range p.layers {
			for e := range w.s.Entries(layer, "") {
				if v, _ := w.s.TreeValueAt(e, a.Revision); v != nil && !v.Deleted {
					values[e.Key] = e.Key + "=" + string(v.Data)
				}
			}
		}
		for _, c := range a.Previous {
			delete(values, c.Key)
			if c.New != nil {
				values[c.Key] = c.Key + "=" + string(c.New.Data)
			}
		}
		w.print(name+":", strings.Join(slices.Sorted(maps.Values(values)), " "), w.fields(*a, "Previous", "Revision", "Records"))
	}
}

func (w *world) printStanding(s *step) {
	for _, name := range s.args {
		p := w.start(name)
		standing := rollouts.StandingOf(w.s, p.layers[0], p.key)
		dependsOn := strings.ReplaceAll(fmt.Sprint(standing.DependsOn), p.key, "report")
		w.print(name+":", fmt.Sprint("excluded=", len(standing.Excluded)), "dependsOn="+dependsOn)
	}
}

// nameOf returns the name of the last revision up to one that has a name.
func (w *world) nameOf(revision uint64) string {
	return cmp.Or(w.names[lastUpTo(w.names, revision)], "nothing")
}

// lastUpTo returns 0 if there is none.
func lastUpTo(names map[uint64]string, revision uint64) (last uint64) {
	for named := range names {
		if named <= revision {
			last = max(last, named)
		}
	}
	return last
}

// fields returns those of a struct as words.
func (w *world) fields(of any, except ...string) string {
	var words []string
	v := reflect.ValueOf(of)
	for i := range v.NumField() {
		field, value := v.Type().Field(i), v.Field(i)
		name := strings.ToLower(field.Name[:1]) + field.Name[1:]
		isIn := func(names []string) bool {
			return slices.Contains(names, field.Name) || slices.Contains(names, v.Type().Name()+"."+field.Name)
		}
		isLeftOut := (isIn(except) || isIn(unprinted)) && !isIn(w.shown)
		switch {
		case isLeftOut || !field.IsExported() || value.IsZero() || value.Kind() == reflect.Slice && value.Len() == 0:
		case field.Name == "Trials":
			words = append(words, w.fields(value.Elem().Interface()))
		case value.Kind() == reflect.Map || field.Name == "Reports":
			words = append(words, fmt.Sprint(name, "=", value.Len()))
		case field.Name == "Version": // not a revision
			words = append(words, fmt.Sprint("v", value.Uint()))
		case field.Anonymous:
			words = append(words, w.fields(value.Interface(), except...))
		case value.Kind() == reflect.Bool:
			words = append(words, name)
		default:
			words = append(words, name+"="+w.format(value))
		}
	}
	return strings.Join(slices.DeleteFunc(words, func(word string) bool { return word == "" }), " ")
}

// format takes each uint64 for a revision. Counts are signed.
func (w *world) format(v reflect.Value) string {
	switch v = reflect.Indirect(v); v.Kind() {
	case reflect.Uint64:
		return w.nameOf(v.Uint())
	case reflect.Struct:
		return "(" + w.fields(v.Interface()) + ")"
	case reflect.Map: // its keys are opaque
		return fmt.Sprint(v.Len())
	case reflect.Slice:
		var items []string
		for i := range v.Len() {
			items = append(items, w.format(v.Index(i)))
		}
		return fmt.Sprint(items)
	}
	text := fmt.Sprint(v)
	if strings.Contains(text, " ") {
		return fmt.Sprintf("%q", text)
	}
	return text
}
