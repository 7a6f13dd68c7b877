package problem

import (
	"fmt"
	"strconv"
	"strings"
	"time"

	"github.com/fencekv/fencekv/fsm"
	"github.com/fencekv/fencekv/httpapi/internal/view"
	"github.com/fencekv/fencekv/httpapi/wire"
)

// OfRefusal returns the problem that explains a refusal of the store. Only a full store needs sizes.
func OfRefusal(d *fsm.Decision, sizes fsm.Sizes) *Problem {
	p := &Problem{Code: wire.Code(d.Code), Detail: explain(d, sizes), Facts: view.Facts(d), Unknown: d.Horizon != 0, Replayed: d.Repeated}
	if d.Limit == fsm.LimitRequests { // unlike other limits, it passes by itself, so clients should retry
		p.Code, p.RetryAfter = wire.CodeTooManyRequests, time.Second
	}
	if d.Code == fsm.LockHeld {
		p.Facts.Token = 0 // scripts would take the holder's token for their own, and write with it
		p.RetryAfter = max(time.Duration(d.RemainingMs)*time.Millisecond, time.Second)
		if fsm.IsEndless(d.RemainingMs) {
			p.RetryAfter = time.Minute
		}
	}
	return p
}

// explain says why the store refused an operation. It returns "" if the text of the code
// says it all.
func explain(d *fsm.Decision, sizes fsm.Sizes) string {
	text := refusalReason(d, sizes)
	switch {
	case text == "":
	case d.Repeated:
		text = "this request ID was refused before, and keeps that response. To try again, use a new one. At that time: " + text
	case d.Applied != nil:
		text += fmt.Sprintf(". This request had already taken effect, at revision %d", d.Applied.Revision)
	case d.Horizon != 0:
		text += ". Whether this request had already taken effect is not known any more"
	}
	return text
}

func refusalReason(d *fsm.Decision, sizes fsm.Sizes) string {
	subject := d.Resource
	if d.Key != "" {
		subject = d.Key
	}
	switch d.Code {
	case fsm.StaleOwner:
		return fmt.Sprintf("token %d is stale on %q: %s", d.Token, subject, staleReason(d))
	case fsm.TokenRequired:
		if d.Op == fsm.KindAcquire {
			return fmt.Sprintf("%q requires a token, so a value that expires can't replace its lasting one. "+
				"Use another key, or first delete this one under its lock", subject)
		}
		return fmt.Sprintf("%q needs a token. Lock %s, and write with the token of the lock", subject, wire.LocksFor(subject))
	case fsm.TokenNotIssued:
		return notIssuedReason(d, subject)
	case fsm.TokenRetired:
		return fmt.Sprintf("the lock with token %d on %q was released, or its lease expired with a key or more than a day ago", d.Token, subject)
	case fsm.TokenNotYours:
		return fmt.Sprintf("the lock with token %d on %q belongs to another principal", d.Token, subject)
	case fsm.Forbidden:
		if reason := canaryRecordReason(d); reason != "" {
			return reason
		}
		if d.Right == 0 {
			return ""
		}
		if isReportOfAnother(d) {
			return fmt.Sprintf("the report %q belongs to another principal until it ends. "+
				"Use another ID, wait until it expires, or have an administrator of its tree delete it", subject)
		}
		return ForbiddenReason(fsm.Need{Right: d.Right, Key: d.Key})
	case fsm.RevisionMismatch:
		if strings.HasSuffix(d.Key, "/") {
			return fmt.Sprintf("the tree %q is not as expected. The newest change is at revision %d", d.Key, d.Current)
		}
		if d.Current == 0 {
			return DoesNotExist(subject)
		}
		return fmt.Sprintf("%q is at revision %d", subject, d.Current)
	case fsm.KeyNotFound:
		return DoesNotExist(subject)
	case fsm.SequenceGap, fsm.SequencePassed:
		return fmt.Sprintf("the next sequence number of token %d is %d", d.Token, d.Expected)
	case fsm.RequestMismatch:
		if d.Expected == 0 { // it is about a request ID
			return ""
		}
		return fmt.Sprintf("sequence number %d of token %d was already used for a different write. Use number %d", d.Expected-1, d.Token, d.Expected)
	case fsm.LockHeld:
		if d.Token == 0 && d.RemainingMs == 0 {
			return fmt.Sprintf("you waited for the lock %q, and did not get it. It may be free now. Ask again", subject)
		}
		if d.Token == 0 { // nobody holds it yet
			return fmt.Sprintf("%s is waiting for the lock %q, for at most %d ms, and comes first", holderName(d.Holder), subject, d.RemainingMs)
		}
		if fsm.IsEndless(d.RemainingMs) {
			return fmt.Sprintf("%s holds the lock %q, which has no end. Wait until that run has finished, or use fencekv locks revoke", holderName(d.Holder), subject)
		}
		return fmt.Sprintf("%s holds the lock %q. The lease expires in %d ms, unless it is renewed", holderName(d.Holder), subject, d.RemainingMs)
	case fsm.LockChanged:
		return fmt.Sprintf("nothing was revoked, because the lock %q has changed hands. The newest token is %d, not %d", subject, d.Issued, d.Token)
	case fsm.NotHolder:
		return fmt.Sprintf("the lease on %q has ended, or belongs to somebody else. The lock is held by %s", subject, holderName(d.Holder))
	case fsm.LimitExceeded:
		switch d.Limit {
		case fsm.LimitRequests:
			return fmt.Sprintf("the store remembers %d requests, and most are from this principal. Wait as long as Retry-After says, or have an administrator raise --max-requests or set its limit \"rate\"", d.Bound)
		case fsm.LimitSize:
			return fullStoreReason(d, sizes)
		case fsm.LimitQuotaKeys:
			return fmt.Sprintf("%q has a quota of %d keys. Delete keys, or have an administrator raise it", subject, d.Bound)
		case fsm.LimitQuotaBytes:
			return fmt.Sprintf("%q has a quota of %d bytes, history included. Delete keys, or have an administrator raise it or shorten the retention", subject, d.Bound)
		case fsm.LimitQuotaRolloutBytes:
			return fmt.Sprintf("reports, records of canaries, locks and fences under %q would exceed their quota of %d bytes. Use fewer consumers, or have an administrator raise --max-bytes of %q above this quota", wire.RolloutPrefix+subject, d.Bound, subject)
		case fsm.LimitQuotaLockBytes:
			return fmt.Sprintf("locks and fences under %q have used up their quota of %d bytes. fencekv locks ls --all lists them. %s. Waiters and the TTLs of keys count too. Use the same names again and wait for no lock with a value, or have an administrator raise --max-bytes above this quota", subject, d.Bound, fenceLifetime)
		case "value":
			return fmt.Sprintf("the value of %q is longer than %d bytes. Store large data elsewhere, or raise --max-value", subject, d.Bound)
		}
		return fmt.Sprintf("the limit %q of %d is reached", d.Limit, d.Bound)
	}
	return ""
}

