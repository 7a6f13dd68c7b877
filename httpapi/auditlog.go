package httpapi

import (
	"cmp"
	"net/http"
	"net/netip"
	"strings"
	"time"

	"github.com/fencekv/fencekv/fsm"
	"github.com/fencekv/fencekv/httpapi/wire"
)

// AuditLog takes the lines of the audit log. Its methods must not wait, because requests do.
type AuditLog interface {
	Change(line []byte)  // somebody changed access or members, revoked a lock, or restored a backup
	Refusal(line []byte) // somebody was refused with 401 or 403
	Dropped() uint64     // number of lines that are missing
}

// auditor writes the audit log. A line is about the request, and never has a secret or a value.
type auditor struct {
	log  AuditLog // nil for none
	node string   // its name
}

type auditLine struct {
	At         time.Time  `json:"at"`
	Node       string     `json:"node"`
	Principal  string     `json:"principal,omitempty"`
	Credential string     `json:"credential,omitempty"` // ID
	Address    netip.Addr `json:"address,omitzero"`
	Method     string     `json:"method"`
	Route      string     `json:"route"`
	Key        string     `json:"key,omitempty"` // or resource, or member, as in the path
	Names      []string   `json:"names,omitempty"`
	Code       wire.Code  `json:"code"`
	Revision   uint64     `json:"revision,omitempty"` // of the change
}

// addChange adds a change by an administrator, also if it is only the answer to a resend: nobody may
// have heard the first one.
func (a *auditor) addChange(c *call, code fsm.Code, revision uint64) {
	if a.log == nil {
		return
	}
	if c.who.Credential == fsm.SocketCredential {
		code = fsm.BreakGlass
	}
	a.log.Change(a.line(c, wire.Code(code), c.arg, revision))
}

// addDecision adds a decision of the store if it is about the work of an administrator.
func (a *auditor) addDecision(c *call, d *fsm.Decision) {
	switch d.Op {
	case fsm.KindRevoke, fsm.KindRequire, fsm.KindErase, fsm.KindSetPolicy, fsm.KindRestore, fsm.KindChangeAccess:
		a.addChange(c, d.Code, d.Revision)
	}
}

// addProblem adds a refusal of a caller who may not do that. It also adds an administrator's request
// whose outcome is unknown. Otherwise somebody could hide a change by hanging up early.
func (a *auditor) addProblem(c *call, p *problem) {
	if a.log == nil {
		return
	}
	switch info, _ := wire.Lookup(p.code); {
	case info.Status == http.StatusUnauthorized || info.Status == http.StatusForbidden:
		a.log.Refusal(a.line(c, p.code, cmp.Or(c.arg, p.facts.Key), 0))
	case p.unknown && c.administers():
		a.log.Change(a.line(c, p.code, c.arg, 0))
	}
}

// administers reports whether the request needs a right that only administrators have.
func (c *call) administers() bool {
	const rights = fsm.RightAdmin | fsm.RightRestore | fsm.RightMembers | fsm.RightAccess
	return len(c.needs) == 1 && c.needs[0].Right&^rights == 0
}

func (a *auditor) line(c *call, code wire.Code, key string, revision uint64) []byte {
	line := auditLine{
		At: time.Now().UTC(), Node: a.node, Principal: c.who.Principal, Credential: c.who.Credential, Address: addressOf(c.Request),
		Method: c.Method, Route: c.route, Key: key[:min(len(key), fsm.MaxKeyBytes)], Code: code, Revision: revision,
	}
	for _, name := range c.names[:min(len(c.names), fsm.MaxEventNames)] {
		line.Names = append(line.Names, truncate(name)) // a stranger may have chosen it
	}
	if line.Credential == "" { // it may be one that was revoked
		_, text, _ := strings.Cut(authorization(c.Request), " ")
		secret, _ := wire.ParseSecret(text)
		line.Credential = secret.ID
	}
	return appendJSON(nil, &line)
}
