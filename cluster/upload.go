package cluster

import (
	"crypto/sha256"
	"fmt"
	"io"
	"os"

	"filippo.io/age"

	"github.com/fencekv/fencekv/cluster/storage"
	"github.com/fencekv/fencekv/fsm"
	"github.com/fencekv/fencekv/internal/sys/keyfile"
	"github.com/fencekv/fencekv/snapshot"
	"github.com/fencekv/fencekv/snapshot/backupfile"
	"github.com/fencekv/fencekv/snapshot/format1"
)

// imagePattern names the file of an upload. If a crash leaves one behind, the next start removes it.
const imagePattern = "incoming-*.fksnap"

// upload is a verified image in a file.
type upload struct {
	file    *os.File
	room    *storage.Room
	key     *age.X25519Identity // of file, and only in memory; nil in a plain directory
	sum     [sha256.Size]byte
	info    snapshot.Info
	discard func()
}

// fill receives the image and verifies that the store in this state would accept it. keys are those of an
// encrypted node, or nil. They open the backups that the node has sent, so that callers can send them back.
func (u *upload) fill(from io.Reader, into *fsm.State, keys *keyfile.Keys) error {
	limit := into.ImageLimit() // the file is smaller, because it is compressed
	plain, err := backupfile.Open(io.LimitReader(from, 2*limit), keys)
	if err != nil {
		return imageError(err)
	}
	from, err = format1.Upgrade(io.LimitReader(plain, limit+1), limit)
	if err != nil {
		return imageError(err)
	}
	sum := sha256.New()
	n, err := u.save(io.TeeReader(io.LimitReader(from, limit+1), sum), keys != nil)
	if err != nil {
		return imageError(fmt.Errorf("receive image: %w", err))
	}
	if n > limit {
		return imageError(snapshot.ErrTooLarge)
	}
	u.sum = [sha256.Size]byte(sum.Sum(nil))
	content, err := u.open()
	if err != nil {
		return err
	}
	if u.info, err = snapshot.Verify(content, limit); err != nil {
		return imageError(err)
	}
	if level := uint64(u.info.Format); level > into.Level() {
		return &Error{Reason: NewerImage, Err: needsLevel("this backup", level, into.Level())}
	}
	return nil
}

// save writes the file, and returns the size of the image.
func (u *upload) save(image io.Reader, encrypt bool) (n int64, err error) {
	file := u.room.UploadWriter(u.file)
	if !encrypt {
		return io.Copy(file, image)
	}
	if u.key, err = keyfile.NewIdentity(); err != nil {
		return 0, err
	}
	plain, err := age.Encrypt(file, u.key.Recipient())
	if err != nil {
		return 0, err
	}
	if n, err = io.Copy(plain, image); err != nil {
		return n, err
	}
	return n, plain.Close()
}

// open returns the image from its beginning. Earlier readers must not be used any more.
func (u *upload) open() (image io.Reader, err error) {
	image = u.file
	if _, err = u.file.Seek(0, io.SeekStart); err == nil && u.key != nil {
		image, err = age.Decrypt(u.file, u.key)
	}
	if err != nil {
		return nil, fmt.Errorf("read image: %w", err)
	}
	return image, nil
}
