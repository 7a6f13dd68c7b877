// Package masking keeps passwords out of what a command prints about scripts and templates. Those are the values
// that a schema marks as writeOnly, and what looks like a password in the keys without a mark.
package masking

import (
	"context"
	"iter"
	"maps"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/fencekv/fencekv/client"
	"github.com/fencekv/fencekv/fsm"
	"github.com/fencekv/fencekv/internal/text/redact"
)

// patience is how long a message waits for the store to say which keys are secret.
const patience = 2 * time.Second

// Values has the current and earlier values that a command has seen. Several goroutines may use it.
type Values struct {
	client  *client.Client
	folders []string // keys that stand for all that a prefix could have

	mu     sync.Mutex // guards the fields below
	seen   redact.Seen
	marked map[string]bool // a key stays secret even if its schema goes
}

// New returns Values that ask c which keys are secret. Old files may have deleted keys of prefixes.
func New(c *client.Client, prefixes ...string) *Values {
	v := &Values{client: c, marked: map[string]bool{}}
	for _, prefix := range prefixes {
		if key := prefix + fsm.TreeSchemaName; fsm.KeyProblem(key) == "" {
			v.folders = append(v.folders, key)
		}
	}
	return v
}

// Add notes the values of a tree, which may be nil.
func (v *Values) Add(t *client.Tree) {
	if t == nil {
		return
	}
	v.mu.Lock()
	defer v.mu.Unlock()
	v.seen.Add(func(yield func(string, []byte) bool) {
		for name, k := range t.Keys {
			if !yield(name, k.Value) {
				return
			}
		}
	})
}

// Mask asks the store which of the values are secret. If that gives no answer, all of them may be.
func (v *Values) Mask(ctx context.Context) *Mask {
	v.mu.Lock()
	keys := v.seen.Keys()
	v.mu.Unlock()
	found, err := v.ask(ctx, slices.Concat(keys, v.folders))

	v.mu.Lock()
	defer v.mu.Unlock()
	for key, isWriteOnly := range found {
		if isWriteOnly {
			v.marked[key] = true
		}
	}
	m := &Mask{unsure: err != nil, expected: len(v.marked) > 0}
	for name, data := range v.seen.Values(keys) {
		if v.marked[name] {
			m.secret = append(m.secret, value{name, data})
			continue
		}
		m.others = append(m.others, value{name, data})
		if _, isShown := found[name]; !isShown {
			for _, span := range redact.FindPasswords(name, data) {
				m.secret = append(m.secret, value{name, data[span.Start:span.End]})
			}
		}
	}
	return m
}

func (v *Values) ask(ctx context.Context, keys []string) (map[string]bool, error) {
	all := map[string]bool{}
	for part := range slices.Chunk(keys, 4_000) { // so that the patience is for one call
		ctx, cancel := context.WithTimeout(ctx, patience)
		found, err := v.client.WriteOnlyMarks(ctx, part)
		if cancel(); err != nil {
			return all, err
		}
		maps.Copy(all, found)
	}
	return all, nil
}

// Mask hides the secrets of one moment.
type Mask struct {
	secret, others values
	unsure         bool // the others may be secret, too
	expected       bool // a schema has a place for a secret, even if no key is there now
	printable      bool // see ForLog
}

type value struct {
	name string
	data []byte
}

type values []value

func (list values) all() iter.Seq2[string, []byte] {
	return func(yield func(string, []byte) bool) {
		for _, v := range list {
			if !yield(v.name, v.data) {
				return
			}
		}
	}
}

// IsEmpty reports whether there is nothing to hide.
func (m *Mask) IsEmpty() bool { return len(m.secret) == 0 && !m.unsure }

// AddOldFile hides the words of a file that neither its next content nor a known value explains. An
// earlier process may have written it, with secrets that nobody knows any more.
func (m *Mask) AddOldFile(old, next []byte) {
	if m.IsEmpty() && !m.expected {
		return
	}
	explained := map[string]bool{}
	for _, v := range slices.Concat(m.secret, m.others, values{{data: next}}) {
		for word := range redact.Words(string(v.data)) {
			explained[word] = true
		}
	}
	for word := range redact.Words(string(old)) {
		if !explained[word] {
			explained[word] = true
			m.secret = append(m.secret, value{"old text", []byte(word)})
		}
	}
}

// Hide replaces the secrets in text by the names of their keys.
func (m *Mask) Hide(text string) string {
	if m.printable {
		return printable(m.hide(withoutSequences(text), redact.Certain))
	}
	return m.hide(text, redact.Certain)
}

func (m *Mask) hide(text string, care redact.Care) string {
	text = redact.Hide(text, m.secret.all(), care)
	if m.unsure {
		text = redact.Hide(text, m.others.all(), redact.Possible)
	}
	return text
}

// HideError is like Hide for an error of a template.
func (m *Mask) HideError(err error) error {
	return &hiddenError{m.hide(err.Error(), redact.OwnMessage), err}
}

type hiddenError struct {
	text  string
	cause error
}

func (e *hiddenError) Error() string { return e.text }
func (e *hiddenError) Unwrap() error { return e.cause }

// Limits for the output of a command, in bytes.
const (
	maxOutput = 256 << 10
	maxEnd    = 4 << 10
)

// Output is a writer that keeps the end of a command's output, until its secrets are hidden.
type Output struct {
	mu   sync.Mutex // a process that the command has left behind may still write
	text []byte
	cut  bool
}

// Write implements io.Writer.
func (o *Output) Write(p []byte) (int, error) {
	o.mu.Lock()
	defer o.mu.Unlock()
	if o.text = append(o.text, p...); len(o.text) > maxOutput {
		o.text, o.cut = o.text[len(o.text)-maxOutput:], true
	}
	return len(p), nil
}

// IsEmpty reports whether nothing was written.
func (o *Output) IsEmpty() bool {
	o.mu.Lock()
	defer o.mu.Unlock()
	return len(o.text) == 0
}

// Text returns the output without the secrets of m, and without colours.
func (o *Output) Text(m *Mask) string {
	o.mu.Lock()
	defer o.mu.Unlock()
	text := withoutSequences(string(o.text))
	if !o.cut {
		return m.Hide(text)
	}
	_, whole, _ := strings.Cut(text, "\n") // nothing would recognize half of a secret
	return "...\n" + m.Hide(whole)
}

// End returns as much of Text as fits into an error.
func (o *Output) End(m *Mask) string {
	text := o.Text(m)
	return strings.TrimSpace(text[max(0, len(text)-maxEnd):])
}
