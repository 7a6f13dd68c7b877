package fsm_test

import (
	"cmp"
	"regexp"
	"slices"
	"strings"

	"github.com/fencekv/fencekv/fsm"
)

// principals is where allows looks up a caller: a state or the model.
type principals interface {
	Principal(name string) *fsm.Principal
	Credential(id string) *fsm.Credential
}

// allows is what access control promises, as simply as possible. It shares nothing with the package
// but its types.
func allows(s principals, who fsm.Who, right fsm.Right, key string) bool {
	p := s.Principal(who.Principal)
	if p == nil || p.Disabled {
		return false
	}
	if certificate := who.Issued > 0; certificate {
		named := who.Credential == ""
		for _, subject := range p.Subjects {
			named = named || subject == who.Credential
		}
		if !named || who.Issued < p.Since {
			return false
		}
	} else if c := s.Credential(who.Credential); c != nil {
		if c.Principal != p.Name || c.Join != "" || c.Expires > 0 && c.Expires <= who.At {
			return false
		}
	} else if who.Credential != "" || p.Name != "anonymous" {
		return false
	}
	return grantsAllow(p, right, key)
}

func grantsAllow(p *fsm.Principal, right fsm.Right, key string) bool {
	if tree, schema := strings.CutPrefix(key, "_schema/"); schema && tree != "" {
		if key = tree; !strings.HasSuffix(key, "/") {
			key += "/"
		}
		if right != fsm.RightRead {
			right = fsm.RightAdmin
		}
	} else if strings.HasPrefix(key, "_") {
		key = ""
	}
	return hasRight(p, right, key) || allowsByRollout(p, right, key)
}

// The names under rollouts/ that belong to the tree in the first group.
var (
	reportName   = regexp.MustCompile(`^rollouts/(.*/)?[^/]*@consumers/[^@/][^/]*$`)
	turnName     = regexp.MustCompile(`^rollouts/(.*/)?[^@/][^/]*/\d+$`)
	recordName   = regexp.MustCompile(`^rollouts/(.*/)?@[^/]*$`)
	pipelineName = regexp.MustCompile(`^rollouts/(.*/)?@[^/]*/[^/]+$`)
)

// allowsByRollout is what the right rollout promises.
func allowsByRollout(p *fsm.Principal, right fsm.Right, key string) bool {
	if rest, under := strings.CutPrefix(key, "rollouts/"); under && right&fsm.RightRead != 0 && hasRight(p, fsm.RightRollout, rest) {
		return true
	}
	for _, name := range []*regexp.Regexp{reportName, turnName, recordName, pipelineName} {
		if match := name.FindStringSubmatch(key); match != nil {
			tree, ofConsumer := match[1], name == reportName || name == turnName
			changes := right&(fsm.RightWrite|fsm.RightLock) != 0 && (ofConsumer || hasRight(p, fsm.RightWrite, tree))
			return hasRight(p, fsm.RightRollout, tree) && (changes || right == fsm.RightAdmin && hasRight(p, right, tree))
		}
	}
	return false
}

func hasRight(p *fsm.Principal, right fsm.Right, key string) bool {
	for _, g := range p.Grants {
		covered := g.Prefix == "" || g.Prefix == key || strings.HasSuffix(g.Prefix, "/") && strings.HasPrefix(key, g.Prefix)
		if covered && g.Rights&right != 0 {
			return true
		}
	}
	return false
}

func (m *model) Credential(id string) *fsm.Credential {
	if l := m.logins[id]; l != nil {
		return &l.Credential
	}
	return m.credentials[id]
}

func (m *model) who() fsm.Who {
	r := m.request
	return fsm.Who{Principal: r.Author, Credential: r.Credential, Issued: r.Issued, At: m.wallMs}
}

// accessRule is the rule before all others. It returns a refusal, or nil.
func (m *model) accessRule(c *fsm.Command) *fsm.Decision {
	m.needs = factsOf(c.Op).needs(c.Op, c.Request)
	owner := m.request.Credential == "socket"
	if m.caller = ""; m.header.AccessControl && !owner {
		m.caller = m.request.Author
	}
	_, m.ofLeader = c.Op.(*fsm.Release)
	if m.ofLeader = m.ofLeader && m.request.Author == "" && m.request.Credential == ""; m.ofLeader {
		return nil
	}
	for i, need := range m.needs {
		if !m.header.AccessControl && (need.Right != fsm.RightAccess || owner) || owner && (need.Right == fsm.RightAccess || need.Right == fsm.RightMembers) {
			continue
		}
		if !owner && m.header.AccessControl && allows(m, m.who(), need.Right, need.Key) {
			continue
		}
		d := m.refuse(fsm.Forbidden)
		p := m.Principal(m.request.Author)
		if m.header.AccessControl && !owner && (p == nil || !allows(everywhere{m, p}, m.who(), 1, "")) {
			d.Code = fsm.Unauthenticated
		} else {
			d.Key, d.Right = need.Key, need.Right
			if txn, ok := c.Op.(*fsm.Txn); ok && i < len(txn.Ops) {
				d.FailedOp = int64(i)
			}
		}
		w := factsOf(c.Op).write(c.Op)
		m.earlierCopy(c, scopeOf(c.Op), w.token, w.sequence, &d)
		return &d
	}
	return nil
}

