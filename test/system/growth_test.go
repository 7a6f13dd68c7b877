//go:build linux

package system

import (
	"bufio"
	"errors"
	"flag"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/fencekv/fencekv/test/kit/harness"
)

var growth = flag.Bool("growth", false, "run TestGrowth, which takes minutes")

// commandCost is what one command has used. A busy machine changes that much less than the elapsed time.
type commandCost struct {
	cpu       time.Duration
	megabytes int64 // resident at the peak
}

func (c commandCost) String() string {
	return fmt.Sprintf("%.2f s, %d MB", c.cpu.Seconds(), c.megabytes)
}

// costMeter runs commands against one node.
type costMeter struct {
	*testing.T
	url, dir string
}

// run runs a command, which must print want on stderr.
func (m costMeter) run(want string, args ...string) commandCost {
	m.Helper()
	var stderr strings.Builder
	cmd := exec.Command(os.Getenv(harness.BinaryVariable), append(args, "--addr", m.url, "--timeout", harness.Patience.String())...)
	cmd.Dir, cmd.Stderr = m.dir, &stderr
	if err := cmd.Run(); cmd.ProcessState == nil || err != nil && want == "" || !strings.Contains(stderr.String(), want) {
		m.Fatalf("%s: %v\n%.1000s\nwant %q", args, err, &stderr, want)
	}
	used := cmd.ProcessState
	return commandCost{used.UserTime() + used.SystemTime(), int64(used.SysUsage().(*syscall.Rusage).Maxrss) * 1024 / 1e6}
}

// best returns the lowest cost of three runs.
func (m costMeter) best(want string, args ...string) commandCost {
	m.Helper()
	least := m.run(want, args...)
	for range 2 {
		c := m.run(want, args...)
		least = commandCost{min(least.cpu, c.cpu), min(least.megabytes, c.megabytes)}
	}
	return least
}

// fileShape is a file with any number of entries. In entry, %[1]d stands for its number.
type fileShape struct{ name, start, entry, end string }

// write writes a file bit by bit, because the peak memory of a child includes that of its parent.
func (m costMeter) write(s fileShape, entries int) (name string) {
	m.Helper()
	file, err := os.Create(filepath.Join(m.dir, s.name))
	if err != nil {
		m.Fatal(err)
	}
	w := bufio.NewWriter(file)
	fmt.Fprint(w, s.start)
	for i := range entries {
		if strings.Contains(s.entry, "%") {
			fmt.Fprintf(w, s.entry, i)
		} else {
			fmt.Fprint(w, s.entry)
		}
	}
	fmt.Fprint(w, s.end)
	if err := errors.Join(w.Flush(), file.Close()); err != nil {
		m.Fatal(err)
	}
	return s.name
}

// tenfold checks that ten times the input takes at most twelve times the processor time and memory.
func (m costMeter) tenfold(name string, size int, measure func(size int) commandCost) {
	m.Helper()
	small, large := measure(size), measure(10*size)
	cpu, memory := float64(large.cpu)/float64(small.cpu), float64(large.megabytes)/float64(small.megabytes)
	m.Logf("%-22s %6d: %-15s %6d: %-15s time x%.1f, memory x%.1f", name, size, small, 10*size, large, cpu, memory)
	if cpu > 12 || memory > 12 {
		m.Errorf("%s grows faster than its input", name)
	}
}

// If this fails, a large file or tree takes minutes, or all the memory of a laptop or a pipeline.
func TestGrowth(t *testing.T) {
	if !*growth {
		t.Skip("needs -growth")
	}
	url := harness.Start(t, 1, "--max-size", "1GiB").Nodes[0].URL
	for _, part := range []struct {
		name    string
		measure func(costMeter)
	}{
		{"formats", measureFormats},
		{"trees", measureTrees},
		{"violations", measureViolations},
		{"refusals", measureRefusals},
		{"largest", measureLargeExport},
	} {
		t.Run(part.name, func(t *testing.T) { part.measure(costMeter{t, url, t.TempDir()}) })
	}
}

func measureFormats(m costMeter) {
	for _, shape := range []fileShape{
		{"flat.yaml", "", "key%d: value\n", ""},
		{"merged.yaml", "base: &b {a: 1}\n", "key%d: {<<: *b}\n", ""},
		{"flat.json", "{", "\"key%d\": \"value\", // comment\n", "}"},
		{"flat.toml", "", "key%d = 1\n", ""},
		{"tables.toml", "", "[table%d]\nname = 'value'\n", ""},
		{"flat.env", "", "KEY%d=value\n", ""},
		{"flat.properties", "", "key%d=value\n", ""},
	} {
		m.tenfold("diff "+shape.name, 20_000, func(keys int) commandCost {
			return m.best("", "diff", m.write(shape, keys), "none/", "--in-parts")
		})
	}
}

