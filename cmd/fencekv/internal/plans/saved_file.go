package plans

import (
	"bytes"
	"context"
	"crypto/rand"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"os"
	"strings"

	"github.com/fencekv/fencekv/client"
	"github.com/fencekv/fencekv/client/tree"
	"github.com/fencekv/fencekv/cmd/fencekv/internal/cli"
	"github.com/fencekv/fencekv/cmd/fencekv/internal/safefile"
	"github.com/fencekv/fencekv/cmd/fencekv/internal/term"
	"github.com/fencekv/fencekv/cmd/fencekv/internal/treefile"
	"github.com/fencekv/fencekv/cmd/fencekv/internal/trees"
	"github.com/fencekv/fencekv/httpapi/wire"
	"github.com/fencekv/fencekv/internal/text/redact"
	"github.com/fencekv/fencekv/internal/text/textfile"
)

// A plan has a strategy unless it has the plain format. Earlier releases wrote strategyFormat for targets of version 1.
const (
	plainFormat    = 1
	strategyFormat = 2
	hotfixFormat   = 3
)

// Strategy says how a change is rolled out. It has the values of flags of apply, by their names.
type Strategy map[string]string

func (s Strategy) format() int {
	if len(s) == 0 {
		return plainFormat
	}
	return hotfixFormat
}

// fits reports whether a plan of a format can have s.
func (s Strategy) fits(format int) bool {
	return format == s.format() || format == strategyFormat && len(s) > 0
}

// planFile is a saved plan as JSON. Its last note is a salt, see saltNote.
type planFile struct {
	Format   int      `json:"fencekvPlan"`
	Store    string   `json:"store"`
	Prefix   string   `json:"prefix"`
	Revision uint64   `json:"revision"` // at which the tree was read
	InParts  bool     `json:"inParts,omitempty"`
	Strategy Strategy `json:"strategy,omitempty"`

	ReplaceHotfixes planList[string] `json:"replaceHotfixes,omitempty"` // the keys of ReplaceHotfixFlag

	Changes planList[savedChange] `json:"changes"`
	Notes   planList[string]      `json:"notes,omitempty"`
	// Sum finds damage and edits by hand. It is no signature. It covers the fields and not the bytes,
	// because version control and CI systems change line ends and spacing. See checksum.
	Sum string `json:"sha256"`
}

// saltNote begins a note with random text. The checksum covers it, so the request IDs that show the checksum
// don't confirm a guessed password. It has no field, because 0.11.0 refuses a plan with a field that it doesn't
// know.
const saltNote = "salt of the checksum: "

// shownNote begins a note with a key that looks like a password, and that its schema shows. A plan is also shown
// without a cluster.
const shownNote = "a schema shows the value of "

type savedChange struct {
	Key       string     `json:"key"` // without the prefix
	Kind      tree.Kind  `json:"kind"`
	WriteOnly bool       `json:"writeOnly,omitempty"` // Have has no value then
	Have      savedValue `json:"have,omitzero"`       // only for reviewers
	Want      savedValue `json:"want,omitzero"`
}

type savedValue struct {
	wire.Value
	ContentType string `json:"contentType,omitempty"`
	From        string `json:"from,omitempty"` // the position, and then kindMark and the kind if it has one
}

// kindMark precedes the kind of a value. The kind has no field, because 0.3.0 refuses a plan with a field
// that it doesn't know. It applies such a plan without the kinds.
const kindMark = " //kind="

func saveValue(v tree.Value, kind string) savedValue {
	from := strings.ToValidUTF8(v.Position, "?")
	if kind != "" || strings.Contains(from, kindMark) {
		from += kindMark + kind
	}
	return savedValue{wire.MakeValue(v.Data), v.ContentType, from}
}

func (v savedValue) origin() (position, kind string) {
	position, kind, _ = strings.CutLast(v.From, kindMark)
	return position, kind
}

// value returns v without data if it has none.
func (v savedValue) value() tree.Value {
	data, _ := v.Bytes()
	position, _ := v.origin()
	return tree.Value{Data: data, ContentType: v.ContentType, Position: position}
}

// CheckPlanPath returns an error if saving a plan at path would destroy another kind of file, such as the
// configuration itself.
func CheckPlanPath(path string) error {
	if path == "" {
		return errors.New("--out is empty\nName a file, or - for standard output")
	}
	if info, err := os.Stat(path); path == "-" || err != nil || !info.Mode().IsRegular() || info.Size() == 0 {
		return nil // Save reports what else is wrong
	}
	file, err := os.Open(path)
	if err != nil {
		return err
	}
	defer file.Close()
	head, err := io.ReadAll(io.LimitReader(file, 128))
	if err != nil {
		return err
	}
	if text, _ := textfile.Decode(path, head); !treefile.IsPlan(head) && !treefile.IsPlan(text) {
		return fmt.Errorf("%s exists and is not a saved plan\nChoose another name, or move the file away", path)
	}
	return nil
}

