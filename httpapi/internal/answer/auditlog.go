package answer

import (
	"cmp"
	"encoding/json"
	"net/http"
	"net/netip"
	"slices"
	"strings"
	"time"

	"github.com/fencekv/fencekv/fsm"
	"github.com/fencekv/fencekv/httpapi/internal/call"
	"github.com/fencekv/fencekv/httpapi/internal/problem"
	"github.com/fencekv/fencekv/httpapi/wire"
)

const (
	// maxChangesBytes limits the changes of access in one line.
	maxChangesBytes = 32 << 10
	// maxRoles limits the roles of a sign-in in one line.
	maxRoles = 64
	// codeContinued is in the lines that have the rest of them.
	codeContinued = "continued"
)

// auditLog is the part of httpapi.AuditLog that takes lines.
type auditLog interface {
	Change(line []byte)
	Refusal(line []byte)
}

// auditor writes the audit log. A line is about the request, and never has a secret or a value.
type auditor struct {
	log  auditLog // nil for none
	node string   // its name
}

type auditLine struct {
	At         time.Time   `json:"at"`
	Node       string      `json:"node"`
	Principal  string      `json:"principal,omitempty"`
	Person     wire.Person `json:"person,omitzero"`
	Credential string      `json:"credential,omitempty"` // ID
	Address    netip.Addr  `json:"address,omitzero"`
	Method     string      `json:"method"`
	Route      string      `json:"route"`
	Key        string      `json:"key,omitempty"` // or resource, or member, as in the path
	Names      []string    `json:"names,omitempty"`
	Code       wire.Code   `json:"code"`
	Revision   uint64      `json:"revision,omitempty"` // of the change, or of the newest value that was read

	Keys     []string       `json:"keys,omitempty"` // that were read or changed
	More     *call.KeyRange `json:"more,omitempty"`
	Prefixes []string       `json:"prefixes,omitempty"` // under which any key may have changed
	Outcome  wire.Outcome   `json:"outcome,omitempty"`  // of a change of keys
	Now      bool           `json:"now,omitempty"`      // that change is urgent

	Approximate bool              `json:"approximate,omitempty"` // see call.AccessChange.Exact
	Changes     []json.RawMessage `json:"changes,omitempty"`     // each is an accessChange
	Roles       []wire.Role       `json:"roles,omitempty"`       // of a sign-in
}

// IsOn reports whether the node has an audit log.
func (a *auditor) IsOn() bool { return a.log != nil }

// AddChange adds a change by an administrator, also if it is only the answer to a resend: nobody may
// have heard the first one.
func (a *auditor) AddChange(c *call.Call, code fsm.Code, revision uint64) {
	if a.log == nil {
		return
	}
	if c.Who.Credential == fsm.SocketCredential {
		code = fsm.BreakGlass
	}
	a.writeChange(c, wire.Code(code), revision)
}

// AddDecision adds a decision of the store if it is about the work of an administrator.
func (a *auditor) AddDecision(c *call.Call, d *fsm.Decision) {
	if c.Is(call.Audited) {
		a.AddChange(c, d.Code, d.Revision)
	}
}

// AddProblem adds a refusal of a caller who may not do that. It also adds an administrator's request
// whose outcome is unknown. Otherwise somebody could hide a change by hanging up early.
func (a *auditor) AddProblem(c *call.Call, p *problem.Problem) {
	if a.log == nil {
		return
	}
	switch info, _ := wire.Lookup(p.Code); {
	case info.Status == http.StatusUnauthorized || info.Status == http.StatusForbidden:
		a.log.Refusal(a.line(c, p.Code, cmp.Or(c.Arg, p.Facts.Key), 0))
	case p.Unknown && c.Is(call.Audited):
		a.writeChange(c, p.Code, 0)
	}
}

// writeChange writes the line of a change. If that can't hold all changes of access, more lines follow.
func (a *auditor) writeChange(c *call.Call, code wire.Code, revision uint64) {
	line := a.describe(c, code, c.Arg, revision)
	for _, role := range c.Roles {
		if len(line.Roles) == maxRoles {
			a.log.Change(call.AppendJSON(nil, line))
			line.Code, line.Names, line.Roles = codeContinued, nil, nil
		}
		line.Roles = append(line.Roles, wire.Role{Principal: role.Principal, Group: role.Group})
	}
	if c.AccessChange != nil {
		line.Approximate = !c.AccessChange.Exact
		size := 0
		for change := range accessChanges(c.AccessChange, c.Names) {
			text := call.AppendJSON(nil, change)
			if size > 0 && size+len(text) > maxChangesBytes {
				a.log.Change(call.AppendJSON(nil, line))
				line.Code, line.Names, line.Changes = codeContinued, nil, nil
				size = 0
			}
			line.Changes = append(line.Changes, text)
			size += len(text)
		}
	}
	a.log.Change(call.AppendJSON(nil, line))
}

func (a *auditor) line(c *call.Call, code wire.Code, key string, revision uint64) []byte {
	return call.AppendJSON(nil, a.describe(c, code, key, revision))
}

// describeKeys is describe for a request that has read or changed the keys in audited.
func (a *auditor) describeKeys(c *call.Call, code wire.Code, audited *call.Reads, revision uint64) *auditLine {
	line := a.describe(c, code, c.Arg, revision)
	line.Principal, line.Keys, line.More = principalFor(c, audited.Keys[0]), audited.Keys, audited.More
	return line
}

func (a *auditor) describe(c *call.Call, code wire.Code, key string, revision uint64) *auditLine {
	line := &auditLine{
		At: time.Now().UTC(), Node: a.node, Principal: principalFor(c, key), Credential: c.Who.Credential, Address: call.AddressOf(c.Request),
		Method: c.Method, Route: c.Route, Key: key[:min(len(key), fsm.MaxKeyBytes)], Code: code, Revision: revision,
	}
	line.Person, line.Now = personOf(c.Person), c.IsUrgent
	for _, name := range c.Names[:min(len(c.Names), fsm.MaxEventNames)] {
		line.Names = append(line.Names, problem.Truncate(name)) // a stranger may have chosen it
	}
	if line.Credential == "" { // it may be one that was revoked
		_, text, _ := strings.Cut(call.Authorization(c), " ")
		secret, _ := wire.ParseSecret(text)
		line.Credential = secret.ID
	}
	return line
}

// principalFor returns the caller's name. For a person, that is the role that allows the part of c that is about
// key, because other keys may need other roles. It is their ID if their roles don't allow c.
func principalFor(c *call.Call, key string) string {
	if c.PersonRules == nil || c.PersonRules.CheckAccess(c.Who, c.Needs...) != "" {
		return c.Who.Principal
	}
	first := slices.IndexFunc(c.Needs, func(need fsm.Need) bool { return fsm.Covers(need.Key, key) })
	role, _ := c.PersonRules.AuthorOf(c.Who.Principal, c.Needs[max(0, first):]...)
	return role
}
