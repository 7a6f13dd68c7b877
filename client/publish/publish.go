// Package publish puts files into an object store, so that a late worker can't overwrite the file
// of the worker that took over.
//
// An object store compares no fencing tokens, so nothing in it is ever overwritten. Each upload
// goes to a new path. A key in fencekv, the pointer, names the current one, and only a fenced write
// changes it. The upload of a late worker stays unused until it is collected.
//
//	<key>/<token>-<ID>-<sha256>               in the bucket, written once
//	<key>                                     in the store: the pointer
//	_uploads/<key, escaped, or its SHA-256>   in the store: when each upload was replaced
//
// # Guarantees
//
// [Store.Open] and [Store.Fetch] return the whole file that was published last, or an error. A
// successful [Store.Publish] is never undone by one with an older token. [Store.Collect] deletes no
// file that a key or a kept version names, or that a running Publish can still publish. It
// leaves the uploads of other clusters alone.
//
// # Limits
//
// A program that lists the bucket also sees the uploads of late workers. Collect doesn't know the
// pointers in backups, or those that were copied to other clusters.
package publish

import (
	"cmp"
	"context"
	"crypto/sha256"
	"encoding/hex"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"math"
	"path"
	"time"

	"github.com/fencekv/fencekv/client"
	"github.com/fencekv/fencekv/httpapi/wire"
	"github.com/fencekv/fencekv/internal/text/jsonerror"
)

// PointerType is the content type of a pointer in the store.
const PointerType = "application/vnd.fencekv.pointer+json"

// Bucket is an object store. Its methods may be used concurrently.
type Bucket interface {
	// Create writes an object that must not exist, whole or not at all, and
	// returns when it is durable: fs.ErrExist if there is one at the path. Size is
	// the length of r. To get the content once more, return an error whose method
	// UploadAgain() bool returns true.
	Create(ctx context.Context, path string, size int64, r io.Reader) error
	// Open reads an object: fs.ErrNotExist if there is none.
	Open(ctx context.Context, path string) (io.ReadCloser, error)
	// Delete removes an object: fs.ErrNotExist if there is none.
	Delete(ctx context.Context, path string) error
	// List calls each with every object whose path begins with prefix, in any
	// order, until it returns an error, which List returns.
	List(ctx context.Context, prefix string, each func(path string, size int64, modified time.Time) error) error
}

// Pointer names the published file of a key.
type Pointer struct {
	Object      string `json:"object"` // path in the bucket
	Size        int64  `json:"size"`   // bytes
	SHA256      string `json:"sha256"` // of the content, hexadecimal
	ContentType string `json:"content_type,omitempty"`

	Key      string `json:"-"`
	Token    uint64 `json:"-"` // of the publish
	Revision uint64 `json:"-"` // of the publish
}

// Store is the files of a bucket, published under keys.
type Store struct {
	client *client.Client
	bucket watchedBucket
}

// New returns the store of what is published in bucket under keys of c.
func New(c *client.Client, bucket Bucket) *Store {
	return &Store{c, watchedBucket{bucket, DefaultTimeout}}
}

// WithTimeout returns a store whose calls of the bucket fail with [ErrStalled] after this time without
// progress. A bucket may buffer an upload, so that gets another second for each 32 KiB read, up to
// 64 MiB. A timeout below the default shortens that in proportion, unless the bucket ends silent uploads
// itself, and says so with a method WatchesUploads() bool.
//
// A timeout that is not positive means [DefaultTimeout].
func (s *Store) WithTimeout(timeout time.Duration) *Store {
	return &Store{s.client, watchedBucket{s.bucket.bucket, cmp.Or(max(timeout, 0), DefaultTimeout)}}
}

// ErrNotPointer says that a key has a value that is not a pointer.
var ErrNotPointer = errors.New("publish: the value is not a pointer to a file")

// tries limits how often an operation starts again because others have written meanwhile.
const tries = 10

// ErrChanged says that the content was another when it was read for the second time.
var ErrChanged = errors.New("publish: the content changed while it was uploaded")

