package main

import (
	"errors"
	"fmt"
	"regexp"
	"slices"
	"strings"
)

const (
	module   = "github.com/fencekv/fencekv/"
	listFile = "test/tools/strictgo/skips.txt"
)

// skip is a test that has skipped, or a line of the list.
type skip struct {
	dir, test, message string
}

var logEntry = regexp.MustCompile(`(?m)^ +\S+\.go:\d+: ?`)

// newSkip finds the message of a skip in the test's output. It is the last entry of one line, because
// testscript logs its whole script afterwards. If there is none, it is the start of the last entry.
func newSkip(pkg, test string, output []string) skip {
	s := skip{dir: strings.TrimPrefix(pkg, module), test: test}
	for _, entry := range slices.Backward(logEntry.Split(strings.Join(output, ""), -1)[1:]) {
		first, _, long := strings.Cut(strings.TrimSpace(entry), "\n")
		if !long || s.message == "" {
			s.message = strings.Join(strings.Fields(first), " ")
		}
		if !long {
			break
		}
	}
	return s
}

// list has the skips that CI accepts.
type list []skip

func parseList(text string) (l list, err error) {
	explained := false
	for i, line := range strings.Split(text, "\n") {
		words := strings.Fields(line)
		switch {
		case len(words) == 0:
			explained = false
		case strings.HasPrefix(line, "#"):
			explained = true
		case len(words) < 3 || !explained:
			return nil, fmt.Errorf("%s:%d: want a folder, a test and a message, below a comment with the reason", listFile, i+1)
		default:
			l = append(l, skip{words[0], words[1], strings.Join(words[2:], " ")})
		}
	}
	return l, nil
}

func (l list) has(s skip) bool {
	return slices.ContainsFunc(l, func(listed skip) bool {
		named := listed.test == "*" || strings.HasPrefix(s.test+"/", listed.test+"/")
		return listed.dir == s.dir && named && strings.Contains(s.message, listed.message)
	})
}

func unlistedError(skips []skip) error {
	text := "FAIL: these tests skipped. Make them run, for example with a package in .ci/run. Or add\n" +
		"these lines to " + listFile + ", below a comment that says why CI can do without them:"
	for _, s := range skips {
		if s.message == "" {
			s.message = "(first give t.Skip a message)"
		}
		text += fmt.Sprintf("\n%s %s %s", s.dir, s.test, s.message)
	}
	return errors.New(text)
}
