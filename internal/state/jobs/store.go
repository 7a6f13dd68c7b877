package jobs

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"fmt"
	"time"
)

// Store is how a program reaches the records of jobs. The Go client has one for a lease, and apply has one for
// its lock.
type Store interface {
	// Get returns the zero Entry if there is no such key.
	Get(ctx context.Context, key string) (Entry, error)
	// Put writes a value of ContentType with the token of the lock, if the key still has that revision.
	Put(ctx context.Context, key string, value []byte, revision uint64) error
	// Classify says what an error of Get, Put or a change means for Update.
	Classify(err error) Setback
}

// Entry is a key of a Store.
type Entry struct {
	Value       []byte
	ContentType string
	Revision    uint64
}

// Setback is the kind of an error.
type Setback int

// The setbacks.
const (
	Refused   Setback = iota // another try would fail too
	Transient                // the cluster is down, or the record has just changed
	Unknown                  // the write may have been applied
	Skipped                  // the run must not start, whatever an earlier try has written
)

// ErrSuperseded means that the end of a run was not recorded, because the record has a later start.
var ErrSuperseded = errors.New("another holder has started a run")

// Read returns the value of a job's record and its revision, or nil and 0.
func Read(ctx context.Context, s Store, lock string) (value []byte, revision uint64, err error) {
	key := RecordKey(lock)
	e, err := s.Get(ctx, key)
	switch {
	case err != nil || e.Revision == 0:
		return nil, 0, err
	case e.ContentType != ContentType:
		return nil, 0, fmt.Errorf("the key %q is needed for the record of the job, but has other data\nDelete it, or use another lock, such as a prefix that ends in a slash", key)
	}
	return append([]byte{}, e.Value...), e.Revision, nil
}

// DecideOn is Decide for a value from Read. It also returns the record, unless that is damaged or value is nil.
func DecideOn(value []byte, run *Run, now time.Time) (*Record, Verdict, error) {
	if value == nil {
		return nil, Start, nil
	}
	record, err := Parse(value)
	if err != nil {
		return nil, Start, err
	}
	verdict, err := Decide(record, run, now)
	return record, verdict, err
}

// updateTries limits the tries of an Update. Each can take as long as two calls.
const updateTries = 3

// Update writes the record that change returns for the stored value, unless that is nil.
//
// Each try reads first, which settles an earlier one with an unknown outcome. The write has a condition,
// because with FenceWrite the previous holder can still change the record.
func Update(ctx context.Context, s Store, lock string, change func(value []byte) (*Record, error)) (err error) {
	var sent []byte
	var doubt error
	try := func() error {
		value, revision, err := Read(ctx, s, lock)
		if err != nil || sent != nil && bytes.Equal(value, sent) {
			return err
		}
		next, err := change(value)
		if next == nil {
			return err
		}
		sent = next.Encode()
		return s.Put(ctx, RecordKey(lock), sent, revision)
	}
	for range updateTries {
		if err = try(); err == nil {
			return nil
		}
		switch s.Classify(err) {
		case Skipped:
			return err
		case Unknown:
			doubt = err
		case Refused:
			return cmp.Or(doubt, err)
		}
	}
	return cmp.Or(doubt, err)
}

// End writes the record of a run that has ended. It never takes back a recorded success, or a later start.
func End(ctx context.Context, s Store, lock string, ended *Record) error {
	token := ended.Newest.Token
	return Update(ctx, s, lock, func(value []byte) (*Record, error) {
		switch now, err := Parse(value); {
		case err == nil && now.LastSuccess != nil && now.LastSuccess.Token == token:
			return nil, nil // an earlier End was applied
		case err != nil || now.Newest.Token <= token: // the job itself may have deleted the record
			return ended, nil
		}
		return nil, ErrSuperseded
	})
}
