package storage

import (
	"encoding/binary"
	"errors"
	"fmt"
	"hash/crc32"
	"os"
	"sync"

	"github.com/hashicorp/raft"
)

// Every log entry carries a checksum in its Extensions. The leader computes it once. Every node
// verifies it when it stores, reads or receives the entry:
//
//	byte  0     1     2     3     4     5
//	      +-----+-----+-----+-----+-----+-----+
//	      | 0xFC| 0x01| CRC32C, little endian |
//	      +-----+-----+-----+-----+-----+-----+
//	      magic  form
//
// The CRC32C (Castagnoli) covers index (8 bytes, little endian), term (8), type (1) and data. It
// leaves out AppendedAt, which decides nothing.
const (
	sumMagic = 0xFC
	sumForm  = 0x01
	sumSize  = 6
)

// checkedLog is a raft.LogStore that notices damaged entries. raft-wal by itself does not.
type checkedLog struct {
	inner raft.LogStore
	name  string // path of the store, for errors
	fault *firstFault
	own   *ownFiles // nil until the stores are open, like files
	files *walFiles

	writing sync.Mutex // held during each change of the log
	ended   bool       // no more changes; guarded by writing
	broken  error      // a fault that waits, see failChange; guarded by writing
}

var errLogEnded = errors.New("log store is closed")

func (c *checkedLog) FirstIndex() (uint64, error) {
	first, _, err := c.bounds()
	return first, c.raiseUnlessExpected(err)
}

func (c *checkedLog) LastIndex() (uint64, error) {
	_, last, err := c.bounds()
	return last, c.raiseUnlessExpected(err)
}

// GetLog returns raft.ErrLogNotFound unchanged, because Raft compares with it to decide whether
// to send a snapshot. Any other error is a fault: the entry is there, but cannot be trusted. The exception is a segment that
// somebody has emptied or overwritten, because the node must then keep its memory.
func (c *checkedLog) GetLog(index uint64, log *raft.Log) error {
	anyLost, lost := c.own.hasLostEntries(), c.own.hasLostEntry(index) // a repair may end that during the read
	err := c.read(index, log)
	if errors.Is(err, os.ErrClosed) { // a deletion has just closed the entry's segment
		err = c.read(index, log)
	}
	if err == nil || errors.Is(err, raft.ErrLogNotFound) {
		return err
	}
	if !lost && c.own.check() != nil {
		lost = c.own.hasLostEntry(index)
	}
	if anyLost || c.own.hasLostEntries() {
		if first, _, _ := c.bounds(); index < first { // raft-wal still reads deleted entries from its newest segment
			return raft.ErrLogNotFound
		}
	}
	if lost {
		return fmt.Errorf("entry %d is lost, because log %s was emptied or overwritten", index, c.name)
	}
	err = fmt.Errorf("read entry %d of log %s: %w", index, c.name, err)
	c.fault.raise(err)
	return err
}

// StoreLog stores one entry, see StoreLogs.
func (c *checkedLog) StoreLog(log *raft.Log) error { return c.StoreLogs([]*raft.Log{log}) }

// StoreLogs adds a checksum to entries without one, which are the leader's own, and verifies the
// checksum of each. That changes the entries of the caller, so call AddChecksums first if
// others read them meanwhile.
func (c *checkedLog) StoreLogs(logs []*raft.Log) error {
	AddChecksums(logs)
	for _, log := range logs {
		if err := verifySum(log); err != nil {
			err = fmt.Errorf("store entry %d in log %s: received %w", log.Index, c.name, err)
			c.fault.raise(err)
			return err
		}
	}
	err := c.store(logs)
	if !isExpected(err) {
		c.failChange(err)
	}
	return err
}

// DeleteRange deletes the entries low to high, which are at one end of the log.
//
// Here even a full disk is a fault. raft-wal may have recorded that its last segment is gone, and
// failed to create the next one. It would then append to the old file, and delete that at its next start.
func (c *checkedLog) DeleteRange(low, high uint64) error {
	if err := c.own.checkDir(); err != nil { // a deletion may need a new segment
		return err
	}
	err := c.remove(low, high)
	if err != nil && !errors.Is(err, errLogEnded) {
		c.failChange(err)
	}
	return err
}

// failChange raises the fault of a change. While files are lost, the node must keep its memory, so the log only refuses
// all further changes. The first of them after the files are back raises the fault.
func (c *checkedLog) failChange(err error) {
	if c.own.check() == nil {
		c.fault.raise(err)
		return
	}
	c.writing.Lock()
	defer c.writing.Unlock()
	if c.broken == nil {
		c.broken = fmt.Errorf("an earlier change has failed: %v", err) // not wrapped, so that it is never expected
	}
}

// checkWritable refuses a change. Callers hold c.writing.
func (c *checkedLog) checkWritable() error {
	if c.broken == nil && c.ended {
		return errLogEnded
	}
	return c.broken
}