// canaryRecordReason takes a refusal with the code Forbidden. It returns "" unless the cause is that the key
// belongs to the cluster.
func canaryRecordReason(d *fsm.Decision) string {
	if !fsm.IsCanaryRecord(d.Key) {
		return ""
	}
	const what = "%q is a record of the values that a canary has released, "
	switch {
	case d.Right == 0:
		return fmt.Sprintf(what+"which only the cluster writes. Use another key, because no right allows this", d.Key)
	case isReportOfAnother(d):
		return fmt.Sprintf(what+"which only an administrator of its tree may delete. Wait until its service has gone, and the cluster deletes it", d.Key)
	}
	return ""
}

// isReportOfAnother takes a refusal for a missing right. Writes and locks ask for an administrator only if they
// meet the report of another principal, or a canary record.
func isReportOfAnother(d *fsm.Decision) bool {
	switch d.Op {
	case fsm.KindPut, fsm.KindDelete, fsm.KindTxn, fsm.KindAcquire:
		return d.Right == fsm.RightAdmin
	}
	return false
}

// RolloutReason says that a rollout holds a lock, whose it is, and why.
func RolloutReason(r *wire.Rollout, lock string) string {
	text := fmt.Sprintf("%s holds the lock %q for a rollout of %q", holderName(r.Holder), lock, r.Prefix)
	if r.Author != "" {
		text += " by " + r.Person.As(r.Author)
	}
	if r.Reason != "" {
		text += fmt.Sprintf(" (%q)", r.Reason)
	}
	text += ", which is " + r.Phase
	if r.Stage != nil {
		text += fmt.Sprintf(" in stage %d of %d", r.Stage.Number, len(r.Stage.Sizes)+1)
	}
	return text + ". Wait for it, or end it with fencekv rollout abort or accept. " +
		"It keeps the lock until it ends, and fencekv rollout status shows its progress"
}

// staleReason says what made the token of d stale.
func staleReason(d *fsm.Decision) string {
	e := d.EnforcedBy
	if e == nil {
		return fmt.Sprintf("token %d is enforced", d.MaxToken)
	}
	switch e.Cause {
	case fsm.CauseIssue:
		return fmt.Sprintf("%s took the lock %q over at revision %d, with token %d", holderName(e.Holder), e.Resource, e.Revision, e.Token)
	case fsm.CauseWrite:
		return fmt.Sprintf("%s locked %q later, and wrote with token %d at revision %d", holderName(e.Holder), e.Resource, e.Token, e.Revision)
	case fsm.CauseRevoke:
		return fmt.Sprintf("the lock %q was revoked at revision %d", e.Resource, e.Revision)
	case fsm.CauseDisplace:
		return fmt.Sprintf("the lock %q has been granted too many times since, most recently at revision %d", e.Resource, e.Revision)
	}
	return fmt.Sprintf("the store was restored or recovered at revision %d, which ended all locks", e.Revision)
}

// notIssuedReason helps a caller whose token has nothing to do with the key. Most have locked
// something else. A few slept for days.
func notIssuedReason(d *fsm.Decision, subject string) string {
	if d.Op == fsm.KindReport {
		return fmt.Sprintf("token %d is newer than every token issued for %q", d.Token, subject)
	}
	if d.IssuedFor != "" {
		return fmt.Sprintf("the lock %q does not cover %s. Lock %s, or write without a token, which is not fenced", d.IssuedFor, subject, wire.LocksFor(subject))
	}
	return fmt.Sprintf("no lock that covers %s has token %d. The token belongs to another lock, or its lock ended long ago. Lock %s, or write without a token, which is not fenced",
		subject, d.Token, wire.LocksFor(subject))
}

// ForbiddenReason names the smallest grant that the caller lacks.
func ForbiddenReason(need fsm.Need) string {
	grant := need.Grant()
	rights := strings.Join(grant.Rights.Names(), " or ")
	if onTree, found := need.RolloutGrant(); found {
		grant, rights = onTree, strings.Join(onTree.Rights.Names(), " and the right ")
	}
	if grant.Prefix == "" {
		return fmt.Sprintf("this needs the right %s on the whole store. Ask an administrator for it", rights)
	}
	return fmt.Sprintf("this needs the right %s on %q. Ask an administrator for it", rights, grant.Prefix)
}

// DoesNotExist returns the detail for a missing key.
func DoesNotExist(key string) string { return strconv.Quote(key) + " does not exist" }

func holderName(holder string) string {
	if holder == "" {
		return "nobody"
	}
	return strconv.Quote(holder)
}
