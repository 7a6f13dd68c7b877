// Package shortrecord keeps the request records of simple writes in about 40 bytes each, without pointers. A
// record has a hash in place of its scope and ID, so it can be found but not named. Package fsm decides which
// records are short and how long they stay. Its DESIGN.md gives the odds of a collision.
package shortrecord

import (
	"crypto/sha256"
	"encoding/binary"
	"errors"
)

// What a record and a bare one count towards the size of a store. That includes their share of the index.
const (
	Size     = 40
	BareSize = 24
)

type (
	// Key makes the hashes of one store differ from those of all others.
	Key [16]byte
	// Hash stands for the scope and the ID of a request.
	Hash [12]byte
	// Fingerprint is the beginning of a request's fingerprint.
	Fingerprint [8]byte
)

// Hash returns the hash of a request, given its scope and ID in one string.
func (k *Key) Hash(request string) Hash {
	text := append(make([]byte, 0, 256), k[:]...)
	sum := sha256.Sum256(append(text, request...))
	return Hash(sum[:])
}

// Record has what a replay of a successful write needs.
type Record struct {
	Hash        Hash
	Fingerprint Fingerprint
	Op          uint8 // an fsm.Kind, below 64
	Created     bool
	Writer      uint64 // Writer.Number
	Revision    uint64
	Version     uint64
	Token       uint64
	AtMs        int64
}

// Writer has what the records of one principal share.
type Writer struct {
	Principal   string
	Number      uint64
	First, Last string // no record has a scope outside this range
}

// Coder encodes or decodes a run of records, for memory and for snapshots. Its zero value begins a run.
//
//	0      12            20      21
//	+------+-------------+-------+--------+---------+----------+------+-----------------+
//	| hash | fingerprint | flags | writer | version | revision | time | token, if any   |
//	+------+-------------+-------+--------+---------+----------+------+-----------------+
//
// The numbers are varints. The last three are differences from those before, so most take one byte.
type Coder struct {
	Bare bool // a record has only its hash, its Op and its time

	revision, token uint64
	atMs            int64
}

const (
	flagsAt = len(Hash{}) + len(Fingerprint{})

	flagCreated = 1 << 7
	flagToken   = 1 << 6
	opMask      = flagToken - 1
)

// ErrMalformed means that no Coder has written the bytes.
var ErrMalformed = errors.New("malformed short request record")

// Append appends the next record to run.
func (c *Coder) Append(run []byte, r *Record) []byte {
	if c.Bare {
		return c.appendBare(run, r)
	}
	flags := r.Op
	if r.Created {
		flags |= flagCreated
	}
	if r.Token != 0 {
		flags |= flagToken
	}
	run = append(run, r.Hash[:]...)
	run = append(run, r.Fingerprint[:]...)
	run = append(run, flags)
	run = binary.AppendUvarint(run, r.Writer)
	run = binary.AppendUvarint(run, r.Version)
	run = binary.AppendUvarint(run, r.Revision-c.revision)
	run = binary.AppendVarint(run, r.AtMs-c.atMs)
	c.revision, c.atMs = r.Revision, r.AtMs
	if r.Token != 0 {
		run = binary.AppendVarint(run, int64(r.Token-c.token))
		c.token = r.Token
	}
	return run
}

// Next decodes the first record of run into r, and returns how many bytes it has.
func (c *Coder) Next(run []byte, r *Record) (int, error) {
	if c.Bare {
		return c.nextBare(run, r)
	}
	if len(run) <= flagsAt {
		return 0, ErrMalformed
	}
	flags, length := run[flagsAt], flagsAt+1
	var numbers [5]uint64
	count := len(numbers)
	if flags&flagToken == 0 {
		count--
	}
	for i := range count {
		number, n := binary.Uvarint(run[length:])
		if n <= 0 {
			return 0, ErrMalformed
		}
		numbers[i] = number
		length += n
	}
	c.revision += numbers[2]
	c.atMs += signed(numbers[3])
	c.token += uint64(signed(numbers[4]))

	r.Hash, r.Fingerprint = Hash(run), Fingerprint(run[len(Hash{}):])
	r.Op, r.Created = flags&opMask, flags&flagCreated != 0
	r.Writer, r.Version, r.Revision, r.AtMs = numbers[0], numbers[1], c.revision, c.atMs
	r.Token = 0
	if flags&flagToken != 0 {
		r.Token = c.token
	}
	return length, nil
}

func (c *Coder) appendBare(run []byte, r *Record) []byte {
	run = append(run, r.Hash[:]...)
	run = append(run, r.Op)
	run = binary.AppendVarint(run, r.AtMs-c.atMs)
	c.atMs = r.AtMs
	return run
}

func (c *Coder) nextBare(run []byte, r *Record) (int, error) {
	const timeAt = len(Hash{}) + 1
	laterMs, n := binary.Varint(run[min(timeAt, len(run)):])
	if n <= 0 {
		return 0, ErrMalformed
	}
	c.atMs += laterMs
	*r = Record{Hash: Hash(run), Op: run[timeAt-1], AtMs: c.atMs}
	return timeAt + n, nil
}

// appendHashes appends the hashes of a sound run. It is quicker than Next, because it skips the numbers.
func (c *Coder) appendHashes(hashes []Hash, run []byte) []Hash {
	for len(run) > 0 {
		hashes = append(hashes, Hash(run))
		length, numbers := flagsAt+1, 4
		if c.Bare {
			length, numbers = len(Hash{})+1, 1
		} else if run[flagsAt]&flagToken != 0 {
			numbers++
		}
		for ; numbers > 0; length++ {
			numbers -= int(^run[length] >> 7) // the last byte of a varint is below 128
		}
		run = run[length:]
	}
	return hashes
}

// signed undoes the zigzag of binary.AppendVarint.
func signed(n uint64) int64 { return int64(n>>1) ^ -int64(n&1) }
