package server

import (
	"crypto"
	"crypto/ed25519"
	"crypto/rand"
	"crypto/sha256"
	"slices"
	"time"

	"github.com/fencekv/fencekv/internal/sys/platform"
)

// measureSigning returns the processor time of one signature with key, or 0 if key can't sign.
//
// The turns of real handshakes would be a poor measure. On a busy node they include other work, and a client can
// end its own turn before the signature.
func measureSigning(key crypto.PrivateKey) time.Duration {
	signer, ok := key.(crypto.Signer)
	if !ok {
		return 0
	}
	hash := crypto.SHA256
	if _, isEd25519 := key.(ed25519.PrivateKey); isEd25519 {
		hash = 0 // it accepts no digest
	}
	var digest [sha256.Size]byte
	var tries [5]time.Duration
	for i := range tries {
		began, cpuBefore := time.Now(), platform.CPUTime()
		if _, err := signer.Sign(rand.Reader, digest[:], hash); err != nil {
			return 0
		}
		// The clock also counts other processes, and the processor time counts other threads.
		tries[i] = time.Since(began)
		if cpu := platform.CPUTime() - cpuBefore; cpu > 0 { // some systems count in coarse steps
			tries[i] = min(tries[i], cpu)
		}
	}
	return slices.Min(tries[:])
}