// Publish uploads content and makes it the file of key. The token must belong to a lock that covers
// key. It reads content twice, because the path of the upload contains its SHA-256.
//
// It returns ErrNotPointer, ErrChanged, or an error of the bucket or the store, such as a
// [client.StaleOwnerError]. After a [client.UnknownError], pass key as the scope to
// [client.Client.Seal] to learn the outcome. After any other error nothing was published.
func (s *Store) Publish(ctx context.Context, key string, token uint64, content io.ReadSeeker, contentType string) (*Pointer, error) {
	// The token is enforced from here on, and whoever cannot publish need not upload.
	if err := s.touch(ctx, key, token); err != nil {
		return nil, err
	}
	if _, err := s.Pointer(ctx, key); err != nil && !notFound(err) {
		return nil, err
	}
	var caller wire.Caller
	storeID, err := s.ask(ctx, wire.RouteWhoami, nil, &caller)
	if err != nil {
		return nil, err
	}
	sum, size, err := digest(content)
	if err != nil {
		return nil, fmt.Errorf("publish: read the content: %w", err)
	}
	name := fmt.Sprintf("%d-%s-%s", token, newUploadID(storeID, key), sum)
	p := &Pointer{Object: directory(key) + name, Size: size, SHA256: sum, ContentType: contentType}
	if err := s.upload(ctx, p, content); err != nil {
		return nil, fmt.Errorf("publish: upload: %w", err)
	}
	if err := again(func() error { return s.move(ctx, key, token, p, mayWriteLedgers(&caller)) }); err != nil {
		return nil, err
	}
	return p, nil
}

// touch enforces token on key. An unknown outcome is reported as unavailable, because callers would
// take it for the outcome of the publish.
func (s *Store) touch(ctx context.Context, key string, token uint64) error {
	_, err := s.client.Touch(ctx, key, client.Fence(token))
	if unknown, is := errors.AsType[*client.UnknownError](err); is {
		return &client.UnavailableError{Endpoint: unknown.Endpoint, Err: unknown.Err}
	}
	return err
}

// again repeats act while its condition fails because of another write.
func again(act func() error) (err error) {
	for range tries {
		err = act()
		if _, changed := errors.AsType[*client.RevisionMismatchError](err); !changed {
			break
		}
	}
	return err
}

// uploadTries limits how often the content is sent.
const uploadTries = 3

// upload sends the content, and starts again if the bucket asks for that.
func (s *Store) upload(ctx context.Context, p *Pointer, content io.ReadSeeker) error {
	for try := 1; ; try++ {
		rest := &io.LimitedReader{R: content, N: math.MaxInt64} // counts what was read
		err := s.create(ctx, p, rest)
		var conflict interface{ UploadAgain() bool }
		if try == uploadTries || !errors.As(err, &conflict) || !conflict.UploadAgain() {
			return err
		}
		if _, err := content.Seek(rest.N-math.MaxInt64, io.SeekCurrent); err != nil {
			return err
		}
	}
}

// create writes the object of p. Its path is new, so one that is there was sent
// before by a library that tries again by itself: it counts if it is whole.
func (s *Store) create(ctx context.Context, p *Pointer, content io.Reader) error {
	sum := sha256.New()
	err := s.bucket.Create(ctx, p.Object, p.Size, io.TeeReader(content, sum))
	if err == nil && hex.EncodeToString(sum.Sum(nil)) != p.SHA256 {
		return ErrChanged
	}
	if !errors.Is(err, fs.ErrExist) {
		return err
	}
	object, err := s.bucket.Open(ctx, p.Object)
	if err != nil {
		return err
	}
	_, err = io.Copy(io.Discard, &verifier{object: object, pointer: p, hash: sha256.New()})
	return errors.Join(err, object.Close())
}

