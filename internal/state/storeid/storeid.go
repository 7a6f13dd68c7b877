// Package storeid derives the ID by which clients and protected databases know a cluster.
package storeid

import (
	"crypto/sha256"
	"encoding/hex"
)

const size = 8 // bytes

// Of returns the ID of a cluster's store. It is a digest, because strangers must not learn the cluster's ID.
func Of(clusterID string) string {
	sum := sha256.Sum256([]byte("fencekv store " + clusterID))
	return hex.EncodeToString(sum[:size])
}

// IsValid reports whether text has the form of an ID.
func IsValid(text string) bool {
	id, err := hex.DecodeString(text)
	return err == nil && len(id) == size && hex.EncodeToString(id) == text
}