// IsMonotonic implements raft.MonotonicLogStore: it tells Raft whether gaps are forbidden.
func (c *checkedLog) IsMonotonic() bool { return isMonotonic(c.inner) }

func isMonotonic(store raft.LogStore) bool {
	m, ok := store.(raft.MonotonicLogStore)
	return ok && m.IsMonotonic()
}

func (c *checkedLog) raiseUnlessExpected(err error) error { return c.fault.raiseUnlessExpected(err) }

// read reads and verifies an entry without raising a fault. If the entry is damaged, *entry stays
// as it is.
func (c *checkedLog) read(index uint64, entry *raft.Log) (err error) {
	defer containDamage(c.name, &err)
	result := *entry
	defer func() { *entry = result }() // reading into another variable would allocate it
	if err := c.inner.GetLog(index, entry); err != nil {
		return err
	}
	if entry.Index != index {
		return fmt.Errorf("found entry %d in its place: %w", entry.Index, ErrDamaged)
	}
	if err := verifySum(entry); err != nil {
		return fmt.Errorf("stored %w", err)
	}
	result = *entry
	return nil
}

func (c *checkedLog) bounds() (first, last uint64, err error) {
	defer containDamage(c.name, &err)
	if first, err = c.inner.FirstIndex(); err != nil {
		return 0, 0, fmt.Errorf("find first entry of log %s: %w", c.name, err)
	}
	if last, err = c.inner.LastIndex(); err != nil {
		return 0, 0, fmt.Errorf("find last entry of log %s: %w", c.name, err)
	}
	return first, last, nil
}

func (c *checkedLog) store(logs []*raft.Log) (err error) {
	defer containDamage(c.name, &err)
	c.writing.Lock()
	defer c.writing.Unlock()
	if err := c.checkWritable(); err != nil {
		return err
	}
	if err := c.inner.StoreLogs(logs); err != nil {
		return fmt.Errorf("store entries in log %s: %w", c.name, c.files.explain(err))
	}
	return nil
}

func (c *checkedLog) remove(low, high uint64) (err error) {
	defer containDamage(c.name, &err)
	c.writing.Lock()
	defer c.writing.Unlock()
	if err := c.checkWritable(); err != nil {
		return err
	}
	if err := c.inner.DeleteRange(low, high); err != nil {
		c.ended = true // Raft may still run for a moment
		return fmt.Errorf("delete entries %d to %d of log %s: %w", low, high, c.name, err)
	}
	return nil
}

// end refuses all further changes and returns the last index.
func (c *checkedLog) end() (uint64, error) {
	c.writing.Lock()
	defer c.writing.Unlock()
	c.ended = true
	_, last, err := c.bounds()
	return last, err
}

// containDamage turns a panic into an error when it is deferred. Libraries panic if they read
// bytes that they did not expect.
func containDamage(name string, err *error) {
	if cause := recover(); cause != nil {
		*err = fmt.Errorf("%s is %w: %v", name, ErrDamaged, cause)
	}
}

// AddChecksums gives entries the checksums that the log would give them, so that they can be sent to other
// nodes before they are stored. It leaves those alone that have one.
func AddChecksums(logs []*raft.Log) {
	for _, log := range logs {
		if len(log.Extensions) == 0 {
			log.Extensions = appendSum(log)
		}
	}
}

func appendSum(log *raft.Log) []byte {
	ext := make([]byte, 0, sumSize)
	return binary.LittleEndian.AppendUint32(append(ext, sumMagic, sumForm), entrySum(log))
}

func verifySum(log *raft.Log) error {
	ext := log.Extensions
	if len(ext) > 2 && ext[0] == sumMagic && ext[1] > sumForm {
		return fmt.Errorf("checksum has form %d, this build knows %d: upgrade this node (or the entry is %w)", ext[1], sumForm, ErrDamaged)
	}
	if len(ext) != sumSize || ext[0] != sumMagic || ext[1] != sumForm {
		return fmt.Errorf("entry has no checksum but % x: %w", ext[:min(len(ext), sumSize)], ErrDamaged)
	}
	if want, got := binary.LittleEndian.Uint32(ext[2:]), entrySum(log); want != got {
		return fmt.Errorf("checksum is %08x, content gives %08x: entry is %w", want, got, ErrDamaged)
	}
	return nil
}

var castagnoli = crc32.MakeTable(crc32.Castagnoli)

func entrySum(log *raft.Log) uint32 {
	head := entryHead(log)
	return crc32.Update(crc32.Checksum(head[:], castagnoli), castagnoli, log.Data)
}

const headSize = 17

// entryHead returns the index, term and type of an entry.
func entryHead(log *raft.Log) (head [headSize]byte) {
	binary.LittleEndian.PutUint64(head[0:], log.Index)
	binary.LittleEndian.PutUint64(head[8:], log.Term)
	head[16] = byte(log.Type)
	return head
}
