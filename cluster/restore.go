package cluster

import (
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"sync/atomic"
	"time"

	"github.com/hashicorp/go-hclog"

	"github.com/fencekv/fencekv/cluster/epoch"
	"github.com/fencekv/fencekv/cluster/internal/lifetime"
	"github.com/fencekv/fencekv/cluster/internal/machine"
	"github.com/fencekv/fencekv/cluster/internal/roster"
	"github.com/fencekv/fencekv/cluster/storage"
	"github.com/fencekv/fencekv/fsm"
	"github.com/fencekv/fencekv/internal/sys/keyfile"
	"github.com/fencekv/fencekv/internal/sys/memory"
	"github.com/fencekv/fencekv/snapshot"
	"github.com/fencekv/fencekv/snapshot/backupfile"
)

// RestoreOrder says how an image is to be restored.
type RestoreOrder struct {
	Request  fsm.Request // sent again, it restores once
	MinEpoch uint64      // the new epoch is above it, at most MaxMinEpoch; 0 for none
	Access   bool        // add the principals and credentials of the image, see fsm.State.Restored

	// An image is refused if its store had a protection that this one lacks, unless one of these allows it.
	AllowOpen      bool // access control
	AllowPlainDisk bool // encrypted disks

	// Previewer, if set, gets from Forecast the store as it is, and as the restore would leave it.
	Previewer interface {
		Preview(before, after *fsm.State)
	}
}

// MaxMinEpoch bounds RestoreOrder.MinEpoch, so that enough numbers remain above it.
const MaxMinEpoch = epoch.Max

// restorer replaces the contents of the store with an uploaded image. The image goes through the
// log in parts, like any write, and one last entry makes every node switch to it. So whichever node
// dies at whichever moment, all have the old state or all have the new one.
type restorer struct {
	dir       string        // for uploads
	keys      *keyfile.Keys // nil unless dir is encrypted
	room      *storage.Room
	life      *lifetime.Lifetime
	members   *roster.Membership
	peers     *roster.Peers
	store     *machine.Store
	proposer  *proposer
	reader    *reader
	heartbeat time.Duration
	wall      func() time.Time
	log       hclog.Logger

	uploading atomic.Bool // one image at a time, because each may need as much disk as the store
}

// restore does what Node.Restore promises.
func (r *restorer) restore(ctx context.Context, from io.Reader, o RestoreOrder) (fsm.Decision, error) {
	if err := fsm.Validate(fsm.NewCommand(o.Request, &fsm.Unstage{Upload: o.Request.ID})); err != nil {
		return fsm.Decision{}, err
	}
	image, err := r.receive(ctx, from, o)
	if err != nil {
		return fsm.Decision{}, err
	}
	defer image.discard()
	parts, refused, err := r.stageIfItFits(ctx, image, &o.Request)
	switch {
	case err != nil:
		r.life.Run(func() { r.unstage(o.Request.ID) })
		return fsm.Decision{}, err
	case refused != nil:
		if notAllowed(refused) != nil {
			r.life.Run(func() { r.unstage(o.Request.ID) })
		}
		return *refused, nil
	}
	op := &fsm.Restore{
		Upload: o.Request.ID, Parts: parts, Sum: image.sum, Least: epoch.Least(r.wall(), o.MinEpoch), Access: o.Access,
	}
	d, err := r.proposeUntilDecided(ctx, fsm.NewCommand(o.Request, op))
	switch {
	case err != nil:
	case d.Code == fsm.Unauthenticated || d.Code == fsm.Forbidden:
		r.life.Run(func() { r.unstage(o.Request.ID) }) // the refusal came before the store looked at the upload
	case d.Outcome != fsm.OutcomeRefused:
		r.log.Warn("store restored", "floor", d.MaxToken, "outcome", d.Outcome)
	}
	return d, err
}

// forecast does what Node.Forecast promises.
func (r *restorer) forecast(ctx context.Context, from io.Reader, o RestoreOrder) (*fsm.Restoration, error) {
	received, err := r.receive(ctx, from, o)
	if err != nil {
		return nil, err
	}
	defer received.discard()
	content, err := received.open()
	if err != nil {
		return nil, err
	}
	state, err := r.reader.read(ctx)
	if err != nil {
		return nil, err
	}
	if err := checkRestoreMemory(state.Counts(), received.info, memory.Available()); err != nil {
		return nil, err
	}
	image, _, err := snapshot.Read(content, state.ImageLimit())
	if err != nil {
		return nil, imageError(err)
	}
	after, facts := state.Restored(image, epoch.Least(r.wall(), o.MinEpoch), o.Access, fsm.Enforcement{})
	if o.Previewer != nil {
		o.Previewer.Preview(state, after)
	}
	return facts, nil
}

// receive saves the uploaded image in a file and checks that it may be restored.
func (r *restorer) receive(ctx context.Context, from io.Reader, o RestoreOrder) (*upload, error) {
	if o.MinEpoch > MaxMinEpoch {
		return nil, &fsm.InvalidError{Field: "min-epoch", Problem: fmt.Sprintf("is above %d", uint64(MaxMinEpoch))}
	}
	if err := r.proposer.disk.own.checkUpload(); err != nil {
		return nil, err
	}
	if !r.uploading.CompareAndSwap(false, true) {
		return nil, &Error{Reason: Conflict, Err: errors.New("this node already takes in an image")}
	}
	file, err := os.CreateTemp(r.dir, imagePattern)
	if err != nil {
		r.uploading.Store(false)
		return nil, fmt.Errorf("make file for image: %w", err)
	}
	image := &upload{file: file, room: r.room, discard: func() {
		_ = file.Close()
		_ = r.room.Remove(file.Name())
		r.uploading.Store(false)
	}}
	err = image.fill(from, r.store.State(), r.keys)
	if err == nil {
		err = r.checkProtection(ctx, image.info, o)
	}
	if err != nil {
		image.discard()
		return nil, err
	}
	return image, nil
}