// Save writes the plan to a file, or to standard output if path is -.
// command is what applies it, such as "apply".
func (p *Plan) Save(ctx context.Context, a *cli.App, path string, mode os.FileMode, f *Flags, command string) error {
	if err := p.checkGuard(ctx); err != nil {
		return err
	}
	m, err := p.readMask(ctx)
	if err != nil {
		return err
	}
	file, secrets := p.file(m, f)
	var text bytes.Buffer
	encoder := json.NewEncoder(&text)
	encoder.SetEscapeHTML(false)
	encoder.SetIndent("", "  ")
	if err := encoder.Encode(file); err != nil {
		return err
	}
	if secrets > 0 {
		cli.Notef(a, "warning: the saved plan contains %s in plain text, so keep it secret\n", term.CountOf(secrets, "password"))
	}
	if path == "-" {
		_, err := text.WriteTo(a.Stdout)
		return err
	}
	defer safefile.WatchReaders(a.ShowWarnings, path)()
	saved, err := safefile.New(path, mode, secrets > 0, &text)
	if err == nil {
		err = saved.Replace()
	}
	if err == nil {
		cli.Notef(a, "The plan is saved. To apply exactly this plan:\n  %s\n", a.Flags.Suggest(command, path))
	}
	return err
}

// checkGuard returns an error if the store could never apply the saved plan. People should learn that
// before the review.
func (p *Plan) checkGuard(ctx context.Context) error {
	if _, err := trees.ReadChanges(ctx, p.client, p.Have.Prefix, 1, client.AfterRevision(p.Have.Revision)); err != nil {
		return err
	}
	_, err := isUnchanged(ctx, p.client, p.Have.Prefix, p.Have.Revision)
	return err
}

// file returns p as it is saved, and how many of its new values have a password.
func (p *Plan) file(m mask, flags *Flags) (f planFile, secrets int) {
	f = planFile{
		Format: flags.Strategy.format(), Store: p.Have.Store, Prefix: p.Have.Prefix, Revision: p.Have.Revision,
		InParts: flags.InParts, Strategy: flags.Strategy, Changes: []savedChange{},
	}
	for _, c := range p.Changes {
		saved := savedChange{Key: c.Key, Kind: c.Kind, WriteOnly: m[c.Key]}
		old, next := findPasswords(c.Key, c.Have.Data, p.prefixes()), findPasswords(c.Key, c.Want.Data, p.prefixes())
		_, isMarked := m[c.Key]
		switch {
		case saved.WriteOnly, old.spans == nil && next.spans == nil:
		case isMarked:
			f.Notes = append(f.Notes, shownNote+c.Key)
		case redact.InSecretFolder(p.Want.Origin): // the saved plan won't know its source
			saved.WriteOnly = true
		default:
			c.Have.Data = old.replace("old", next, "")
		}
		if c.Kind != tree.Add {
			saved.Have = saveValue(c.Have, p.Have.Kinds[c.Key])
		}
		if c.Kind != tree.Delete {
			saved.Want = saveValue(c.Want, p.Want.Kinds[c.Key])
		}
		if saved.WriteOnly {
			saved.Have.Value = wire.Value{}
		}
		hasPassword := saved.WriteOnly || !isMarked && next.spans != nil
		if hasPassword && c.Kind != tree.Delete {
			secrets++
		}
		f.Changes = append(f.Changes, saved)
	}
	for _, key := range flags.replaceHotfixes {
		f.ReplaceHotfixes = append(f.ReplaceHotfixes, strings.ToValidUTF8(key, "?"))
	}
	for _, note := range p.Want.Notes {
		f.Notes = append(f.Notes, strings.ToValidUTF8(note, "?"))
	}
	f.Notes = append(f.Notes, saltNote+rand.Text())
	f.Sum = f.checksum()
	return f, secrets
}

// ErrNoPlan means that a file is no saved plan at all.
var ErrNoPlan = errors.New("not a saved plan")

// ErrEmpty means that the file of a plan has no text.
var ErrEmpty = errors.New("empty")

// LoadSaved reads a saved plan from a file, or from standard input if path is -.
func LoadSaved(ctx context.Context, a *cli.App, path string) (*Saved, error) {
	if info, err := os.Stat(path); path != "-" && err == nil && info.IsDir() {
		return nil, ErrNoPlan
	}
	return cli.Interruptible(ctx, func() (*Saved, error) {
		name, text, err := readPlan(path, a.Stdin)
		switch {
		case err != nil:
			return nil, err
		case len(bytes.TrimSpace(text)) == 0:
			return nil, fmt.Errorf("%s is %w\nCheck the step that should have saved the plan. Nothing was changed", name, ErrEmpty)
		case !bytes.Contains(text, []byte(`"`+treefile.PlanMark+`"`)): // other output may have got in before it
			return nil, ErrNoPlan
		}
		return parsePlan(name, text)
	})
}

func parsePlan(name string, text []byte) (*Saved, error) {
	var f planFile
	decoder := json.NewDecoder(bytes.NewReader(text))
	decoder.DisallowUnknownFields()
	err := decoder.Decode(&f)
	if f.Format > hotfixFormat {
		return nil, fmt.Errorf("%s is a plan of a newer fencekv\nApply it with the build that saved it. Nothing was changed", name)
	}
	if errors.Is(err, errLongPlan) {
		return nil, fmt.Errorf("the plan in %s %w\nSplit the change. Nothing was changed", name, err)
	}
	if err != nil || len(bytes.TrimSpace(text[decoder.InputOffset():])) > 0 || f.Sum != f.checksum() ||
		trees.ParsePrefix(f.Prefix) != nil || !f.Strategy.fits(f.Format) {
		return nil, fmt.Errorf("the plan in %s is damaged, or was edited\nMake a new one with fencekv diff --out PLAN. Nothing was changed", name)
	}
	return &Saved{name: name, file: f}, nil
}
