package contract

import (
	"os"
	"slices"
	"strconv"
	"strings"
	"testing"

	"github.com/fencekv/fencekv/httpapi/wire"
)

// testCase is one case of cases.txt, for one code.
type testCase struct {
	name  string
	nodes int
	calls []call
}

type call struct {
	kind     string
	options  options
	tries    []try
	repeats  bool     // the last try, until the time is over
	outcomes []string // any of them is right
	code     string   // empty if it is not checked
}

type try struct {
	line                           string
	pause, request, node, response string
	options                        options
}

// options are words of the form NAME or NAME=VALUE.
type options map[string]string

func (o options) has(name string) bool {
	_, found := o[name]
	return found
}

func (o options) number(name string) float64 {
	n, _ := strconv.ParseFloat(o[name], 64) // 0 if it is absent
	return n
}

var rulesByName = map[string]wire.Rules{
	"TryLater": wire.TryLater, "TryElsewhere": wire.TryElsewhere, "Electing": wire.Electing, "Undecided": wire.Undecided,
	"Conclusive": wire.Conclusive, "Recorded": wire.Recorded, "NoSeal": wire.NoSeal, "EndsWait": wire.EndsWait,
}

func readCases(t *testing.T) (cases []testCase) {
	text, err := os.ReadFile("cases.txt")
	if err != nil {
		t.Fatal(err)
	}
	for _, block := range strings.Split(string(text), "\n== ")[1:] {
		name, body, _ := strings.Cut(block, "\n")
		_, each, found := strings.Cut("\n"+body, "\neach ")
		if !found {
			cases = append(cases, parseCase(t, name, body))
			continue
		}
		each, _, _ = strings.Cut(each, "\n")
		for _, code := range codesWith(t, strings.Fields(each)) {
			cases = append(cases, parseCase(t, name+"/"+code, strings.ReplaceAll(body, "CODE", code)))
		}
	}
	return cases
}

// codesWith returns the codes that have all the named rules, and none of those that begin with a minus.
func codesWith(t *testing.T, names []string) (codes []string) {
	for _, info := range wire.Codes() {
		differs := func(name string) bool {
			name, without := strings.CutPrefix(name, "-")
			if rulesByName[name] == 0 {
				t.Fatalf("there is no rule %s", name)
			}
			return info.Rules.Has(rulesByName[name]) == without
		}
		if !slices.ContainsFunc(names, differs) {
			codes = append(codes, string(info.Code))
		}
	}
	if len(codes) == 0 {
		t.Fatalf("no code has the rules %s", names)
	}
	return codes
}

func parseCase(t *testing.T, name, body string) testCase {
	c, next := testCase{name: name, nodes: 1}, call{}
	for line := range strings.SplitSeq(body, "\n") {
		switch words := strings.Fields(line); {
		case len(words) == 0, words[0] == "#", words[0] == "each":
		case words[0] == "nodes":
			c.nodes, _ = strconv.Atoi(words[1]) // no client accepts 0
		case words[0] == "call":
			next = call{kind: words[1], options: parseOptions(t, words[2:], "id wait idle grace watches")}
		case words[0] == "...":
			next.repeats = true
		case words[0] == "=":
			next.outcomes, next.code = strings.Split(words[1], "|"), strings.Join(words[2:], " ")
			c.calls, next = append(c.calls, next), call{}
		case len(words) >= 4:
			const known = "new-id base-age no-wait takes retry-after unknown was-applied outdated other-store proxied via leader"
			next.tries = append(next.tries, try{line, words[0], words[1], words[2], words[3], parseOptions(t, words[4:], known)})
		default:
			t.Fatalf("%s: can't read %q", name, line)
		}
	}
	if len(c.calls) == 0 || next.kind != "" {
		t.Fatalf("%s: a verdict is missing", name)
	}
	return c
}

func parseOptions(t *testing.T, words []string, known string) options {
	o := options{}
	for _, word := range words {
		name, value, _ := strings.Cut(word, "=")
		if !slices.Contains(strings.Fields(known), name) {
			t.Fatalf("there is no option %s", name)
		}
		o[name] = value
	}
	return o
}
