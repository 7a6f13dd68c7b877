package main

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"runtime"
	"slices"
	"strings"
	"sync"

	"github.com/fencekv/fencekv/test/kit/servers"
)

// result is what came out of one way of using a store.
type result struct {
	way      way
	version  string
	verdicts []verdict // in the order of stories
	history  []string
	err      error
}

// playAll plays stories on every store that is installed. It returns the results in the order of ways, and
// a line for each store that is missing.
func playAll(ctx context.Context, o options, all []story) (results []result, missing []string, err error) {
	used, byStore := ways(), map[string][]int{}
	for i, w := range used {
		if o.uses(w) {
			byStore[w.Store] = append(byStore[w.Store], i)
		}
	}
	found := make([]*result, len(used))
	var mu sync.Mutex
	var running sync.WaitGroup
	var errs []error
	for name, indexes := range byStore {
		running.Go(func() {
			b, err := o.start(name, slices.ContainsFunc(indexes, func(i int) bool { return used[i].tokens }))
			if err != nil {
				mu.Lock()
				defer mu.Unlock()
				if absent, ok := errors.AsType[*servers.MissingError](err); ok {
					missing = append(missing, absent.Error())
				} else {
					errs = append(errs, fmt.Errorf("start %s: %w", name, err))
				}
				return
			}
			defer b.stop()
			var together sync.WaitGroup
			for _, i := range indexes {
				together.Go(func() { found[i] = playWay(ctx, b, i, all) })
				if slices.ContainsFunc(all, func(s story) bool { return s.alone }) {
					together.Wait()
				}
			}
			together.Wait()
		})
	}
	running.Wait()
	for _, r := range found {
		if r != nil {
			results = append(results, *r)
			errs = append(errs, r.err)
		}
	}
	slices.Sort(missing)
	return results, missing, errors.Join(errs...)
}

// uses reports whether the flag -only includes a way.
func (o options) uses(w way) bool {
	return strings.Contains(strings.ToLower(w.Store), strings.ToLower(o.only))
}

// playWay plays all stories, side by side where that is possible.
func playWay(ctx context.Context, b *backend, index int, all []story) *result {
	r := &result{way: ways()[index], version: b.version, verdicts: make([]verdict, len(all))}
	histories, errs := make([][]string, len(all)), make([]error, len(all))
	one := func(i int) {
		// A worker can lose its lock because the machine is busy. Such a story tells nothing, so play it again.
		for attempt := 1; attempt == 1 || attempt <= 3 && errs[i] != nil && ctx.Err() == nil; attempt++ {
			r.verdicts[i], histories[i], errs[i] = play(ctx, b, index, all[i], attempt)
		}
		if errs[i] != nil {
			errs[i] = fmt.Errorf("%s: %s: %w\n%s", r.way, all[i].name, errs[i], strings.Join(histories[i], "\n"))
		}
	}
	var together sync.WaitGroup
	for i, s := range all {
		if !s.alone {
			together.Go(func() { one(i) })
		}
	}
	together.Wait()
	for i, s := range all {
		if s.alone {
			one(i)
		}
	}
	for i, s := range all {
		r.history = append(r.history, fmt.Sprintf("\n%s: %s: %s", r.way, s.name, strings.Trim(string(r.verdicts[i]), "*")))
		r.history = append(r.history, histories[i]...)
	}
	r.err = errors.Join(errs...)
	return r
}

// cells is the row of a result in the table, without the name of the store.
func (r result) cells() string {
	cells := []string{r.way.How}
	for _, v := range r.verdicts {
		cells = append(cells, string(v))
	}
	return strings.Join(cells, " | ") + " |"
}

// rows returns the rows of the table. Stores share a row if they are used in the same way and have
// the same results. The rows of fencekv come first, and then the usual way of each other store.
func rows(results []result) string {
	var first, others []string
	stores, seen := map[string][]string{}, map[string]bool{}
	for _, r := range results {
		cells := r.cells()
		switch {
		case stores[cells] != nil:
		case r.way.Store == "fencekv" || !seen[r.way.Store]:
			first = append(first, cells)
		default:
			others = append(others, cells)
		}
		stores[cells], seen[r.way.Store] = append(stores[cells], r.way.Store), true
	}
	var text strings.Builder
	for _, cells := range slices.Concat(first, others) {
		fmt.Fprintf(&text, "| **%s**, %s\n", strings.Join(stores[cells], ", "), cells)
	}
	return text.String()
}

