package cli

import (
	"errors"
	"math/big"
	"strconv"
	"strings"
	"time"

	"github.com/fencekv/fencekv/internal/text/lazy"
)

var sizeText = lazy.Regexp(`^([0-9]+(?:\.[0-9]+)?) ?([A-Za-z]*)$`)

// sizeUnits lacks K, M and G, which are powers of 1,000 for some programs and of 1,024 for others.
var sizeUnits = map[string]int64{
	"": 1, "b": 1, "kb": 1e3, "mb": 1e6, "gb": 1e9, "tb": 1e12,
	"kib": 1 << 10, "mib": 1 << 20, "gib": 1 << 30, "tib": 1 << 40,
	"ki": 1 << 10, "mi": 1 << 20, "gi": 1 << 30, "ti": 1 << 40,
}

// ParseSize parses a number of bytes, such as 1000, 500MB or 1.5GiB. It rounds down to whole bytes.
func ParseSize(text string) (int64, error) {
	if n, err := strconv.ParseInt(text, 10, 64); err == nil {
		return n, nil
	}
	parts := sizeText().FindStringSubmatch(text)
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

// ParseDays parses a duration that is not negative. It also accepts whole days, such as 90d.
func ParseDays(text string) (time.Duration, error) {
	d, err := time.ParseDuration(text)
	if days, ok := strings.CutSuffix(text, "d"); ok {
		var n uint64
		n, err = strconv.ParseUint(days, 10, 16)
		d = time.Duration(n) * 24 * time.Hour
	}
	if err != nil || d < 0 {
		return 0, errors.New("must be a time such as 90d or 12h")
	}
	return d, nil
}
