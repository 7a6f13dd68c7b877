package backupfile

import (
	"net/url"
	"slices"
	"strconv"

	"filippo.io/age"
)

// Label is what an encrypted backup shows without a key. With it, a node that has only public keys can
// prune its backups, and a restore can pass over a file that it can't open and doesn't need.
//
// It is a line of the age header, which other programs ignore like a recipient of an unknown type:
//
//	-> fencekv-backup cluster=5f0c…&key=age1qyqszqgp&revision=17
//
// The header's MAC covers it, so a file with a changed label doesn't open.
type Label struct {
	ClusterID string // empty if the backup was too new for the build that encrypted it
	Revision  uint64
	Keys      []string // see ShortKeys
}

const labelType = "fencekv-backup"

// IsZero reports whether the file has no label, because it is plain or another program has encrypted it.
func (l Label) IsZero() bool { return len(l.Keys) == 0 }

// ShortKeys returns the beginnings of public keys, sorted and each once. They are enough to find the right
// key file. A whole key would let everybody who sees one backup encrypt others for it.
func ShortKeys(recipients ...*age.X25519Recipient) []string {
	const length = len("age1") + 8
	var short []string
	for _, r := range recipients {
		short = append(short, r.String()[:length])
	}
	slices.Sort(short)
	return slices.Compact(short)
}

// Wrap implements age.Recipient. It ignores the key of the file.
func (l Label) Wrap([]byte) ([]*age.Stanza, error) {
	fields := url.Values{"cluster": {l.ClusterID}, "revision": {strconv.FormatUint(l.Revision, 10)}, "key": l.Keys}
	return []*age.Stanza{{Type: labelType, Args: []string{fields.Encode()}}}, nil
}

// findLabel returns the zero Label if another program has encrypted the file.
func findLabel(header []*age.Stanza) Label {
	for _, stanza := range header {
		if stanza.Type != labelType || len(stanza.Args) == 0 {
			continue
		}
		fields, _ := url.ParseQuery(stanza.Args[0]) // it returns the fields that it can read
		if revision, err := strconv.ParseUint(fields.Get("revision"), 10, 64); err == nil {
			return Label{ClusterID: fields.Get("cluster"), Revision: revision, Keys: fields["key"]}
		}
	}
	return Label{}
}
