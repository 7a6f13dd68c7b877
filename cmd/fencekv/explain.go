package main

import (
	"cmp"
	"encoding/json"
	"errors"
	"fmt"
	"os"
	"regexp"
	"strings"

	"github.com/fencekv/fencekv/client"
	"github.com/fencekv/fencekv/httpapi/wire"
)

// explanation is an error as people read it.
type explanation struct {
	wrong  string     // the first line: what is wrong
	advice string     // the second line: what to do
	facts  [][]string // names and values
}

func (e explanation) render(on screen) string {
	text := on.paint(red, on.wrap("fencekv: "+printableLines(e.wrong))) + "\n"
	if e.advice != "" {
		text += on.wrap(printableLines(e.advice)) + "\n"
	}
	var facts sheet
	for _, fact := range e.facts {
		facts.rows = append(facts.rows, []string{"  " + fact[0], fact[1]})
	}
	return text + facts.render(on)
}

// printableLines quotes the lines that could send commands to the terminal. An error can contain the
// name of a file that somebody else chose.
func printableLines(text string) string {
	lines := strings.Split(text, "\n")
	for i, line := range lines {
		if spaced := strings.ReplaceAll(line, "\t", " "); printable(spaced) != spaced {
			lines[i] = printable(line)
		}
	}
	return strings.Join(lines, "\n")
}

// explain prints why the program fails and returns its exit code.
func (a *app) explain(err error) int {
	on := a.screenOf(a.stderr)
	if unknown, ok := errors.AsType[*client.UnknownError](err); ok {
		fmt.Fprint(a.stderr, describeUnknown(&a.flags, unknown).render(on))
		return wire.ExitUnknown
	}
	var e explanation
	r := refusalIn(err)
	switch {
	case r == nil:
		e = describeError(&a.flags, err)
	case a.flags.output == asJSON:
		_ = json.NewEncoder(a.stderr).Encode(r.Problem) // there is no other place to report a failure
		return exitCodeOf(err)
	default:
		e = describeRefusal(r)
		if r.Code == wire.CodeUnauthenticated {
			e.advice = a.sentCredential(e.advice)
		}
	}
	if unsent, ok := errors.AsType[*unsentError](err); ok {
		e.advice += "\nThe write was not sent now, but an earlier try may have taken effect.\nTo find out, repeat the command or use fencekv request show."
		if r == nil {
			e.facts = [][]string{{"request", unsent.requestID}, {"outcome", string(wire.Unknown)}}
		}
	}
	fmt.Fprint(a.stderr, e.render(on))
	return exitCodeOf(err)
}

// refusalIn returns the refusal that caused err, or nil.
func refusalIn(err error) *refusal {
	p, ok := errors.AsType[*wire.Problem](err)
	if !ok {
		return nil
	}
	if unsent, ok := errors.AsType[*unsentError](err); ok {
		write := *p
		write.RequestID, write.Outcome = unsent.requestID, wire.Unknown
		return &refusal{&write, true}
	}
	if r, ok := errors.AsType[*refusal](err); ok {
		return r
	}
	return &refusal{p, true} // an error of taking a lock
}

func exitCodeOf(err error) int {
	switch {
	case hasType[*wire.Problem](err):
		info, _ := wire.Lookup(client.CodeOf(err))
		return info.Exit
	case hasType[*client.UnavailableError](err):
		return wire.ExitServer
	case hasType[*client.NoKeysError](err), errors.Is(err, errNotFound):
		return wire.ExitNotFound
	case hasType[*uncoveredError](err):
		return wire.ExitStaleOwner // the same as if the store had refused the token
	}
	return wire.ExitUsage
}

// sentCredential says which credential a node has refused, or what is wrong with it. The answer of the node
// does not: it is the same for all reasons.
func (a *app) sentCredential(advice string) string {
	from, text := envAuthToken, a.env(envAuthToken)
	if file := a.flags.authTokenFile; file != "" {
		content, _ := os.ReadFile(file) // empty if it is gone
		from, text = file, string(content)
	}
	text = strings.TrimSpace(text)
	secret, _, err := wire.ParseJoinSecret(text)
	switch {
	case text == "" && a.flags.tls.Cert != "":
		return fmt.Sprintf("You sent the certificate %s. %s", a.flags.tls.Cert, advice)
	case text == "" && from != envAuthToken:
		return from + " is empty. Put your secret into it."
	case text == "":
		return fmt.Sprintf("Give your secret with --auth-token-file or %s.", envAuthToken)
	case err != nil && from == envAuthToken:
		return fmt.Sprintf("%s %v. To name a file, use --auth-token-file.", from, err)
	case err != nil:
		return fmt.Sprintf("%s %v. %s", from, err, advice)
	}
	return fmt.Sprintf("You sent the secret %s from %s. %s", secret.ID, from, advice)
}

