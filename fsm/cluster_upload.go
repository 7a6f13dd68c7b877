package fsm

import (
	"bytes"
	"slices"

	"github.com/fencekv/fencekv/fsm/codec"
)

// Part is a part of an image that is being uploaded for a restore. The parts stay in the state,
// and so in every snapshot, until a Restore uses them or an Unstage drops them. They are also
// dropped if no part was added for StageTimeoutMs.
type Part struct {
	Upload string
	Number uint64 // its place, from 0
	AtMs   int64  // cluster clock when it was added
	Data   []byte
}

// Staged returns the parts of the current upload, in order.
func (s *State) Staged() []*Part { return s.staged }

// uploadDeadline returns when the current upload will be given up, or 0 if there is none.
func (s *State) uploadDeadline() int64 {
	if n := len(s.staged); n > 0 {
		return s.staged[n-1].AtMs + StageTimeoutMs
	}
	return 0
}

// Stage uploads one part of an image for a later Restore.
type Stage struct {
	Upload string // ID of the upload: the request ID of the restore
	Number uint64 // place of the part, from 0
	Data   []byte // 1 to MaxPartBytes
}

// Kind returns KindStage.
func (*Stage) Kind() Kind { return KindStage }

func (*Stage) traits() traits { return byCluster(Level1) }

func (*Stage) needs(_ *Request, to []Need) []Need { return to }

func (op *Stage) validate() error {
	if len(op.Data) == 0 || len(op.Data) > MaxPartBytes {
		return invalid("data", "must be 1 to %d bytes", MaxPartBytes)
	}
	return validateUpload(op.Upload)
}

func (op *Stage) encode(e *codec.Encoder) {
	e.String(op.Upload)
	e.Uint(op.Number)
	e.Blob(op.Data)
}

func (op *Stage) decode(d *codec.Decoder) {
	*op = Stage{Upload: d.String(maxBlob), Number: d.Uint(), Data: d.Blob(maxBlob)}
}

func (*Stage) fingerprint(e *codec.Encoder) { e.String("") }

// apply adds a part. It answers a resend without adding the part again.
func (op *Stage) apply(b *Batch) Decision {
	parts := b.s.staged
	n := uint64(len(parts))
	switch {
	case n > 0 && parts[0].Upload != op.Upload:
		return *b.refuse(RestoreConflict)
	case op.Number < n && bytes.Equal(parts[op.Number].Data, op.Data):
		d := b.applied(Staged)
		d.Outcome = OutcomeReplayed
		return d
	case op.Number != n:
		return *b.refuse(RestoreConflict)
	}
	size := int64(len(op.Data))
	for _, p := range parts {
		size += int64(len(p.Data))
	}
	if size > b.s.ImageLimit() {
		return *b.refuseLimit(LimitSize, b.s.settings.MaxSize)
	}
	// Clip makes append copy the slice, because other states share its array.
	b.s.staged = append(slices.Clip(parts), &Part{Upload: op.Upload, Number: n, AtMs: b.s.clockMs, Data: op.Data})
	return b.applied(Staged)
}

// Unstage drops all parts of an upload.
type Unstage struct{ Upload string }

// Kind returns KindUnstage.
func (*Unstage) Kind() Kind { return KindUnstage }

func (*Unstage) traits() traits { return byCluster(Level1) }

func (*Unstage) needs(_ *Request, to []Need) []Need { return to }

func (op *Unstage) validate() error { return validateUpload(op.Upload) }

func (op *Unstage) encode(e *codec.Encoder) { e.String(op.Upload) }

func (op *Unstage) decode(d *codec.Decoder) { *op = Unstage{Upload: d.String(maxBlob)} }

func (*Unstage) fingerprint(e *codec.Encoder) { e.String("") }

func (op *Unstage) apply(b *Batch) Decision {
	b.dropUpload(op.Upload)
	return b.applied(Unstaged)
}

// dropUpload drops the parts of an upload, unless another one has replaced it.
func (d *draft) dropUpload(upload string) {
	if parts := d.s.staged; len(parts) > 0 && parts[0].Upload == upload {
		d.s.staged = nil
	}
}

func validateUpload(upload string) error {
	if problem := requestIDProblem(upload); problem != "" {
		return invalid("upload", "%s", problem)
	}
	return nil
}
