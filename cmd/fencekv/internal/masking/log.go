package masking

import (
	"errors"
	"regexp"
	"strings"
	"unicode"
)

// This file treats the output of a check in a log as a report treats it. A log often has more readers than the store,
// and a password need not have a schema.

// outputError is the failure of a script, with what it has printed.
type outputError struct {
	cause  error
	output string
}

// WithOutput adds a script's output to its failure. The output may be empty.
func WithOutput(failure error, output string) error {
	if output == "" {
		return failure
	}
	return &outputError{failure, output}
}

func (e *outputError) Error() string { return e.cause.Error() + ": " + e.output }
func (e *outputError) Unwrap() error { return e.cause }

// ForLog returns err with the output of WithOutput in one line, and without any values. err may be nil.
func (v *Values) ForLog(err error) error {
	failure, ok := errors.AsType[*outputError](err)
	if !ok {
		return err
	}
	m := &Mask{}
	v.mu.Lock()
	for name, data := range v.seen.Values(v.seen.Keys()) {
		m.others = append(m.others, value{name, data})
	}
	v.mu.Unlock()
	line := strings.Join(strings.Fields(m.ForLog().Hide(failure.output)), " ")
	shown := WithOutput(failure.cause, line)
	return &hiddenError{strings.Replace(err.Error(), failure.Error(), shown.Error(), 1), err}
}

// ForLog returns a mask that also hides the values that aren't marked as secret, and control characters.
func (m *Mask) ForLog() *Mask {
	return &Mask{secret: m.secret, others: m.others, unsure: true, printable: true}
}

// controlSequence matches the escape codes for colours and for moving the cursor.
var controlSequence = regexp.MustCompile(`\x1b\[[0-?]*[ -/]*[@-~]`)

// withoutSequences comes before masking, because an escape code can split a value or become part of its word.
func withoutSequences(text string) string { return controlSequence.ReplaceAllString(text, "") }

// printable replaces each character that could control a terminal by a space.
func printable(text string) string {
	return strings.Map(func(r rune) rune {
		if r == '\n' || r == '\t' || unicode.IsPrint(r) {
			return r
		}
		return ' '
	}, text)
}