func describeUnknown(f *globalFlags, unknown *client.UnknownError) explanation {
	reason, _ := networkTrouble(f, unknown.Err)
	if r := refusalIn(unknown.Err); r != nil {
		reason = describeRefusal(r).wrong
	}
	e := explanation{
		wrong: "outcome unknown: the change may have taken effect, or may yet",
		facts: [][]string{
			{"last try", unknown.Endpoint + ": " + reason},
			{"request", unknown.RequestID},
			{"code", string(wire.CodeOutcomeUnknown)},
			{"outcome", string(wire.Unknown)},
		},
	}
	request := unknown.RequestID
	if unknown.RequestBase != nil {
		request += " --request-base " + wire.FormatNumber(*unknown.RequestBase)
	}
	switch {
	case unknown.RequestID == "":
		e.advice = "Check the current state before you run the command again."
	case f.resends:
		e.advice = fmt.Sprintf(`To get its answer, repeat the command with these flags:
  --request-id %[1]s
It takes effect at most once. Or make sure that it never does:
  fencekv request seal SCOPE %[1]s`, request)
	default:
		e.advice = "Make sure that it never does, or learn that it did:\n  fencekv request seal SCOPE " + request
	}
	return e
}

// ownAdvice splits a node's detail before the first sentence that says what to do. It skips quoted names.
// TestAdviceOfNodesIsFound compares the verbs with the texts in httpapi.
var ownAdvice = regexp.MustCompile(`^((?:[^"]|"(?:[^"\\]|\\.)*")*?)\. ((?:Ask|Check|Deletes?|Its operator|List|Lock|Read|Send|Store|Use|Wait) .*?)\.?$`)

// describeRefusal explains a node's answer. The advice comes from the table of codes, unless the node
// has a more exact one.
func describeRefusal(r *refusal) explanation {
	info, _ := wire.Lookup(r.Code)
	detail, advice := r.Detail, info.Advice
	if detail == "" || detail == info.Text { // after its first sentence, that text is about HTTP
		detail, _, _ = strings.Cut(info.Text, ". ")
		detail = strings.ToLower(detail[:1]) + strings.ReplaceAll(detail[1:], "`bound`", fmt.Sprint(r.Bound))
	} else if parts := ownAdvice.FindStringSubmatch(detail); parts != nil {
		detail = parts[1]
		if !strings.Contains(parts[2], "Retry-After") {
			advice = parts[2] + "."
		}
	}
	return explanation{
		wrong:  printable(strings.ToLower(cmp.Or(r.Title, info.Title))) + ": " + printable(detail),
		advice: printable(advice),
		facts:  append(problemFacts(r.Problem), []string{"code", string(r.Code)}, []string{"outcome", mark(r.write, string(r.Outcome))}),
	}
}

// problemFacts lists the facts behind a refusal, the most important first.
func problemFacts(p *wire.Problem) [][]string {
	rows := [][]string{
		{"field", p.Field},
		{"resource", p.Resource},
		{"key", p.Key},
		{"token", number(p.Token)},
		{"max token", number(p.MaxToken)},
		{"enforced by", enforcement(p.EnforcedBy)},
		{"issued", number(p.Issued)},
		{"holder", p.Holder},
		{"remaining", duration(p.RemainingMs)},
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
	if p.Schema != "" {
		rows = append(rows, []string{"schema", fmt.Sprintf("%s at revision %d", p.Schema, p.SchemaRevision)})
	}
	for _, v := range p.Violations[min(1, len(p.Violations)):] { // the detail has the first
		rows = append(rows, []string{"also", p.Key + v.At + " " + v.Message})
	}
	return append(rows,
		[]string{"expected sequence", number(p.Expected)},
		[]string{"horizon", number(p.Horizon)},
		[]string{"limit", p.Limit},
		[]string{"bound", number(p.Bound)},
		[]string{"request", p.RequestID},
		[]string{"node", p.Node},
	)
}

// enforcement describes in one line why a token is enforced.
func enforcement(e *wire.Enforcement) string {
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

// exitWith prints err and returns code as the exit status. Verbs that run a command use special
// codes, which differ from those that commands usually have.
func exitWith(a *app, code int, err error) error {
	a.explain(err)
	return exitStatus(code)
}

// asRefusal turns a refusal from package client into a *refusal, which all commands print the same
// way.
func asRefusal(err error) error {
	if problem, ok := errors.AsType[*client.Problem](err); ok {
		return &refusal{problem, false}
	}
	return err
}

// errNotFound ends the program with the exit code for things that do not exist.
var errNotFound = errors.New("not found")
