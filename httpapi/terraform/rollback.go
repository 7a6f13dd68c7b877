package terraform

import (
	"bytes"
	"context"
	"encoding/json"
	"fmt"
	"io"
	"math"
	"slices"
	"strconv"
	"strings"
)

// maxSerialDigits is the length of the highest serial.
const maxSerialDigits = len("18446744073709551615")

// Rollback stores the contents of an earlier version as a new one. It takes the lock for that. The new
// version gets a serial above all that are kept, because the tools apply a saved plan if its serial
// matches. Rollback calls reserve before it reads the contents into memory, and stops if that fails.
func (b Backend) Rollback(ctx context.Context, number uint64, reserve func(bytes int64) error) (Result, error) {
	s, x, err := b.readIndex(ctx)
	if err != nil {
		return Result{}, err
	}
	reason := strings.TrimSuffix(fmt.Sprintf("rollback to v%d: %s", number, b.Request.Reason), ": ")
	if done, ok := x.rolledBack(b.Request.ID, reason); ok {
		return done, nil
	}
	v, err := x.find(number)
	if err != nil {
		return Result{}, err
	}
	if err := reserve(v.Size); err != nil {
		return Result{}, err
	}
	parts, err := b.readParts(s, v)
	if err != nil {
		return Result{}, err
	}
	state, err := readState(parts, v.Size)
	if err != nil {
		return Result{}, err
	}
	return b.underLock(ctx, s, fmt.Sprintf("rollback to v%d", number), func(r run) (Result, error) {
		// A run may have written before the lock was granted, and another copy of this request since.
		s, x, err := b.readIndex(ctx)
		if err != nil {
			return Result{}, err
		}
		if done, ok := x.rolledBack(b.Request.ID, reason); ok {
			return done, nil
		}
		if raised, ok := raiseSerial(state, x.highestSerial()); ok {
			if v, err = describe(raised); err != nil {
				return Result{}, err
			}
			if parts, err = compress(raised, s.Settings().MaxValue); err != nil {
				return Result{}, err
			}
			v.Folder = folderOf(parts)
		}
		v = b.signed(s, v, r)
		v.Who, v.Reason = "", reason
		result, err := b.addVersion(ctx, v, parts)
		if isFinal(err) {
			b.deleteUnused(ctx, r.Token) // otherwise a full store would stay full
		}
		return result, err
	})
}

// rolledBack returns what an earlier copy of a rollback has stored.
func (x index) rolledBack(requestID, reason string) (Result, bool) {
	for _, v := range x.Versions {
		if v.LockID == requestID && v.Reason == reason {
			return Result{Version: v.Version, Token: v.Token}, true
		}
	}
	return Result{}, false
}

func (x index) highestSerial() (highest uint64) {
	for _, v := range x.Versions {
		highest = max(highest, v.Serial)
	}
	return highest
}

// readState returns the state in the parts, with the capacity for a longer serial.
func readState(parts [][]byte, size int64) ([]byte, error) {
	contents, err := decompress(parts)
	if err != nil {
		return nil, err
	}
	state := make([]byte, size, int(size)+maxSerialDigits)
	if _, err := io.ReadFull(contents, state); err != nil {
		return nil, ErrDamaged
	}
	return state, nil
}

// raiseSerial gives a state the serial after highest, in place, and changes no other byte. It reports
// false if it can't. An encrypted state repeats its serial in the ciphertext, and OpenTofu compares the two.
func raiseSerial(state []byte, highest uint64) ([]byte, bool) {
	var head struct {
		EncryptionVersion string `json:"encryption_version"`
	}
	if json.Unmarshal(state, &head) != nil || head.EncryptionVersion != "" || highest == math.MaxUint64 {
		return nil, false
	}
	serial := strconv.AppendUint(nil, highest+1, 10)
	start, end, found := findSerial(state)
	if !found || len(state)-(end-start)+len(serial) > MaxStateBytes {
		return nil, false
	}
	return slices.Replace(state, start, end, serial...), true
}

// findSerial returns where the value of a state's field serial is.
func findSerial(state []byte) (start, end int, found bool) {
	d := json.NewDecoder(bytes.NewReader(state))
	if _, err := d.Token(); err != nil { // the opening brace
		return 0, 0, false
	}
	for d.More() {
		var value json.RawMessage
		name, err := d.Token()
		if err != nil || d.Decode(&value) != nil {
			break
		}
		if name == "serial" {
			end = int(d.InputOffset())
			return end - len(value), end, true
		}
	}
	return 0, 0, false
}
