package cli

import (
	"cmp"
	"encoding/json"
	"errors"
	"fmt"
	"strings"

	"github.com/fencekv/fencekv/client"
	"github.com/fencekv/fencekv/cmd/fencekv/internal/term"
	"github.com/fencekv/fencekv/fsm"
	"github.com/fencekv/fencekv/httpapi/wire"
	"github.com/fencekv/fencekv/internal/text/lazy"
	"github.com/fencekv/fencekv/internal/text/shell"
	"github.com/fencekv/fencekv/internal/text/textfile"
)

// explanation is an error as people read it.
type explanation struct {
	Wrong  string     // the first line: what is wrong
	advice string     // the second line: what to do
	facts  [][]string // names and values
}

func (e explanation) render(on term.Screen) string {
	text := on.Paint(term.Red, on.Wrap("fencekv: "+printableLines(e.Wrong))) + "\n"
	if e.advice != "" {
		text += on.Wrap(printableLines(e.advice)) + "\n"
	}
	var facts term.Sheet
	for _, fact := range e.facts {
		facts.Rows = append(facts.Rows, []string{"  " + fact[0], fact[1]})
	}
	return text + facts.Render(on)
}

// printableLines quotes the lines that could send commands to the terminal. An error can contain the
// name of a file that somebody else chose.
func printableLines(text string) string {
	lines := strings.Split(text, "\n")
	for i, line := range lines {
		if spaced := strings.ReplaceAll(line, "\t", " "); term.Printable(spaced) != spaced {
			lines[i] = term.Printable(line)
		}
	}
	return strings.Join(lines, "\n")
}

// noWriteError is the failure of a command that sends a token, but writes nothing.
type noWriteError struct{ error }

func (e noWriteError) Unwrap() error { return e.error }

// AsNoWrite marks the result of such a command, because its refusals are no late writes.
func AsNoWrite(err error) error {
	if err == nil {
		return nil
	}
	return noWriteError{err}
}

// Explain prints why the program fails and returns its exit code.
func (a *App) Explain(err error) int {
	on := a.ScreenOf(a.Stderr)
	if unknown, ok := errors.AsType[*client.UnknownError](err); ok {
		fmt.Fprint(a.Stderr, describeUnknown(&a.Flags, err, unknown).render(on))
		return wire.ExitUnknown
	}
	var e explanation
	r := refusalIn(err)
	switch {
	case r == nil:
		e = describeError(&a.Flags, err)
	case a.Flags.Output == AsJSON:
		_ = json.NewEncoder(a.Stderr).Encode(r.Problem) // there is no other place to report a failure
		return exitCodeOf(err)
	default:
		e = DescribeRefusal(r)
		switch subject := cmp.Or(r.Key, r.Resource); {
		case r.Code == wire.CodeUnauthenticated:
			e.advice = a.sentCredential(e.advice)
		case r.Code == wire.CodeForbidden:
			e.clarifyRights()
		case r.Code == wire.CodeTokenRequired && a.Flags.has("lease-key"): // no token helps a value that expires
		case r.Code == wire.CodeTokenRequired && subject != "" && a.Flags.has("wait") && !isOn(a.Flags.running, "no-lock"):
			e.advice = a.Flags.adviseLock(subject)
		case r.Code == wire.CodeLockHeld && fsm.IsEndless(r.RemainingMs): // the node's advice fits every command
		case r.Code == wire.CodeLockHeld && !a.Flags.Allows("wait"):
			e.advice = "Try again later. If the holder is stuck, use fencekv locks revoke."
		case r.Code == wire.CodeStaleOwner && subject != "": // without --resource, the reader needs a right on the whole store
			filter := "--late"
			if hasType[noWriteError](err) {
				filter = "--refused"
			}
			e.advice += " For the evidence, run:\n" + a.Flags.Suggest("decisions "+filter+" --resource "+shell.Word(subject))
		}
	}
	if unsent, ok := errors.AsType[*unsentError](err); ok {
		e.advice += "\nThe write was not sent now, but an earlier try may have taken effect.\nTo find out, repeat the command or use fencekv request show."
		if r == nil {
			e.facts = [][]string{{"request", unsent.requestID}, {"outcome", string(wire.Unknown)}}
		}
	}
	fmt.Fprint(a.Stderr, e.render(on))
	return exitCodeOf(err)
}

