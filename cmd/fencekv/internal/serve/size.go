package serve

import (
	"errors"
	"strconv"

	"github.com/fencekv/fencekv/cmd/fencekv/internal/cli"
)

// sizeFlag is a flag for a number of bytes.
type sizeFlag uint64

func newSizeFlag(into *uint64, standard uint64) *sizeFlag {
	*into = standard
	return (*sizeFlag)(into)
}

func (f *sizeFlag) Set(text string) error {
	if n, err := strconv.ParseUint(text, 0, 64); err == nil { // as all flags for numbers do
		*f = sizeFlag(n)
		return nil
	}
	n, err := cli.ParseSize(text)
	if err == nil && n < 0 {
		return errors.New("must not be negative")
	}
	*f = sizeFlag(n)
	return err
}

func (f *sizeFlag) String() string { return strconv.FormatUint(uint64(*f), 10) }
func (f *sizeFlag) Type() string   { return "size" }
