//go:build linux

package fault

import (
	_ "embed"
	"html/template"
	"maps"
	"os"
	"slices"
	"time"

	"github.com/fencekv/fencekv/test/kit/harness"
)

//go:embed report.html
var reportPage string

// violation is a history with an answer that is wrong.
type violation struct {
	ID       string
	Command  string // checks it again
	Text     string
	from, to time.Duration
	X, Width float64 // in the timeline
}

// second is what happened to the calls that ended in one second.
type second struct{ answered, refused, lost int }

// tally is how often something has happened.
type tally struct {
	Name        string
	Times, Felt int
}

// kinds counts the faults.
func (r *run) kinds() (all []tally) {
	for _, a := range r.past {
		i := slices.IndexFunc(all, func(t tally) bool { return t.Name == a.name })
		if i < 0 {
			i, all = len(all), append(all, tally{Name: a.name})
		}
		all[i].Times++
		if a.felt {
			all[i].Felt++
		}
	}
	slices.SortFunc(all, func(x, y tally) int { return y.Times - x.Times })
	return all
}

// Sizes in the timeline, in pixels.
const (
	perSecond = 14
	rowSize   = 26
	barSize   = 6
	callsSize = 120
	letter    = 6.5
)

// shape is a bar, a text or a line in the timeline.
type shape struct {
	X, Y, Width, Height float64
	Class, Text         string
}

// timeline is the drawing of a run.
type timeline struct {
	Width, Height      float64
	Ticks, Lanes, Bars []shape
	Calls              []shape
	Most               int // calls in a second
}

func at(d time.Duration) float64 { return 70 + d.Seconds()*perSecond }

// draw draws the faults of each node, and the calls in each second.
func (r *run) draw() (t timeline) {
	took := time.Since(r.begun)
	t.Width, t.Height = at(took)+20, 24
	for _, n := range append([]*harness.Node{nil}, r.cluster.Nodes...) {
		name := "cluster"
		if n != nil {
			name = n.Name
		}
		t.Lanes = append(t.Lanes, shape{Y: t.Height + 10, Text: name})
		ends := []float64{0} // of the rows of this lane
		for _, a := range r.past {
			if a.node != n {
				continue
			}
			x, row := at(a.from), 0
			for row < len(ends) && ends[row] > x {
				row++
			}
			if row == len(ends) {
				ends = append(ends, 0)
			}
			bar := shape{X: x, Y: t.Height + float64(row*rowSize), Width: max(3, at(a.to)-x), Height: barSize, Class: "unfelt", Text: a.name}
			if a.felt {
				bar.Class = "fault"
			}
			ends[row] = max(x+bar.Width, x+letter*float64(len(a.name))) + 4
			t.Bars = append(t.Bars, bar)
		}
		t.Height += float64(len(ends)*rowSize) + 8
	}
	t.Height += callsSize
	t.Most = 1
	for _, s := range r.seconds {
		t.Most = max(t.Most, s.answered+s.refused+s.lost)
	}
	for i, s := range r.seconds {
		top := t.Height
		for _, part := range []struct {
			class string
			calls int
		}{{"answered", s.answered}, {"refused", s.refused}, {"lost", s.lost}} {
			size := float64(part.calls) / float64(t.Most) * (callsSize - 10)
			top -= size
			t.Calls = append(t.Calls, shape{X: at(time.Duration(i) * time.Second), Y: top, Width: perSecond - 2, Height: size, Class: part.class})
		}
	}
	for d := time.Duration(0); d < took; d += 10 * time.Second {
		t.Ticks = append(t.Ticks, shape{X: at(d), Text: d.String()})
	}
	return t
}

// writeReport writes a web page about the run.
func (r *run) writeReport(path string) error {
	for i := range r.violations {
		v := &r.violations[i]
		v.X, v.Width = at(v.from), max(6, at(v.to)-at(v.from))
	}
	var calls, answers []tally
	for _, name := range slices.Sorted(maps.Keys(r.counts)) {
		if one := (tally{Name: name, Times: r.counts[name]}); slices.Contains(sent, operation(name)) {
			calls = append(calls, one)
		} else {
			answers = append(answers, one)
		}
	}
	felt := 0
	for _, kind := range r.kinds() {
		felt += kind.Felt
	}
	page, err := template.New("report").Parse(reportPage)
	if err != nil {
		return err
	}
	file, err := os.Create(path)
	if err != nil {
		return err
	}
	defer file.Close()
	return page.Execute(file, map[string]any{
		"Seed": *seed, "Duration": *duration, "Took": time.Since(r.begun).Round(time.Second), "Date": time.Now().Format("2 January 2006"),
		"Checked": r.checked, "Felt": felt, "Problems": r.problems, "Violations": r.violations,
		"Timeline": r.draw(), "Kinds": r.kinds(), "Calls": calls, "Answers": answers,
	})
}
