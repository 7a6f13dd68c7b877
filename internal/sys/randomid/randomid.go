// Package randomid makes the IDs of requests, leases and clusters.
package randomid

import (
	"crypto/rand"
	"encoding/hex"
)

// New returns 128 random bits as 32 hexadecimal digits.
func New() string {
	var bits [16]byte
	rand.Read(bits[:]) // never fails: it ends the process instead
	return hex.EncodeToString(bits[:])
}

// Many returns n IDs like those of New, at a lower cost. They share their memory.
func Many(n int) []string {
	bits := make([]byte, 16*n)
	rand.Read(bits)
	digits, ids := hex.EncodeToString(bits), make([]string, n)
	for i := range ids {
		ids[i] = digits[32*i:][:32]
	}
	return ids
}