// everywhere is a principal with a right on everything, to try whether its credential is valid.
type everywhere struct {
	principals
	p *fsm.Principal
}

func (e everywhere) Principal(string) *fsm.Principal {
	p := *e.p
	p.Grants = []fsm.Grant{{Rights: 1}}
	return &p
}

func (m *model) isAdmin(resource string) bool {
	return !m.header.AccessControl || m.ofLeader || m.caller != "" && allows(m, m.who(), fsm.RightAdmin, resource)
}

// tokenOwnerRule says why a token that is otherwise valid does not count, or returns "".
func (m *model) tokenOwnerRule(issue fsm.IssuedToken, resource string) fsm.Code {
	p := m.principals[issue.Principal]
	switch {
	case issue.Principal == "" || !m.header.AccessControl:
		return ""
	case !isPerson(issue.Principal) && (p == nil || p.Disabled):
		return fsm.TokenRetired
	case issue.Principal == m.caller || slices.Contains(issue.Delegates, m.caller) || m.isAdmin(resource):
		return ""
	}
	return fsm.TokenNotYours
}

// leaseOwnerRule refuses to renew or release the lock of somebody else.
func (m *model) leaseOwnerRule(f *fsm.Fence) *fsm.Decision {
	code := m.tokenOwnerRule(f.Tokens[len(f.Tokens)-1], f.Resource)
	if code == "" {
		return nil
	}
	d := m.notHolder(f.Resource)
	d.Code, d.Token, d.MaxToken = code, f.Lock.Token, f.MaxToken
	return &d
}

// reportRule refuses a principal that would write or lock the running report of another one.
func (m *model) reportRule(principal, key string) *fsm.Decision {
	l := m.lifetimes[key]
	if m.header.Level < fsm.Level8 || l == nil || !reportName.MatchString(key) {
		return nil
	}
	owner, caller := m.principals[l.Principal], m.Principal(principal)
	ownerCounts := isPerson(l.Principal) || owner != nil && !owner.Disabled
	switch {
	case !m.header.AccessControl, !ownerCounts:
		return nil
	case principal == l.Principal, slices.Contains(l.Delegates, principal):
		return nil
	case caller != nil && grantsAllow(caller, fsm.RightAdmin, key):
		return nil
	}
	d := m.refuse(fsm.Forbidden)
	d.Key, d.Right = key, fsm.RightAdmin
	return &d
}

// mayLock reports whether w may still get its lock.
func (m *model) mayLock(w *fsm.Waiter) bool {
	who := fsm.Who{Principal: w.Principal, Credential: w.Credential, Issued: w.Issued, At: m.wallMs}
	if m.header.Level >= 2 {
		who.At -= 10_000 // to come back with a new credential
	}
	if m.reportRule(w.Principal, w.Resource) != nil {
		return false
	}
	mayWrite := true
	if name := nameOf(w.Resource, w.RequestID); m.leaseKeys[name] != nil {
		mayWrite = allows(m, who, fsm.RightWrite, w.Resource) || m.choices[name] == nil && allows(m, who, fsm.RightWrite, m.leaseKeys[name].Key)
	}
	return !m.header.AccessControl || mayWrite && allows(m, who, fsm.RightLock, w.Resource)
}

// locksOf returns how many locks a principal holds, and how many it may hold.
func (m *model) locksOf(principal string) (held, most int64) {
	for _, f := range m.fences {
		if f.Lock != nil && f.Tokens[len(f.Tokens)-1].Principal == principal {
			held++
		}
	}
	p := m.Principal(principal)
	if principal == "" || p == nil {
		return 0, 10_000
	}
	return held, cmp.Or(p.Limits.Locks, 10_000)
}

func (m *model) waitsOf(principal string) (waiting, most int64) {
	for _, w := range m.waiters {
		if w.Principal == principal {
			waiting++
		}
	}
	p := m.Principal(principal)
	if principal == "" || p == nil {
		return 0, 1_000
	}
	return waiting, cmp.Or(p.Limits.Waiters, 1_000)
}