func measureTrees(m costMeter) {
	const keys = 20_000
	services := fileShape{"services.yaml", "", "s%d: {a: v, b: v, c: v, d: v, e: v, f: v, g: v, h: v, i: v, j: v}\n", ""}
	for _, size := range []int{keys, 10 * keys} {
		m.run("", "apply", m.write(services, size/10), fmt.Sprint(size, "/"), "--in-parts")
	}
	for _, format := range []string{"yaml", "json", "toml", "env", "properties"} {
		m.tenfold("export "+format, keys, func(size int) commandCost {
			return m.best("", "export", fmt.Sprint(size, "/"), "--format", format)
		})
	}
	m.tenfold("render", keys, func(size int) commandCost {
		text := fmt.Sprintf(`{{range $n := %d}}{{range safeLs (print "s" $n)}}{{.Value}}{{end}}{{end}}`, size/10)
		return m.best("", "render", "--prefix", fmt.Sprint(size, "/"), m.write(fileShape{name: "ls.tmpl", start: text}, 0)+":-")
	})
}

// measureViolations has a wrong item in one list of every twelve keys.
func measureViolations(m costMeter) {
	m.run("", "put", "_schema/checked", `{"items": {"type": "integer"}}`)
	lists := fileShape{"lists.yaml", "", "s%d:\n  ports: [1, x]\n  k: {a: 1, b: 1, c: 1, d: 1, e: 1, f: 1, g: 1, h: 1, i: 1, j: 1, k: 1}\n", ""}
	m.tenfold("diff with violations", 3_960, func(keys int) commandCost {
		return m.best("must be of type integer", "diff", m.write(lists, keys/12), "checked/", "--in-parts")
	})
}

// measureRefusals checks that a file past a limit is refused within a second and 200 MB.
func measureRefusals(m costMeter) {
	const deep, many, largest = "levels deep", "keys and list items", 64<<20 - 10_000
	brackets, laughs := strings.Repeat("[", 2_000), "a0: &a0 [x, x]\n"
	for i := range 70 {
		laughs += fmt.Sprintf("a%d: &a%[1]d [*a%d, *a%[2]d]\n", i+1, i)
	}
	check := func(want string, args ...string) {
		cost := m.best(want, args...)
		m.Logf("%-22s %s", args[1], cost)
		if cost.cpu > time.Second || cost.megabytes > 200 {
			m.Errorf("%s is refused too late", args[1])
		}
	}
	for _, file := range []struct {
		fileShape
		entries int
		want    string
	}{
		{fileShape{"deep.json", "", `{"a":`, ""}, 1_000_000, deep},
		{fileShape{"deep.yaml", "a: ", "[", ""}, largest, deep},
		{fileShape{"deep.toml", "a = ", "[", ""}, largest, deep},
		{fileShape{"deep-end.json", "{", "\"key%d\": \"some value\",\n", `"a":` + brackets}, 1_900_000, deep},
		{fileShape{"deep-end.yaml", "", "key%d: some value\n", "a: " + brackets}, 1_900_000, deep},
		{fileShape{"deep-end.toml", "", "key%d = 'some value'\n", "a = " + brackets}, 1_900_000, deep},
		{fileShape{"many.json", "{", "\"key%d\": \"value\", // c\n", "}"}, 2_100_000, many},
		{fileShape{"many.yaml", "", "key%d: some longer value\r\n", ""}, 2_100_000, many},
		{fileShape{"many.toml", "", "key%d = 'a longer value'\n", ""}, 2_100_000, many},
		{fileShape{"many.env", "", "KEY%d=some_longer_value\n", ""}, 2_100_000, many},
		{fileShape{"many.properties", "", "key%d=some longer value\n", ""}, 2_100_000, many},
		{fileShape{"aliases.yaml", laughs, "", ""}, 0, "the aliases up to here"},
		{fileShape{"long-keys.json", `{"` + strings.Repeat("k", 490) + `": {`, `"%d": 1,`, "}}"}, 220_000, "the keys and values up to here"},
	} {
		check(file.want, "diff", m.write(file.fileShape, file.entries), "none/")
		_ = os.Remove(filepath.Join(m.dir, file.name)) // only saves space
	}
	if err := os.Truncate(filepath.Join(m.dir, m.write(fileShape{name: "dump.json"}, 0)), 1<<30); err != nil {
		m.Fatal(err)
	}
	check("larger than 64 MiB", "diff", "dump.json", "none/")
	check("Move it out of the directory", "diff", ".", "none/")
	check("larger than 64 MiB", "diff", "/dev/zero", "none/")
}

// measureLargeExport applies an export that is past the usual limits for both bytes and entries.
func measureLargeExport(m costMeter) {
	list := fileShape{"part.json", "{", `"k%d": [` + strings.Repeat(`"abcdefghijklmnopqrstuvwxyz", `, 5_000) + "],", "}"}
	m.write(list, 220)
	for _, prefix := range []string{"large/a/", "large/b/"} {
		m.run("", "apply", list.name, prefix, "--in-parts")
	}
	m.Log("export:", m.run("", "export", "large/", "all.json"))
	m.run("larger than 64 MiB", "apply", "all.json", "copy/")
	m.Log("apply:", m.run("440 changes applied", "apply", "all.json", "copy/", "--in-parts"))
}
