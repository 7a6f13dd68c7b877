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
	fields   codec.Decoder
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
	r.fields = *codec.NewDecoder(entry[1:])
	d := &r.fields
	kind := Kind(d.Byte())
	c := &r.command
	*c = Command{Stamp: Stamp{Term: d.Fixed(), ClockMs: int64(d.Fixed()), WallMs: int64(d.Fixed())}}
	c.Request = decodeRequest(d)
	op := r.emptyOp(kind)
	if op == nil {
		return nil, fmt.Errorf("%w (kind %d)", ErrUnknownFormat, kind)
	}
	op.decode(d)
	if err := d.Close(); err != nil {
		return nil, fmt.Errorf("%w: %s: %w", ErrMalformed, kind, err)
	}
	c.Op = op
	return c, nil
}

// emptyOp returns an operation to decode into, or nil if this build doesn't know the kind. The
// frequent ones are reused.
func (r *Decoder) emptyOp(kind Kind) Op {
	switch {
	case kind == KindPut:
		return &r.put
	case kind == KindRenewals:
		return &r.renewals
	case kind.String() == "":
		return nil
	}
	return kinds[kind].empty()
}

func decodeRequest(d *codec.Decoder) Request {
	r := Request{ID: d.String(maxBlob)}
	with := d.Byte()
	if r.HasBase = with&withBase != 0; r.HasBase {
		r.Base = d.Uint()
	}
	if with&withTreeSum != 0 {
		r.TreeSum = d.Fixed()
	}
	if with&withPartOf != 0 {
		r.PartOf = d.Fixed()
	}
	if with > withBase|withTreeSum|withPartOf || with&withTreeSum != 0 && r.TreeSum == 0 || with&withPartOf != 0 && r.PartOf == 0 {
		d.Fail(codec.ErrCanonical)
	}
	r.Fingerprint = d.Sum()
	r.Author = d.String(maxBlob)
	r.Credential = d.String(maxBlob)
	r.Issued = d.Int()
	r.Reason = d.String(maxBlob)
	return r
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
