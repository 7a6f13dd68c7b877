package doctor

import (
	"fmt"
	"slices"
	"strings"
	"text/tabwriter"

	"github.com/fencekv/fencekv/httpapi/wire"
	"github.com/fencekv/fencekv/internal/trouble"
)

// State says whether a protection is on.
type State string

// The states.
const (
	On      State = "on"
	Off     State = "off"
	Failing State = "failing" // it is switched on, and a check says what is wrong
	Unknown State = "unknown" // the node was not reached, or doesn't tell
)

// Protections are those of one node.
type Protections struct {
	Node             string `json:"node"`
	TLS              State  `json:"tls"` // for clients
	AccessControl    State  `json:"accessControl"`
	Encryption       State  `json:"encryption"` // of the data directory
	Backups          State  `json:"backups"`
	BackupEncryption State  `json:"backupEncryption"`
	Audit            State  `json:"audit"`
	AuditReads       State  `json:"auditReads"` // off if no prefix covers a key

	AuditAwaitsKeys bool `json:"-"` // it has audited prefixes, but none covers a key
}

// Note is an audited prefix that covers no key, or a consumer that rollouts can't see. That can be on
// purpose, so it changes no result.
type Note struct {
	Nodes []string `json:"nodes"`
	wire.SettingProblem
}

func onIf(on bool) State {
	if on {
		return On
	}
	return Off
}

func protectionsOf(n node) Protections {
	p := Protections{n.String(), Unknown, Unknown, Unknown, Unknown, Unknown, Unknown, Unknown, false}
	s := n.Status
	if s == nil {
		return p
	}
	_, hasCertificate := s.CertificateEndsMs["http"]
	p.TLS, p.Encryption = onIf(hasCertificate), onIf(s.EncryptedTo != "")
	if hasState(s) {
		p.AccessControl = onIf(s.AccessControl)
	}
	p.Backups, p.BackupEncryption = onIf(s.Backup != nil), onIf(s.Backup != nil && s.Backup.Encrypted)
	if s.Backup != nil && s.Backup.Failed != "" {
		p.Backups = Failing
	}
	p.Audit, p.AuditReads = auditOf(n), auditReadsOf(s)
	p.AuditAwaitsKeys = p.AuditReads == Off && len(s.AuditReads) > 0
	return p
}

func auditOf(n node) State {
	dropsLines := func(t wire.Trouble) bool { return t.Kind == trouble.AuditLog.Name || t.Kind == trouble.AuditGap.Name }
	switch s := n.Status; {
	case slices.ContainsFunc(s.Troubles, dropsLines):
		return Failing
	case s.AuditLog != nil:
		return onIf(*s.AuditLog)
	}
	return Unknown
}

func auditReadsOf(s *wire.Status) State {
	covering := len(s.AuditReads)
	for _, problem := range s.SettingProblems {
		if problem.Problem == wire.SettingNoKey {
			covering--
		}
	}
	return onIf(covering > 0)
}

// isMistake reports whether a new node would refuse to start with a problem.
func isMistake(problem wire.SettingProblem) bool {
	return problem.Problem == wire.SettingEmpty || problem.Problem == wire.SettingQuoted
}

// checkSettings fails for the mistakes with which only a member starts.
func checkSettings(c *Check, f *facts) {
	for _, n := range f.seen {
		for _, problem := range n.Status.SettingProblems {
			if isMistake(problem) {
				c.add(Fail, problem.Advice, "On %s, %s.", n, problem.Message)
			}
		}
	}
}

// notesOf has one note for a problem that several nodes share.
func notesOf(nodes []node) (notes []Note) {
	for _, n := range nodes {
		if n.Status == nil {
			continue
		}
		for _, problem := range slices.Concat(n.Status.SettingProblems, unseenProblems(n)) {
			if isMistake(problem) {
				continue
			}
			i := slices.IndexFunc(notes, func(note Note) bool { return note.SettingProblem == problem })
			if i < 0 {
				i, notes = len(notes), append(notes, Note{SettingProblem: problem})
			}
			notes[i].Nodes = append(notes[i].Nodes, n.String())
		}
	}
	return notes
}

// writeProtections writes the table of protections, and the notes.
func (r *Report) writeProtections(b *strings.Builder) {
	if len(r.Protections) == 0 {
		return
	}
	b.WriteString("\n")
	table := tabwriter.NewWriter(b, 0, 0, 2, ' ', 0)
	fmt.Fprintln(table, "NODE\tTLS\tACCESS CONTROL\tENCRYPTION\tBACKUPS\tAUDIT")
	for _, p := range r.Protections {
		backups := detailed(p.Backups, p.BackupEncryption, "encrypted", "plain")
		noReads := "no reads"
		if p.AuditAwaitsKeys {
			noReads = "no audited key yet"
		}
		audit := detailed(p.Audit, p.AuditReads, "with reads", noReads)
		fmt.Fprintf(table, "%s\t%s\t%s\t%s\t%s\t%s\n", printable(p.Node), p.TLS, p.AccessControl, p.Encryption, backups, audit)
	}
	_ = table.Flush() // a strings.Builder takes everything
	if len(r.Notes) > 0 {
		b.WriteString("\n")
	}
	for _, note := range r.Notes {
		label := "note  settings"
		if note.Problem == problemUnseen {
			label = "note  rollouts"
		}
		writeParagraph(b, label, fmt.Sprintf("On %s, %s.", strings.Join(note.Nodes, ", "), note.Message))
		writeAdvice(b, note.Advice)
	}
}

// detailed adds a word about an option to a protection that is on.
func detailed(protection, option State, ifOn, ifOff string) string {
	switch {
	case protection == On && option == On:
		return "on, " + ifOn
	case protection == On && option == Off:
		return "on, " + ifOff
	}
	return string(protection)
}
