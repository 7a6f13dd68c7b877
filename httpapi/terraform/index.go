package terraform

import (
	"context"
	"encoding/json"
	"io"
	"slices"

	"github.com/fencekv/fencekv/fsm"
	"github.com/fencekv/fencekv/httpapi/wire"
)

// keptSums is the length of index.Sums. The tools write at most every 20 seconds during a run.
const keptSums = 1000

// index lists the versions of a Terraform state. Writing it switches to a new version.
type index struct {
	Versions []version `json:"versions"` // the newest first

	// Sums identifies what the run of the newest version has written, the newest first. A long run
	// writes more versions than are kept, and a late copy of any of them must change nothing.
	Sums []string `json:"sums"`

	unchanged fsm.Condition
}

type version struct {
	wire.TerraformVersion
	Folder folder `json:"folder"`
}

func (v version) shortSum() string { return v.SHA256[:32] }

func (v version) isDamaged() bool {
	return v.Size < 1 || v.Size > MaxStateBytes || v.Folder.Parts < 1 || v.Folder.Parts > maxParts || len(v.SHA256) != 64
}

func (b Backend) indexKey() string { return b.Resource + "index" }

// readIndex returns the newest state of the store, and the index in it. The index has no versions
// if there is no Terraform state.
func (b Backend) readIndex(ctx context.Context) (s *fsm.State, x index, err error) {
	if s, err = b.Store.Read(ctx); err != nil {
		return nil, x, err
	}
	var value []byte
	if value, x.unchanged = readKey(s, b.indexKey()); x.unchanged.Absent {
		return s, x, nil
	}
	var stored struct {
		Versions [KeptVersions]version
		Sums     [keptSums]string
	}
	err = json.Unmarshal(value, &stored)
	x.Versions, x.Sums = usedItems(stored.Versions[:]), usedItems(stored.Sums[:])
	if err != nil || len(x.Versions) == 0 || slices.ContainsFunc(x.Versions, version.isDamaged) {
		return nil, x, ErrDamaged
	}
	return s, x, nil
}

// find returns the version with this number, or the newest for 0.
func (x index) find(number uint64) (version, error) {
	if len(x.Versions) == 0 {
		return version{}, ErrNoState
	}
	for _, v := range x.Versions {
		if number == 0 || number == v.Version {
			return v, nil
		}
	}
	return version{}, ErrNoVersion
}

// storedAs returns the number under which the run of v has already stored the same contents, or 0.
func (x index) storedAs(v version) uint64 {
	for _, kept := range x.Versions {
		if kept.LockID == v.LockID && kept.Token == v.Token && kept.SHA256 == v.SHA256 {
			return kept.Version
		}
	}
	if i := slices.Index(x.Sums, v.shortSum()); i >= 0 && x.Versions[0].Token == v.Token {
		return x.Versions[0].Version - uint64(i)
	}
	return 0
}

// with returns the index in which v is the newest version.
func (x index) with(v version, mostSums int) index {
	newest, _ := x.find(0)
	if newest.Token != v.Token {
		x.Sums = nil
	}
	v.Version = newest.Version + 1
	return index{Versions: prepend(v, x.Versions, KeptVersions), Sums: prepend(v.shortSum(), x.Sums, mostSums)}
}

// History returns the versions that are kept, the newest first.
func (b Backend) History(ctx context.Context) (versions []wire.TerraformVersion, err error) {
	_, x, err := b.readIndex(ctx)
	if err != nil {
		return nil, err
	}
	if len(x.Versions) == 0 {
		return nil, ErrNoState
	}
	for _, v := range x.Versions {
		versions = append(versions, v.TerraformVersion)
	}
	return versions, nil
}

// Open returns the contents of a version, or of the newest for 0. Later writes don't affect them.
// It calls accept before it does any costly work, and stops if that returns an error.
func (b Backend) Open(ctx context.Context, number uint64, accept func(wire.TerraformVersion) error) (io.Reader, error) {
	s, x, err := b.readIndex(ctx)
	if err != nil {
		return nil, err
	}
	v, err := x.find(number)
	if err != nil {
		return nil, err
	}
	if err := accept(v.TerraformVersion); err != nil {
		return nil, err
	}
	parts, err := b.readParts(s, v)
	if err != nil {
		return nil, err
	}
	contents, err := decompress(parts)
	return io.LimitReader(contents, v.Size), err
}