// isResend reports whether the command asks for the same as the first copy with this fingerprint, and
// comes from the same principal or from before access control.
func (m *model) isResend(c *fsm.Command, first [32]byte) bool {
	return first == c.Request.Fingerprint || first == fsm.NewCommand(fsm.Request{}, c.Op).Request.Fingerprint
}

func (m *model) changeAccess(c *fsm.Command, op *fsm.ChangeAccess) fsm.Decision {
	record, code := m.requestRule(c)
	switch {
	case code != "":
		return m.refuseKnown(record, code)
	case record != nil && record.Verdict == fsm.VerdictRevisionMismatch:
		d := m.replayRecord(record)
		d.Outcome = fsm.OutcomeRefused
		return d
	case record != nil:
		return m.replayRecord(record)
	case m.mayBeForgotten(c):
		return m.expired()
	case m.numbersUsedUp():
		return m.refuseLimit(fsm.MaxNumber)
	case op.Control == fsm.SwitchOff && c.Request.Credential != "socket":
		return m.refuse(fsm.Forbidden)
	case op.If != 0 && op.If != m.header.AccessRevision:
		return m.refuseCondition(c, fsm.RevisionMismatch, m.header.AccessRevision, "", 0)
	}
	for _, name := range op.RemovePrincipals {
		delete(m.principals, name)
		for id, c := range m.credentials {
			if c.Principal == name {
				delete(m.credentials, id)
			}
		}
	}
	for _, id := range op.RemoveCredentials {
		delete(m.credentials, id)
	}
	for _, p := range op.Principals {
		m.principals[p.Name] = &p
	}
	for _, c := range op.Credentials {
		if m.principals[c.Principal] != nil {
			m.credentials[c.ID] = &c
		}
	}
	m.changeIssuers(op)
	if op.Control != fsm.SwitchNone {
		m.header.AccessControl = op.Control == fsm.SwitchOn
	}
	m.header.Revision++
	m.header.AccessRevision = m.header.Revision
	m.recordVerdict(op, c.Request, fsm.Record{Verdict: fsm.VerdictApplied})
	d := fsm.Decision{Outcome: fsm.OutcomeApplied, Code: fsm.AccessChanged, Revision: m.header.Revision}
	m.administrationEvent(op, fsm.AccessChanged)
	m.startSweep(fsm.TaskEndRevoked, "")
	return d
}

// administrationEvent adds a change of access or members.
func (m *model) administrationEvent(op fsm.Op, code fsm.Code) {
	resource := ""
	if code == fsm.AccessChanged {
		resource = "_access"
	}
	if m.request.Credential == "socket" {
		code = fsm.BreakGlass
	}
	m.ownEvent(fsm.Decision{
		Op: op.Kind(), Outcome: fsm.OutcomeApplied, Code: code, Resource: resource, RequestID: m.request.ID, Revision: m.header.Revision,
	})
}

// endRevoked ends leases of principals that are disabled, and waits of those who may not lock.
func (m *model) endRevoked(inStride func(name string) bool) {
	if !m.header.AccessControl {
		return
	}
	for _, f := range sorted(m.fences) {
		if f.Lock == nil || !inStride(f.Resource) {
			continue
		}
		name := f.Tokens[len(f.Tokens)-1].Principal
		if p := m.principals[name]; name != "" && !isPerson(name) && (p == nil || p.Disabled) {
			m.header.Revision++
			m.expire(f.Resource)
		}
	}
	for _, w := range slices.SortedFunc(slices.Values(m.waiters), waiterOrder) {
		if inStride(nameOf(w.Resource, w.RequestID)) && !m.mayLock(w) {
			m.header.Revision++
			m.endWait(w, fsm.WaitOver)
		}
	}
	m.serveQueues()
}

func waiterOrder(a, b *fsm.Waiter) int {
	return strings.Compare(a.Resource+"\x00"+a.RequestID, b.Resource+"\x00"+b.RequestID)
}

func (m *model) expireCredentials(op *fsm.ExpireCredentials) {
	m.endLogins(func(l *fsm.Login) bool { return l.Expires <= op.ByMs })
	var expired []string
	for id, c := range m.credentials {
		if c.Expires > 0 && c.Expires <= op.ByMs {
			expired = append(expired, id)
		}
	}
	if len(expired) == 0 || m.numbersUsedUp() {
		return
	}
	for _, id := range expired {
		delete(m.credentials, id)
	}
	m.header.Revision++
	m.header.AccessRevision = m.header.Revision
	m.administrationEvent(op, fsm.AccessChanged)
}

// setCaller notes who sent the newest copy of an acquire that waits.
func (m *model) setCaller(c *fsm.Command, w *fsm.Waiter) {
	w.Principal, w.Credential, w.Issued = m.caller, "", 0
	if m.caller != "" {
		w.Credential, w.Issued = c.Request.Credential, c.Request.Issued
	}
}
