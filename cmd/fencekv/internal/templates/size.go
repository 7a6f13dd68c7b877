package templates

import (
	"encoding/json"
	"fmt"
	"regexp"
	"strconv"
	"strings"

	"github.com/fencekv/fencekv/internal/text/document"
	"github.com/fencekv/fencekv/internal/text/textfile"
)

// Nothing can stop a function once it runs. So its arguments are limited, and those that can multiply
// their size work out the result's first.

// maxText limits the bytes that a function gets or makes.
const maxText = 64 << 20

var errTooLarge = fmt.Errorf("the value would have more than %d MiB or %d items, the limit for a function", maxText>>20, textfile.MaxEntries)

// checkGrowth returns an error if a text is too large after it has grown by so many pieces.
func checkGrowth(size, pieces, each int) error {
	if each > 0 && pieces > (maxText-size)/each {
		return errTooLarge
	}
	return nil
}

// sizeOf estimates the bytes of v as text. It may stop counting above maxText.
func sizeOf(v any) (size int) {
	switch v := v.(type) {
	case string:
		return len(v)
	case json.Number:
		return len(v)
	case spelledZero:
		return len(v.number())
	case document.DateText:
		return len(v)
	case listed:
		return len(v.Path) + len(v.of.values[v.Path].Data)
	case []listed:
		return sizeOfList(v)
	case []string:
		return sizeOfList(v)
	case []any:
		return sizeOfList(v)
	case map[string]any:
		return sizeOfFields(v)
	case map[string][]listed:
		return sizeOfFields(v)
	}
	return 1
}

func sizeOfList[T any](list []T) (size int) {
	for i := 0; i < len(list) && size <= maxText; i++ {
		size += 1 + sizeOf(list[i])
	}
	return size
}

func sizeOfFields[T any](fields map[string]T) (size int) {
	for name, v := range fields {
		size += len(name) + sizeOf(v)
	}
	return size
}

// formatVerb matches the start of a verb of printf, and formatNumber a width or precision in it.
var (
	formatVerb   = regexp.MustCompile(`%[-+# 0-9.*\[\]]+`)
	formatNumber = regexp.MustCompile(`[0-9]+|\*`)
)

// checkFormat returns an error if widths or repeated arguments can make the result of printf too large.
func checkFormat(format string, args []any) error {
	const widest = 10_000_000 // that package fmt accepts
	size, items, star := 0, 1, 0
	for _, arg := range args {
		switch n := arg.(type) {
		case int:
			star = max(star, n, -n)
		case int64:
			star = max(star, int(n), int(-n))
		case []listed, []string, []any, map[string]any, map[string][]listed: // a width applies to each item
			items = max(items, sizeOf(arg))
		}
	}
	for _, verb := range formatVerb.FindAllString(format, textfile.MaxEntries) {
		if strings.Contains(verb, "[") {
			size += sizeOf(args)
		}
		for _, number := range formatNumber.FindAllString(verb, 8) {
			width, _ := strconv.Atoi(number) // too many digits give the largest number
			if number == "*" {
				width = star
			}
			if err := checkGrowth(size, items, min(width, widest)); err != nil {
				return err
			}
			size += items * min(width, widest)
		}
		if size > maxText {
			return errTooLarge
		}
	}
	return nil
}
