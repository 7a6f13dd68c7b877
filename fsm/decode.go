package fsm

import (
	"fmt"

	"github.com/fencekv/fencekv/fsm/codec"
)

// Decode returns the command in a log entry, and copies all of its data. Errors wrap
// ErrUnknownFormat or ErrMalformed. In both cases the node must stop, because a replica that skips
// a committed entry differs from the others.
func Decode(entry []byte) (*Command, error) { return new(Decoder).Decode(entry) }

// Decoder decodes many log entries with less garbage than Decode. The zero value is ready to use.
type Decoder struct {
	command  Command
	put      Put
	renewals Renewals
}

// Decode is like the function Decode, but the next call overwrites the command and its operation.
// Their strings and values stay valid, and Apply keeps nothing else.
func (r *Decoder) Decode(entry []byte) (*Command, error) {
	if len(entry) < headerAt {
		return nil, fmt.Errorf("%w: %d bytes", ErrMalformed, len(entry))
	}
	if format := entry[0]; format != FormatCommand {
		return nil, fmt.Errorf("%w (format %d)", ErrUnknownFormat, format)
	}
	d := codec.NewDecoder(entry[1:])
	kind := Kind(d.Byte())
	c := &r.command
	*c = Command{Stamp: Stamp{Term: d.Fixed(), ClockMs: int64(d.Fixed()), WallMs: int64(d.Fixed())}}
	c.Request = decodeRequest(d)
	op, known := r.decodeOp(d, kind)
	if !known {
		return nil, fmt.Errorf("%w (kind %d)", ErrUnknownFormat, kind)
	}
	if err := d.Close(); err != nil {
		return nil, fmt.Errorf("%w: %s: %w", ErrMalformed, kind, err)
	}
	c.Op = op
	return c, nil
}

func decodeRequest(d *codec.Decoder) Request {
	r := Request{ID: d.String(maxBlob), HasBase: d.Bool()}
	if r.HasBase {
		r.Base = d.Uint()
	}
	r.Fingerprint = d.Sum()
	r.Author = d.String(maxBlob)
	r.Credential = d.String(maxBlob)
	r.Issued = d.Int()
	r.Reason = d.String(maxBlob)
	return r
}

func decodeCondition(d *codec.Decoder) Condition {
	return Condition{Revision: d.Uint(), Absent: d.Bool(), Exists: d.Bool()}
}

func (r *Decoder) decodeOp(d *codec.Decoder, kind Kind) (op Op, known bool) {
	switch kind {
	case KindPut:
		r.put = decodePut(d)
		return &r.put, true
	case KindDelete, KindCheck:
		return decodeWrite(d, kind), true
	case KindTxn:
		return decodeTxn(d), true
	case KindAcquire:
		return decodeAcquire(d), true
	case KindRenew:
		op := decodeRenew(d)
		return &op, true
	case KindRenewals:
		return r.decodeRenewals(d), true
	case KindRelease:
		return &Release{Resource: d.String(maxBlob), LeaseID: d.String(maxBlob)}, true
	case KindWithdraw:
		return &Withdraw{Resource: d.String(maxBlob)}, true
	case KindRevoke:
		return &Revoke{Resource: d.String(maxBlob), Token: d.Uint(), HasToken: d.Bool()}, true
	case KindRequire:
		return &Require{Resource: d.String(maxBlob)}, true
	case KindTouch:
		return &Touch{Resource: d.String(maxBlob), Token: d.Uint()}, true
	case KindReport:
		return &Report{Resource: d.String(maxBlob), Point: d.String(maxBlob), Token: d.Uint()}, true
	case KindSeal:
		return &Seal{Scope: d.String(maxBlob)}, true
	case KindTick:
		return &Tick{}, true
	case KindConfigure:
		return &Configure{Settings: DecodeSettings(d)}, true
	case KindSetMember:
		return &SetMember{Member: DecodeMember(d), JoinSecret: d.String(maxBlob)}, true
	case KindRemoveMember:
		return &RemoveMember{Name: d.String(maxBlob)}, true
	case KindFoundCluster:
		return &FoundCluster{ClusterID: d.String(maxBlob), Above: d.Uint(), MaxSize: d.Int(), Access: decodeAccess(d)}, true
	case KindChangeAccess:
		op := decodeAccess(d)
		return &op, true
	case KindExpire:
		return &ExpireCredentials{ByMs: d.Int()}, true
	case KindRaise:
		return &Raise{Level: d.Uint()}, true
	case KindSetPresence:
		return decodeSetPresence(d), true
	case KindStage:
		return &Stage{Upload: d.String(maxBlob), Number: d.Uint(), Data: d.Blob(maxBlob)}, true
	case KindUnstage:
		return &Unstage{Upload: d.String(maxBlob)}, true
	case KindAudit:
		return &Audit{Index: d.Uint(), Sum: d.Sum()}, true
	case KindRestore:
		return &Restore{Upload: d.String(maxBlob), Parts: d.Uint(), Sum: d.Sum(), Least: d.Uint(), Access: d.Bool()}, true
	}
	return nil, false
}