// refusalIn returns the refusal that caused err, or nil.
func refusalIn(err error) *Refusal {
	p, ok := errors.AsType[*wire.Problem](err)
	if !ok {
		return nil
	}
	if unsent, ok := errors.AsType[*unsentError](err); ok {
		write := *p
		write.RequestID, write.Outcome = unsent.requestID, wire.Unknown
		return &Refusal{&write, true}
	}
	if r, ok := errors.AsType[*Refusal](err); ok {
		return r
	}
	return &Refusal{p, true} // an error of taking a lock
}

func exitCodeOf(err error) int {
	switch {
	case hasType[*wire.Problem](err):
		info, _ := wire.Lookup(client.CodeOf(err))
		return info.Exit
	case hasType[*client.UnavailableError](err):
		return wire.ExitServer
	case hasType[*client.NoKeysError](err), errors.Is(err, ErrNotFound):
		return wire.ExitNotFound
	case hasType[unfencedError](err):
		return wire.ExitStaleOwner // the same as if the store had refused the token
	}
	return wire.ExitUsage
}

// sentCredential says which credential a node has refused, or what is wrong with it. The answer of the node
// does not: it is the same for all reasons.
func (a *App) sentCredential(advice string) string {
	if a.Flags.Login != (Login{}) {
		return fmt.Sprintf("The login used the token %s. An administrator can see the rules with fencekv access issuer ls.", a.Flags.Login.origin())
	}
	if a.Flags.SignsOn {
		return advice
	}
	if a.Flags.Session != "" && a.Flags.AuthTokenFile == a.Flags.Session {
		return "Your session has ended. To sign in again, run:\n" + a.Flags.Suggest("access login")
	}
	from, text := EnvAuthToken, a.Env(EnvAuthToken)
	if file := a.Flags.AuthTokenFile; file != "" {
		content, _ := textfile.Read(file, textfile.MaxSettings) // empty if it is gone
		from, text = file, string(content)
	}
	text = strings.TrimSpace(text)
	secret, _, err := wire.ParseJoinSecret(text)
	switch {
	case text == "" && a.Flags.Tls.Cert != "":
		return fmt.Sprintf("You sent the certificate %s. %s", a.Flags.Tls.Cert, advice)
	case text == "" && from != EnvAuthToken:
		return from + " is empty. Put your secret into it."
	case text == "":
		return fmt.Sprintf("Give your secret with --auth-token-file or %s.", EnvAuthToken)
	case err != nil && from == EnvAuthToken:
		return fmt.Sprintf("%s %v. To name a file, use --auth-token-file.", from, err)
	case err != nil:
		return fmt.Sprintf("%s %v. %s", from, err, advice)
	}
	return fmt.Sprintf("You sent the secret %s from %s. %s", secret.ID, from, advice)
}

// ownAdvice splits a node's detail before the first sentence that says what to do. It skips quoted names.
// TestAdviceOfNodesIsFound compares the verbs with the texts in httpapi.
var ownAdvice = lazy.Regexp(`^((?:[^"]|"(?:[^"\\]|\\.)*")*?)\. ((?:Ask|Check|Deletes?|Its operator|List|Lock|Read|Send|Sign|Store|Use|Wait) .*?)\.?$`)

// DescribeRefusal explains a node's answer. The advice comes from the table of codes, unless the node
// has a more exact one.
func DescribeRefusal(r *Refusal) explanation {
	info, _ := wire.Lookup(r.Code)
	detail, advice := r.Detail, info.Advice
	if detail == "" || detail == info.Text { // after its first sentence, that text is about HTTP
		detail, _, _ = strings.Cut(info.Text, ". ")
		detail = strings.ToLower(detail[:1]) + strings.ReplaceAll(detail[1:], "`bound`", fmt.Sprint(r.Bound))
	} else if parts := ownAdvice().FindStringSubmatch(detail); parts != nil {
		detail = parts[1]
		if !strings.Contains(parts[2], "Retry-After") {
			advice = parts[2] + "."
		}
	}
	return explanation{
		Wrong:  term.Printable(strings.ToLower(cmp.Or(r.Title, info.Title))) + ": " + term.Printable(detail),
		advice: term.Printable(advice),
		facts:  append(problemFacts(r.Problem), []string{"code", string(r.Code)}, []string{"outcome", term.Mark(r.write, string(r.Outcome))}),
	}
}