// isOn reports whether the table on a page has this result. A row may go on with more stories.
func (r result) isOn(page string) bool {
	for line := range strings.Lines(page) {
		stores, cells, _ := strings.Cut(strings.TrimPrefix(line, "| **"), "**, ")
		if strings.HasPrefix(cells, r.cells()) && slices.Contains(strings.Split(stores, ", "), r.way.Store) {
			return true
		}
	}
	return false
}

// compare prints the table, and writes it into the docs if asked.
func compare(ctx context.Context, o options) error {
	results, missing, failed := playAll(ctx, o, stories())
	var text bytes.Buffer
	heads := []string{"store, and how it is used"}
	for _, s := range stories() {
		heads = append(heads, s.name)
	}
	fmt.Fprintf(&text, "| %s |\n|%s\n", strings.Join(heads, " | "), strings.Repeat("---|", len(heads)))
	versions := []string{"fencekv " + revision()}
	var history strings.Builder
	for _, s := range stories() {
		history.WriteString(wrap(s.name+": "+s.what, "  "))
	}
	history.WriteString("\nWhat each worker did and saw: seconds since the story began, seconds that the step took, who, what, response.\n")
	text.WriteString(rows(results))
	for _, r := range results {
		history.WriteString(strings.Join(r.history, "\n") + "\n")
		if v := r.way.Store + " " + r.version; r.version != "" && !slices.Contains(versions, v) {
			versions = append(versions, v)
		}
	}
	for _, line := range missing {
		fmt.Fprintf(&text, "\nSkipped: %s\n", line)
	}
	fmt.Fprintf(&text, "\n%s", wrap(fmt.Sprintf("From `make campaign NAME=comparison`, with %s.", strings.Join(versions, ", ")), ""))
	os.Stdout.Write(text.Bytes())
	if failed != nil || !o.write {
		return failed
	}
	if len(missing) > 0 {
		return errors.New("comparison.md stays as it is, because some stores are missing")
	}
	return errors.Join(splice(o.docs, "conformance", text.Bytes()),
		os.WriteFile(o.history, []byte(history.String()), 0o644))
}

// check plays the stories that can run side by side, and compares the results with the table in the docs.
// Meanwhile it runs a short form of the experiment.
func check(ctx context.Context, o options) error {
	page, err := os.ReadFile(filepath.Join(o.docs, "understand/comparison.md"))
	if err != nil {
		return err
	}
	experimented := make(chan error)
	go func() { experimented <- shortExperiment(ctx, o) }()
	quick := slices.DeleteFunc(stories(), func(s story) bool { return s.alone })
	results, missing, err := playAll(ctx, o, quick)
	errs := []error{err, <-experimented}
	for _, r := range results {
		if !r.isOn(string(page)) {
			errs = append(errs, fmt.Errorf("comparison.md does not have this row:\n%s%s", rows([]result{r}), strings.Join(r.history, "\n")))
		}
	}
	for _, line := range missing {
		fmt.Println("skipped:", line)
	}
	fmt.Printf("played %d stories in each of %d ways\n", len(quick), len(results))
	return errors.Join(errs...)
}

// revision names the source that the binary of fencekv was built from.
func revision() string {
	commit, err := exec.Command("git", "rev-parse", "--short", "HEAD").Output()
	if err != nil {
		return "of an unknown revision"
	}
	return string(bytes.TrimSpace(commit)) + ", " + runtime.Version()
}

var space = regexp.MustCompile(`\s+`)

// wrap breaks a paragraph into lines of 100 columns.
func wrap(text, indent string) string {
	var b strings.Builder
	column := 0
	for i, word := range space.Split(text, -1) {
		length := len([]rune(word))
		switch {
		case i == 0:
		case column+1+length > 100:
			b.WriteString("\n" + indent)
			column = len(indent)
		default:
			b.WriteString(" ")
			column++
		}
		b.WriteString(word)
		column += length
	}
	return b.String() + "\n"
}

// splice puts text between the marks of a part of comparison.md.
func splice(docs, part string, text []byte) error {
	path := filepath.Join(docs, "understand/comparison.md")
	page, err := os.ReadFile(path)
	if err != nil {
		return err
	}
	head, rest, begins := bytes.Cut(page, []byte("<!-- begin "+part+" -->\n"))
	_, tail, ends := bytes.Cut(rest, []byte("<!-- end "+part+" -->"))
	if !begins || !ends {
		return fmt.Errorf("%s has no marks of %q", path, part)
	}
	return os.WriteFile(path, slices.Concat(head, []byte("<!-- begin "+part+" -->\n"), text, []byte("<!-- end "+part+" -->"), tail), 0o644)
}
