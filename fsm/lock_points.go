package fsm

import (
	"slices"
	"strings"

	"github.com/fencekv/fencekv/fsm/codec"
)

// Report notes the highest token that an enforcement point of the resource has seen. See Point.
type Report struct {
	Resource string
	Point    string
	Token    uint64
}

// Kind returns KindReport.
func (*Report) Kind() Kind { return KindReport }

func (op *Report) traits() traits { return byClient(Level1, op.Resource) }

func (op *Report) needs(_ *Request, to []Need) []Need {
	return append(to, Need{RightLock, op.Resource})
}

func (op *Report) validate() error {
	if problem := pointProblem(op.Point); problem != "" {
		return invalid("point", "%s", problem)
	}
	return validateToken(op.Resource, op.Token)
}

func (op *Report) encode(e *codec.Encoder) {
	e.String(op.Resource)
	e.String(op.Point)
	e.Uint(op.Token)
}

func (op *Report) decode(d *codec.Decoder) {
	*op = Report{Resource: d.String(maxBlob), Point: d.String(maxBlob), Token: d.Uint()}
}

func (op *Report) fingerprint(e *codec.Encoder) { op.encode(e) }

// apply notes the highest token that an enforcement point has seen. Any token that was issued for
// the resource will do, even one that may not write any more, because the point may not have seen
// a newer one. The token of a point never goes down.
func (op *Report) apply(b *Batch) Decision {
	if known := b.answerFromRecord(); known != nil {
		return *known
	}
	f := b.s.Fence(op.Resource)
	if f == nil || op.Token > f.Issued {
		rules := b.s.tokenRules(op.Resource)
		return *b.refuseToken(TokenNotIssued, op.Resource, op.Token, &rules)
	}
	at, known := slices.BinarySearchFunc(f.Points, op.Point, func(p Point, name string) int { return strings.Compare(p.Name, name) })
	if known && op.Token < f.Points[at].Token {
		refusal := b.refuse(StaleOwner)
		refusal.Key, refusal.Token, refusal.MaxToken = op.Point, op.Token, f.Points[at].Token
		return *refusal
	}
	if refusal := b.checkNumbersLeft(); refusal != nil {
		return *refusal
	}
	p := Point{Name: op.Point, Token: op.Token, Revision: b.s.revision + 1, WallMs: b.wallMs}
	next := *f
	next.Points = slices.Clone(f.Points)
	if known {
		next.Points[at] = p
	} else {
		next.Points = slices.Insert(next.Points, at, p)
		if len(next.Points) > MaxPoints {
			return *b.refuseLimit("points", MaxPoints)
		}
		if refusal := b.checkLockQuota(op.Resource); refusal != nil {
			return *refusal
		}
		if refusal := b.checkStoreSize(next.Size()-f.Size(), b.s.settings.MaxSize); refusal != nil {
			return *refusal
		}
	}
	b.nextRevision()
	b.setFence(&next)
	d := Decision{
		Outcome: OutcomeApplied, Code: Reported, Revision: p.Revision, Created: !known,
		Token: op.Token, MaxToken: f.MaxToken, Issued: f.Issued,
	}
	b.recordRequest(Record{Verdict: VerdictApplied, Created: !known, Revision: d.Revision, Token: op.Token})
	return d
}

// pointProblem says what is wrong with the name of an enforcement point, or returns "".
func pointProblem(name string) string {
	if len(name) > MaxPointBytes || strings.Contains(name, "/") {
		return "must be 1 to 128 bytes without a slash"
	}
	return KeyProblem(name)
}