// problemFacts lists the facts behind a refusal, the most important first.
func problemFacts(p *wire.Problem) [][]string {
	rows := [][]string{
		{"field", p.Field},
		{"resource", p.Resource},
		{"key", p.Key},
		{"token", term.Number(p.Token)},
		{"max token", term.Number(p.MaxToken)},
		{"enforced by", Enforcement(p.EnforcedBy)},
		{"issued", term.Number(p.Issued)},
		{"holder", p.Holder},
		{"remaining", describeRemaining(p)},
	}
	if p.Code == wire.CodeStaleOwner && p.EnforcedBy != nil { // the detail has the other facts
		rows = [][]string{{"enforced at", p.EnforcedBy.At}}
	}
	if p.Applied != nil {
		rows = append(rows, []string{"applied before", appliedAt(p.Applied)})
	}
	if p.Current != nil {
		rows = append(rows, []string{"current revision", fmt.Sprint(*p.Current)})
	}
	if p.FailedOp != nil {
		rows = append(rows, []string{"failed operation", fmt.Sprint(*p.FailedOp)})
	}
	if p.SchemaRevision != 0 { // otherwise the refused write itself has the schema
		rows = append(rows, []string{"schema", fmt.Sprintf("%s at revision %d", p.Schema, p.SchemaRevision)})
	}
	for _, v := range p.Violations[min(1, len(p.Violations)):] { // the detail has the first
		rows = append(rows, []string{"also", cmp.Or(v.Key, p.Key) + v.At + " " + v.Message})
	}
	for _, key := range p.Keys {
		rows = append(rows, []string{"not kept", key})
	}
	return append(rows,
		[]string{"expected sequence", term.Number(p.Expected)},
		[]string{"horizon", term.Number(p.Horizon)},
		[]string{"limit", p.Limit},
		[]string{"bound", term.Number(p.Bound)},
		[]string{"request", p.RequestID},
		[]string{"node", p.Node},
	)
}

// describeRemaining keeps people from taking the rest of a lease for the time until the lock is free.
func describeRemaining(p *wire.Problem) string {
	remaining := term.Duration(p.RemainingMs)
	return remaining + term.Mark(remaining != "" && p.Code == wire.CodeLockHeld, " of the lease, which a running holder renews")
}

// Enforcement describes in one line why a token is enforced.
func Enforcement(e *wire.Enforcement) string {
	if e == nil {
		return ""
	}
	var b strings.Builder
	fmt.Fprintf(&b, "token %d", e.Token)
	if e.Holder != "" {
		fmt.Fprintf(&b, " of %s", e.Holder)
	}
	if e.Resource != "" {
		fmt.Fprintf(&b, " on %s", e.Resource)
	}
	fmt.Fprintf(&b, ", by %s at revision %d", e.Cause, e.Revision)
	if e.At != "" {
		fmt.Fprintf(&b, ", %s", e.At)
	}
	return b.String()
}

func appliedAt(at *wire.AppliedAt) string {
	s := fmt.Sprintf("at revision %d", at.Revision)
	if at.Version > 0 {
		s += fmt.Sprintf(", version %d", at.Version)
	}
	if at.Token > 0 {
		s += fmt.Sprintf(", with token %d", at.Token)
	}
	return s
}

// ExitWith prints err and returns code as the exit status. Verbs that run a command use special
// codes, which differ from those that commands usually have.
func ExitWith(a *App, code int, err error) error {
	a.Explain(err)
	return ExitStatus(code)
}

// AsRefusal turns a refusal from package client into a *refusal, which all commands print the same
// way.
func AsRefusal(err error) error {
	if problem, ok := errors.AsType[*client.Problem](err); ok {
		return &Refusal{problem, false}
	}
	return err
}

// ErrNotFound ends the program with the exit code for things that do not exist.
var ErrNotFound = errors.New("not found")
