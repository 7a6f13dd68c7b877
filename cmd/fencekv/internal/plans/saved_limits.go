package plans

import (
	"bytes"
	"encoding/json"
	"errors"
	"io"
	"os"

	"github.com/fencekv/fencekv/client/tree"
	"github.com/fencekv/fencekv/cmd/fencekv/internal/treefile"
	"github.com/fencekv/fencekv/internal/text/textfile"
)

// A plan may be as large as the files of apply --in-parts, which only the memory limits. So everything
// else must be refused before it is read or decoded.

// planStart is the number of bytes in which a plan must begin. Other output may have got in before it.
const planStart = 1 << 20

// readPlan is like textfile.ReadArg. It returns ErrNoPlan for a long text that does not begin like a plan.
func readPlan(path string, stdin io.Reader) (name string, text []byte, err error) {
	limit := (&treefile.Flags{InParts: true}).MaxBytes()
	name, from := textfile.Stdin, stdin
	if path != "-" {
		file, err := os.Open(path)
		if err != nil {
			return path, nil, err
		}
		defer file.Close()
		if info, err := file.Stat(); err == nil && info.Size() > int64(limit) {
			return path, nil, textfile.TooLarge(path, limit)
		}
		name, from = path, file
	}
	start, err := io.ReadAll(io.LimitReader(from, planStart))
	if err != nil {
		return name, nil, err
	}
	if from = io.MultiReader(bytes.NewReader(start), from); len(start) < planStart {
		from = bytes.NewReader(start) // a terminal would wait for a second end
	} else if !bytes.Contains(bytes.ReplaceAll(start, []byte{0}, nil), []byte(treefile.PlanMark)) { // also in UTF-16
		return name, nil, ErrNoPlan
	}
	text, err = textfile.ReadFrom(name, from, limit)
	return name, text, err
}

var (
	errLongPlan  = errors.New("has more changes than this machine has memory for")
	errWrongItem = errors.New("no plan has such an item")
)

// planList is a list in a plan. An item takes far more memory than the three bytes of "{},", so decoding
// stops at the first one that is wrong or too many.
type planList[T savedChange | string] []T

// UnmarshalJSON implements json.Unmarshaler.
func (l *planList[T]) UnmarshalJSON(text []byte) error {
	most := 2 * (&treefile.Flags{InParts: true}).MaxEntries() // a plan can delete as many keys as it adds
	decoder := json.NewDecoder(bytes.NewReader(text))
	decoder.DisallowUnknownFields()
	if start, err := decoder.Token(); err != nil || start != nil && start != json.Delim('[') {
		return errWrongItem
	}
	for *l = nil; decoder.More(); {
		var item T
		switch err := decoder.Decode(&item); {
		case err != nil:
			return err
		case isWrong(item):
			return errWrongItem
		case len(*l) == most:
			return errLongPlan
		}
		*l = append(*l, item)
	}
	return nil
}

func isWrong(item any) bool {
	c, isChange := item.(savedChange)
	if !isChange {
		return item == ""
	}
	_, err := c.Want.Bytes()
	return c.Kind != tree.Delete && (err != nil || c.Kind != tree.Add && c.Kind != tree.Update)
}
