// Package buckets opens object stores by URL, behind the few operations that
// publishing needs: objects are made once, read, listed and deleted, and never
// changed.
//
// It is a module of its own: the software of the cloud providers is many times
// the size of the rest of fencekv.
package buckets

import (
	"context"
	"fmt"
	"io"
	"io/fs"
	"os"
	"time"

	"github.com/aws/aws-sdk-go-v2/feature/s3/transfermanager"
	"gocloud.dev/blob"
	_ "gocloud.dev/blob/azureblob" // azblob://
	_ "gocloud.dev/blob/gcsblob"   // gs://
	_ "gocloud.dev/blob/memblob"   // mem://
	_ "gocloud.dev/blob/s3blob"    // s3://
)

// Bucket is an open bucket. Its methods may be used concurrently.
type Bucket struct {
	blob *blob.Bucket
	// files says that the library keeps objects as files and writes each under
	// another name in the same folder first; see link.
	files bool
}

// Open opens the bucket at url: s3://NAME, gs://NAME, azblob://CONTAINER,
// file:///FOLDER, or mem:// for an empty one that ends with Close. What may
// follow as a query is said by the package of each in gocloud.dev/blob.
// Credentials are looked for where each provider's own tools look.
//
// Nothing is asked of the provider yet, so a bucket that does not exist is an
// error of the first operation; a folder has to exist now.
func Open(ctx context.Context, url string) (*Bucket, error) {
	url, files, err := fileURL(url)
	if err != nil {
		return nil, failure("open bucket: %w", err)
	}
	b, err := blob.OpenBucket(ctx, url)
	if err != nil {
		return nil, failure("open bucket: %w", err)
	}
	retryConflicts(b)
	return &Bucket{blob: b, files: files}, nil
}

// New returns a Bucket on b, whose Close closes b. Files should come from Open:
// on a bucket of gocloud.dev/blob/fileblob, Create is exclusive only among the
// callers in one process, because the library looks for the object and renames
// over it in two steps.
func New(b *blob.Bucket) *Bucket { return &Bucket{blob: b} }

// Create writes an object that must not exist; it appears whole or not at all.
// size is the exact length of r in bytes; another length is an error and leaves
// no object, and so does an error of r or the end of ctx before r is read.
//
// That it must not exist is compared by the provider, in the step that makes the
// object appear: for S3 and Azure also where the object goes there in parts, which
// are put together under the condition; for files by a link.
//
// The error is fs.ErrExist, by errors.Is, if there is such an object. It may be
// the work of this very call: a provider's client sends a request again when the
// answer to it was lost, and the second one finds what the first has made. After
// any other error of the provider there may be an object or not. If its method
// UploadAgain returns true, call Create again with the whole content.
func (b *Bucket) Create(ctx context.Context, path string, size int64, r io.Reader) error {
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	var up upload
	w, err := b.blob.NewWriter(ctx, path, &blob.WriterOptions{
		IfNotExist:  true,
		ContentType: "application/octet-stream",
		BufferSize:  partSize(size),
		BeforeWrite: up.look,
	})
	if err != nil {
		return failure("create %s: %w", path, err)
	}
	err = fill(w, r, size)
	if err == nil && b.files {
		err = link(ctx, up.file)
	}
	if err != nil || b.files {
		cancel() // before Close, which then drops what was written
	}
	closed := w.Close()
	b.abandon(ctx, up, closed)
	if err == nil && !b.files {
		err = closed
	}
	switch {
	case err == nil:
		return nil
	case occupied(err):
		return failure("create %s: %w: %w", path, fs.ErrExist, err)
	default:
		return failure("create %s: %w", path, err)
	}
}

// Open reads an object. The reader fails when ctx ends; the caller closes it.
// The error is fs.ErrNotExist, by errors.Is, if there is no such object, and
// with most providers also if there is no such bucket.
func (b *Bucket) Open(ctx context.Context, path string) (io.ReadCloser, error) {
	r, err := b.blob.NewReader(ctx, path, nil)
	switch {
	case err == nil:
		return objectReader{r}, nil
	case absent(err):
		return nil, failure("open %s: %w: %w", path, fs.ErrNotExist, err)
	default:
		return nil, failure("open %s: %w", path, err)
	}
}

// Delete removes an object. The error is fs.ErrNotExist, by errors.Is, if there
// is none, as for Open. Of two calls at once both may succeed on S3, which is
// asked for the object first and then to delete it.
func (b *Bucket) Delete(ctx context.Context, path string) error {
	err := b.blob.Delete(ctx, path)
	switch {
	case err == nil:
		return nil
	case absent(err):
		return failure("delete %s: %w: %w", path, fs.ErrNotExist, err)
	default:
		return failure("delete %s: %w", path, err)
	}
}

// List calls each with every object whose path begins with prefix, in any order,
// until it returns an error, which List returns. size is in bytes. Objects made
// or deleted meanwhile may be in it or not. A bucket of files also lists what is
// being written, under the object's path and an ending ".<time>.tmp"; a process
// killed while it writes leaves that behind.
func (b *Bucket) List(ctx context.Context, prefix string, each func(path string, size int64, modified time.Time) error) error {
	objects := b.blob.List(&blob.ListOptions{Prefix: prefix})
	for {
		object, err := objects.Next(ctx)
		if err == io.EOF { // itself: a connection that broke may wrap it
			return nil
		}
		if err != nil {
			return failure("list %s: %w", prefix, err)
		}
		if err := each(object.Key, object.Size, object.ModTime); err != nil {
			return err
		}
	}
}

// Close ends the use of the bucket. No other method may be called after it.
func (b *Bucket) Close() error { return b.blob.Close() }

// upload is what a driver shows of a write before its first byte.
type upload struct {
	file  *os.File                           // of fileblob: what will be the object
	input *transfermanager.UploadObjectInput // of s3blob: bucket and key, as Amazon knows them
}

// look is the library's hook for that.
func (u *upload) look(as func(any) bool) error {
	_ = as(&u.file) || as(&u.input)
	return nil
}

// fill writes size bytes, all that r has, to w.
func fill(w io.Writer, r io.Reader, size int64) error {
	n, err := io.Copy(w, io.LimitReader(r, size))
	if err != nil {
		return err
	}
	if n != size {
		return fmt.Errorf("the content ends after %d of %d bytes: %w", n, size, io.ErrUnexpectedEOF)
	}
	var more [1]byte
	if n, err := io.ReadFull(r, more[:]); n > 0 {
		return fmt.Errorf("the content goes on after %d bytes", size)
	} else if err != io.EOF {
		return err
	}
	return nil
}
