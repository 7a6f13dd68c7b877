package source

import (
	"regexp"
	"strconv"
	"strings"
	"testing"
)

// ratesAndRatio matches two cells such as "| 1,382/501 | 2.8 ".
var ratesAndRatio = regexp.MustCompile(`\| ([\d,]+)/([\d,]+) \| (\d+\.(\d+)) `)

// If this fails, a reader who divides two rates gets another ratio than the manual shows beside them.
func TestRatiosAgreeWithRates(t *testing.T) {
	rate := func(cell string) float64 {
		number, err := strconv.ParseFloat(strings.ReplaceAll(cell, ",", ""), 64)
		if err != nil {
			t.Fatal(err)
		}
		return number
	}
	rows := ratesAndRatio.FindAllStringSubmatch(pages(t)["docs/reference/performance.md"], -1)
	if len(rows) == 0 {
		t.Fatal("the page has no ratios")
	}
	for _, row := range rows {
		ours, theirs, shown, decimals := row[1], row[2], row[3], row[4]
		want := strconv.FormatFloat(rate(ours)/rate(theirs), 'f', len(decimals), 64)
		if shown != want {
			t.Errorf("%s/%s is %s, but the page says %s", ours, theirs, want, shown)
		}
	}
}
