package serve

import (
	"errors"
	"math/big"
	"regexp"
	"strconv"
	"strings"
)

var sizeText = regexp.MustCompile(`^([0-9]+(?:\.[0-9]+)?) ?([A-Za-z]*)$`)

// sizeUnits lacks K, M and G, which are powers of 1,000 for some programs and of 1,024 for others.
var sizeUnits = map[string]int64{
	"": 1, "b": 1, "kb": 1e3, "mb": 1e6, "gb": 1e9, "tb": 1e12,
	"kib": 1 << 10, "mib": 1 << 20, "gib": 1 << 30, "tib": 1 << 40,
	"ki": 1 << 10, "mi": 1 << 20, "gi": 1 << 30, "ti": 1 << 40,
}

// parseSize parses a number of bytes, such as 1000, 500MB or 1.5GiB. It rounds down to whole bytes.
func parseSize(text string) (int64, error) {
	if n, err := parseNumber(text); err == nil {
		return n, nil
	}
	parts := sizeText.FindStringSubmatch(text)
	if parts == nil || parts[2] == "" && strings.Contains(text, ".") || sizeUnits[strings.ToLower(parts[2])] == 0 {
		return 0, errors.New("must be a number of bytes, or a size such as 512KiB, 500MB or 2GiB")
	}
	size, _ := new(big.Rat).SetString(parts[1]) // it is a decimal number
	size.Mul(size, big.NewRat(sizeUnits[strings.ToLower(parts[2])], 1))
	bytes := new(big.Int).Quo(size.Num(), size.Denom())
	if !bytes.IsInt64() {
		return 0, errors.New("is too large")
	}
	return bytes.Int64(), nil
}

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
	n, err := parseSize(text)
	if err == nil && n < 0 {
		return errors.New("must not be negative")
	}
	*f = sizeFlag(n)
	return err
}

func (f *sizeFlag) String() string { return strconv.FormatUint(uint64(*f), 10) }
func (f *sizeFlag) Type() string   { return "size" }