// stageIfItFits is stage for an image that fits into memory. The resend of a restore that took effect
// need not fit a second time, because the store answers it without its parts.
func (r *restorer) stageIfItFits(ctx context.Context, image *upload, by *fsm.Request) (parts uint64, refused *fsm.Decision, err error) {
	state := r.store.State()
	switch err := checkRestoreMemory(state.Counts(), image.info, memory.Available()); {
	case err == nil:
		return r.stage(ctx, image, by)
	case isRestored(state, by.ID):
		return 1, nil, nil
	default:
		return 0, nil, err
	}
}

// stage puts the image into the log, part by part. It ends early if a part is refused.
func (r *restorer) stage(ctx context.Context, image *upload, by *fsm.Request) (parts uint64, refused *fsm.Decision, err error) {
	content, err := image.open()
	if err != nil {
		return 0, nil, err
	}
	buffer := make([]byte, fsm.MaxPartBytes)
	for {
		size, err := io.ReadFull(content, buffer)
		if errors.Is(err, io.EOF) {
			return parts, nil, nil
		}
		if size == 0 || err != nil && !errors.Is(err, io.ErrUnexpectedEOF) {
			return parts, nil, fmt.Errorf("read image: %w", err)
		}
		op := &fsm.Stage{Upload: by.ID, Number: parts, Data: buffer[:size]}
		d, err := r.proposeUntilDecided(ctx, fsm.NewCommand(fsm.Request{Author: by.Author, Credential: by.Credential, Issued: by.Issued}, op))
		if err != nil {
			return parts, nil, notRestored(err)
		}
		if d.Outcome == fsm.OutcomeRefused {
			return parts, &d, nil
		}
		parts++
	}
}

// notRestored returns the error of a restore whose parts could not be staged. The outcome of a part
// may be unknown, but that of the restore is known: it did not happen.
func notRestored(err error) error {
	var failed *Error
	if errors.As(err, &failed) && failed.Unknown {
		return &Error{Reason: failed.Reason, RetryAfter: time.Second, Err: failed.Err}
	}
	return err
}

// unstage tries once to remove the parts of an image. If that fails, they expire by themselves.
func (r *restorer) unstage(id string) {
	command := fsm.NewCommand(fsm.Request{}, &fsm.Unstage{Upload: id})
	if _, err := r.proposer.propose(r.life.Ctx, 2*r.heartbeat, command); err != nil {
		r.log.Debug("unstage", "error", err)
	}
}

// proposeUntilDecided proposes c again and again until it is decided or ctx ends, also while the
// leader changes. c must be a command that takes effect once however often it is proposed.
func (r *restorer) proposeUntilDecided(ctx context.Context, c *fsm.Command) (fsm.Decision, error) {
	unknown := false
	for {
		d, err := r.proposer.propose(ctx, maxPatience, c)
		var failed *Error
		switch {
		case err == nil && unknown && d.Code == fsm.RestoreConflict:
			return d, &Error{Reason: Lost, Unknown: true, Err: errors.New("another restore came between")}
		case err == nil, !errors.As(err, &failed):
			return d, err
		}
		unknown = unknown || failed.Unknown
		if failed.Reason == Conflict || failed.Reason == StorageLow || errors.Is(err, ErrFilesLost) { // waiting would not help
			return d, &Error{Reason: failed.Reason, Unknown: unknown, Err: failed.Err}
		}
		select {
		case <-time.After(r.heartbeat):
			continue
		case <-ctx.Done():
		case <-r.life.Ctx.Done():
		}
		return d, &Error{Reason: failed.Reason, Unknown: unknown, RetryAfter: failed.RetryAfter, Err: failed.Err}
	}
}

// imageError returns an *Error if the image itself is wrong, or doesn't fit. Other errors, such as those of the
// disk, stay as they are.
func imageError(err error) error {
	var damaged *snapshot.CorruptError
	var locked *backupfile.KeyError
	var noRoom *storage.NoRoomError
	switch {
	case errors.As(err, &noRoom):
		return &Error{Reason: StorageLow, Err: fmt.Errorf("this node can't keep the upload: %w", noRoom)}
	case errors.Is(err, snapshot.ErrNewer):
		return &Error{Reason: NewerImage, Err: err}
	case errors.Is(err, snapshot.ErrTooLarge):
		return &Error{Reason: LargeImage, Err: err}
	case errors.As(err, &locked): // its own text names the node's key file
		return &Error{Reason: BadImage, Err: errors.New(
			"the backup is encrypted, and this node has none of its keys. Use fencekv restore with --encryption-key-file, or decrypt it with age -d")}
	case errors.Is(err, snapshot.ErrNotSnapshot), errors.Is(err, backupfile.ErrDamaged), errors.As(err, &damaged):
		return &Error{Reason: BadImage, Err: err}
	}
	return err
}
