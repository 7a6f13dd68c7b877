// Package backupfile encrypts backups, and opens plain and encrypted ones alike.
//
// An encrypted backup is a plain one inside a standard age file (https://age-encryption.org/v1). Both
// directions stream, in chunks of 64 KiB.
package backupfile

import (
	"bufio"
	"bytes"
	"errors"
	"fmt"
	"io"
	"slices"
	"strings"

	"filippo.io/age"
	"filippo.io/age/armor"

	"github.com/fencekv/fencekv/internal/sys/keyfile"
)

// Encrypt returns a writer for the backup of a cluster at a revision. The file is incomplete until Close,
// which doesn't close w. Without recipients, the file is plain. The label leaves out the unlisted ones.
func Encrypt(w io.Writer, clusterID string, revision uint64, recipients []*age.X25519Recipient, unlisted ...age.Recipient) (io.WriteCloser, error) {
	if len(recipients) == 0 {
		return plainWriter{w}, nil
	}
	all := []age.Recipient{Label{ClusterID: clusterID, Revision: revision, Keys: ShortKeys(recipients...)}}
	for _, r := range recipients {
		all = append(all, r)
	}
	return age.Encrypt(w, append(all, unlisted...)...)
}

type plainWriter struct{ io.Writer }

func (plainWriter) Close() error { return nil }

// ErrDamaged is the error for all damage of an age file. A cut and a changed byte look the same.
var ErrDamaged = errors.New("the encrypted file is damaged: it was cut off or changed")

// KeyError means that a backup is encrypted for other keys. It says nothing about damage.
type KeyError struct {
	Label               // zero if another program has encrypted the file
	Tried *keyfile.Keys // nil for none
}

// Error names the keys that would open the file.
func (e *KeyError) Error() string {
	wrong := "the backup is encrypted"
	if e.Tried != nil {
		wrong = fmt.Sprintf("no key in %s opens the backup", e.Tried.Path())
	}
	if e.IsZero() {
		return wrong + "\nGive its key with --encryption-key-file. If it needs a passphrase or another kind of key, decrypt it with age -d."
	}
	return fmt.Sprintf("%s\nGive --encryption-key-file with a key whose public key begins with %s.", wrong, strings.Join(e.Keys, " or "))
}

// Reader reads the plain backup in a file. Only at io.EOF is an encrypted file known to be whole. The
// readers of package snapshot get that far, except for Peek.
type Reader struct {
	Encrypted bool
	Label     Label // zero unless fencekv has encrypted the file

	file  *source
	plain io.Reader
}

// Open recognizes an age file by its first bytes, and takes all other files for plain. The keys may be nil.
// Errors are a *KeyError, ErrDamaged, or those of file.
//
// It also opens a backup that was encrypted twice, as by a job that pipes an encrypted one into age.
func Open(file io.Reader, keys *keyfile.Keys) (*Reader, error) {
	r, err := openOnce(file, keys)
	if err != nil || !r.Encrypted {
		return r, err
	}
	outer := *r
	if r.plain, err = openOnce(&outer, keys); err != nil {
		return nil, err
	}
	return r, nil
}

func openOnce(file io.Reader, keys *keyfile.Keys) (*Reader, error) {
	r := &Reader{file: &source{r: file}}
	buffered := bufio.NewReader(r.file)
	start, err := buffered.Peek(len(armor.Header))
	if err != nil && err != io.EOF {
		return nil, err
	}
	var encrypted io.Reader
	switch {
	case bytes.HasPrefix(start, []byte("age-encryption.org/v1")):
		encrypted = buffered
	case string(start) == armor.Header:
		encrypted = armor.NewReader(buffered)
	default:
		r.plain = buffered
		return r, nil
	}
	opener := &opener{keys: keys}
	plain, err := age.Decrypt(encrypted, opener)
	if _, locked := errors.AsType[*age.NoIdentityMatchError](err); locked && !opener.isListed() {
		return nil, &KeyError{Label: opener.label, Tried: keys}
	}
	if err != nil {
		return nil, r.explain()
	}
	r.Encrypted, r.Label, r.plain = true, opener.label, plain
	return r, nil
}

// Read implements io.Reader. Errors are ErrDamaged, or those of the file.
func (r *Reader) Read(b []byte) (int, error) {
	n, err := r.plain.Read(b)
	if r.Encrypted && err != nil && err != io.EOF {
		err = r.explain()
	}
	return n, err
}

// FileBytes returns how much of the file was read. At io.EOF, that is its size.
func (r *Reader) FileBytes() int64 { return r.file.n }

// explain replaces an error of package age. That may quote the file, or be an io.ErrUnexpectedEOF, which
// package snapshot takes for the end.
func (r *Reader) explain() error {
	if err := r.file.err; err != nil && err != io.EOF {
		return err
	}
	return ErrDamaged
}

// opener is an age.Identity that tries all keys, and notes the label.
type opener struct {
	keys  *keyfile.Keys
	label Label
}

func (o *opener) Unwrap(header []*age.Stanza) ([]byte, error) {
	o.label = findLabel(header)
	for _, identity := range o.keys.Identities() {
		if fileKey, err := identity.Unwrap(header); !errors.Is(err, age.ErrIncorrectIdentity) {
			return fileKey, err
		}
	}
	return nil, age.ErrIncorrectIdentity
}

// isListed reports whether the label names one of the keys. If that doesn't fit, the header is damaged.
func (o *opener) isListed() bool {
	return slices.ContainsFunc(ShortKeys(o.keys.Recipients()...), func(key string) bool { return slices.Contains(o.label.Keys, key) })
}

// source counts the bytes of a file, and remembers how reading has ended.
type source struct {
	r   io.Reader
	n   int64
	err error
}

func (s *source) Read(b []byte) (n int, err error) {
	if s.err == nil {
		n, s.err = s.r.Read(b)
		s.n += int64(n)
	}
	return n, s.err
}