func decodeWrite(d *codec.Decoder, kind Kind) Op {
	if kind == KindPut {
		return new(decodePut(d))
	}
	key, cond := d.String(maxBlob), decodeCondition(d)
	if kind == KindDelete {
		return &Delete{Key: key, If: cond, Token: d.Uint(), Sequence: d.Uint()}
	}
	return &Check{Key: key, If: cond}
}

func decodePut(d *codec.Decoder) Put {
	return Put{
		Key: d.String(maxBlob), If: decodeCondition(d), Token: d.Uint(), Sequence: d.Uint(),
		ContentType: d.String(maxBlob), Value: d.Blob(maxBlob), Schema: d.Uint(),
	}
}

func decodeTxn(d *codec.Decoder) *Txn {
	op := &Txn{Resource: d.String(maxBlob)}
	for range d.Count(maxBlob) {
		op.Tokens = append(op.Tokens, d.Uint())
	}
	for range d.Count(maxBlob) {
		switch kind := Kind(d.Byte()); kind {
		case KindPut, KindDelete, KindCheck:
			op.Ops = append(op.Ops, decodeWrite(d, kind))
		default:
			d.Fail(fmt.Errorf("a transaction cannot hold kind %d", kind))
		}
		if d.Err() != nil {
			break
		}
	}
	return op
}

func decodeAcquire(d *codec.Decoder) *Acquire {
	op := &Acquire{
		Resource: d.String(maxBlob), Holder: d.String(maxBlob), LeaseID: d.String(maxBlob), Node: d.String(maxBlob),
		TTLMs: d.Int(), WaitMs: d.Int(), Mode: Mode(d.Byte()), IfToken: d.Uint(),
		Delegates: DecodeStrings(d, maxBlob),
	}
	if op.Mode > ModeWrite {
		d.Fail(codec.ErrCanonical)
	}
	return op
}

func decodeRenew(d *codec.Decoder) Renew {
	return Renew{Resource: d.String(maxBlob), LeaseID: d.String(maxBlob), TTLMs: d.Int()}
}

func (r *Decoder) decodeRenewals(d *codec.Decoder) *Renewals {
	n := d.Count(maxBlob)
	op := &r.renewals
	op.Each = op.Each[:0]
	for len(op.Each) < n && d.Err() == nil {
		op.Each = append(op.Each, Renewal{decodeRequest(d), decodeRenew(d)})
	}
	return op
}

func decodeSetPresence(d *codec.Decoder) *SetPresence {
	op := &SetPresence{Present: d.Bool()}
	for n := d.Count(maxBlob); len(op.Waits) < n && d.Err() == nil; {
		op.Waits = append(op.Waits, Wait{Resource: d.String(maxBlob), RequestID: d.String(maxBlob)})
	}
	return op
}

func decodeAccess(d *codec.Decoder) ChangeAccess {
	op := ChangeAccess{
		If: d.Uint(), Control: Switch(d.Byte()),
		RemovePrincipals: DecodeStrings(d, maxBlob), RemoveCredentials: DecodeStrings(d, maxBlob),
	}
	if op.Control > SwitchOff {
		d.Fail(codec.ErrCanonical)
	}
	for range d.Count(maxBlob) {
		op.Principals = append(op.Principals, DecodePrincipal(d))
		if d.Err() != nil {
			break
		}
	}
	for range d.Count(maxBlob) {
		op.Credentials = append(op.Credentials, DecodeCredential(d))
		if d.Err() != nil {
			break
		}
	}
	return op
}

// DecodeStrings reads a list of at most bound texts.
func DecodeStrings(d *codec.Decoder, bound int) []string {
	var all []string
	for range d.Count(bound) {
		all = append(all, d.String(maxBlob))
	}
	return all
}

// DecodePrincipal reads the fields of a Principal.
func DecodePrincipal(d *codec.Decoder) Principal {
	p := Principal{Name: d.String(maxBlob)}
	for range d.Count(maxBlob) {
		g := Grant{Prefix: d.String(maxBlob)}
		rights := d.Uint()
		if g.Rights = Right(rights); uint64(g.Rights) != rights {
			d.Fail(codec.ErrBound)
		}
		p.Grants = append(p.Grants, g)
	}
	p.Subjects, p.Disabled, p.Since = DecodeStrings(d, maxBlob), d.Bool(), d.Int()
	for _, n := range p.Limits.numbers() {
		*n = d.Int()
	}
	return p
}

// DecodeCredential reads the fields of a Credential.
func DecodeCredential(d *codec.Decoder) Credential {
	return Credential{ID: d.String(maxBlob), Principal: d.String(maxBlob), Sum: d.Sum(), Expires: d.Int(), Join: d.String(maxBlob)}
}

// DecodeSettings reads the fields of Settings.
func DecodeSettings(d *codec.Decoder) Settings {
	return Settings{
		RequestRetentionMs: d.Int(), MaxRequests: d.Int(), History: d.Int(),
		MaxValue: d.Int(), MaxSize: d.Int(),
	}
}

// DecodeMember reads the fields of a Member.
func DecodeMember(d *codec.Decoder) Member {
	return Member{
		Name: d.String(maxBlob), ServerID: d.String(maxBlob), HTTPAddress: d.String(maxBlob),
		RaftAddress: d.String(maxBlob), Moves: d.Uint(), Build: d.String(maxBlob), Format: d.Uint(),
	}
}