// move changes the pointer. If recorded, the same transaction marks the upload in the ledger.
func (s *Store) move(ctx context.Context, key string, token uint64, p *Pointer, recorded bool) error {
	condition := client.Absent()
	before, err := s.Pointer(ctx, key)
	switch {
	case err == nil:
		condition = client.AtRevision(before.Revision)
	case notFound(err):
		before = &Pointer{}
	default:
		return err
	}
	value, err := json.Marshal(p)
	if err != nil {
		return err
	}
	ops := []client.Op{client.PutOp(key, value, condition).WithContentType(PointerType)}
	if recorded {
		l, err := s.ledger(ctx, key)
		if err != nil {
			return err
		}
		l.publish(path.Base(p.Object), path.Base(before.Object), time.Now())
		mark, err := l.op()
		if err != nil {
			return err
		}
		ops = append(ops, mark)
	}
	done, err := s.client.Txn(ctx, key, ops, client.Fence(token))
	if err != nil {
		return err
	}
	p.Key, p.Token, p.Revision = key, token, done.Revision
	return nil
}

// Pointer returns which file key has. Errors: [client.NotFoundError], ErrNotPointer.
func (s *Store) Pointer(ctx context.Context, key string) (*Pointer, error) {
	e, err := s.client.Get(ctx, key)
	if err != nil {
		return nil, err
	}
	return asPointer(e)
}

func asPointer(e *client.Entry) (*Pointer, error) {
	p := &Pointer{Key: e.Key, Token: e.Token, Revision: e.Revision}
	if e.ContentType != PointerType {
		return nil, fmt.Errorf("%w: %s has the content type %q", ErrNotPointer, e.Key, e.ContentType)
	}
	if err := jsonerror.Unmarshal(e.Value, p); err != nil {
		return nil, fmt.Errorf("%w: %s: %w", ErrNotPointer, e.Key, err)
	}
	return p, nil
}

// Open returns the file of key and which it is. The reader compares size and
// SHA-256 with the pointer's, and its last Read returns a [ContentError] in the
// place of io.EOF if they differ. Errors: those of Pointer; fs.ErrNotExist if the
// object is not in the bucket.
func (s *Store) Open(ctx context.Context, key string) (io.ReadCloser, *Pointer, error) {
	p, err := s.Pointer(ctx, key)
	for err == nil {
		var object io.ReadCloser
		if object, err = s.bucket.Open(ctx, p.Object); err == nil {
			return &verifier{object: object, pointer: p, hash: sha256.New()}, p, nil
		}
		if !errors.Is(err, fs.ErrNotExist) {
			break
		}
		// The file may have been replaced, and the old one collected, since the
		// pointer was read.
		missing := err
		before := p.Revision
		if p, err = s.Pointer(ctx, key); err == nil && p.Revision == before {
			err = fmt.Errorf("publish: the pointer %s names an object that is not in the bucket: %w", key, missing)
		}
	}
	return nil, nil, err
}

// Fetch copies the file of key to w. After an error what w got is not the file.
func (s *Store) Fetch(ctx context.Context, key string, w io.Writer) (*Pointer, error) {
	file, p, err := s.Open(ctx, key)
	if err != nil {
		return nil, err
	}
	_, err = io.Copy(w, file)
	return p, errors.Join(err, file.Close())
}

// ContentError says that an object is not what was published.
type ContentError struct {
	Pointer Pointer // what was published
	Size    int64   // what is there, as far as it was read
	SHA256  string  // of what is there; empty where the size said enough
}

// Error implements error.
func (e *ContentError) Error() string {
	if e.SHA256 == "" {
		return fmt.Sprintf("publish: object %s has %d bytes or more, %d were published", e.Pointer.Object, e.Size, e.Pointer.Size)
	}
	return fmt.Sprintf("publish: object %s has %d bytes of SHA-256 %s, published were %d of %s",
		e.Pointer.Object, e.Size, e.SHA256, e.Pointer.Size, e.Pointer.SHA256)
}

// directory is where the uploads of a key are. No segment of a key is "." or "..".
func directory(key string) string { return wire.KeyPath(key) + "/" }

func digest(content io.ReadSeeker) (sum string, size int64, err error) {
	hash := sha256.New()
	if size, err = io.Copy(hash, content); err != nil {
		return "", 0, err
	}
	_, err = content.Seek(-size, io.SeekCurrent)
	return hex.EncodeToString(hash.Sum(nil)), size, err
}

func notFound(err error) bool {
	_, is := errors.AsType[*client.NotFoundError](err)
	return is
}
