package doctor

import (
	"fmt"
	"regexp"
	"slices"
	"strings"
	"sync"
	"time"
	"unicode"
	"unicode/utf8"
)

const (
	columns = 80
	margin  = len("pass  disk-latency  ")
)

// String returns the report for a terminal of 80 columns.
func (r *Report) String() string {
	var b strings.Builder
	counts := make(map[Result]int)
	var unchecked []string
	for _, c := range r.Checks {
		unchecked = append(unchecked, c.Unchecked...)
		counts[c.Result]++
		label := fmt.Sprintf("%s  %s", c.Result, c.Name)
		for _, finding := range c.Findings {
			writeParagraph(&b, label, finding)
			label = ""
		}
		for _, advice := range c.Advice {
			writeAdvice(&b, advice)
		}
	}
	if slices.Sort(unchecked); len(unchecked) > 0 {
		writeParagraph(&b, "      not checked", strings.Join(slices.Compact(unchecked), ", "))
	}
	r.writeProtections(&b)
	fmt.Fprintf(&b, "\n%d pass, %d warn, %d fail", counts[Pass], counts[Warn], counts[Fail])
	if n := counts[Part] + counts[Skip]; n > 0 {
		fmt.Fprintf(&b, ", %d incomplete", n)
	}
	return b.String() + "\n"
}

// unbroken matches what stays on one line: a command, so that it can be copied, or a word that fits.
// Only a command of fencekv may be too long for its line.
var unbroken = sync.OnceValue(func() *regexp.Regexp {
	return regexp.MustCompile("`fencekv [^`]+`\\S?|`[^`]{1,57}`\\S?|\\S{1,60}")
})

func writeAdvice(b *strings.Builder, advice string) {
	writeParagraph(b, fmt.Sprintf("%*s", margin, "-> "), advice)
}

// printable drops the characters that could control the terminal, because text comes from the network.
func printable(text string) string {
	return strings.Join(strings.FieldsFunc(text, func(r rune) bool { return !unicode.IsPrint(r) }), " ")
}

// writeParagraph wraps text to the right of a label.
func writeParagraph(b *strings.Builder, label, text string) {
	text = strings.ReplaceAll(text, "\n", ". ") // the second line of an error is a new sentence
	var line string
	for _, word := range unbroken().FindAllString(printable(text), -1) {
		if line != "" && margin+utf8.RuneCountInString(line+word) > columns {
			fmt.Fprintf(b, "%-*s%s\n", margin, label, strings.TrimSpace(line))
			label, line = "", ""
		}
		line += word + " "
	}
	fmt.Fprintf(b, "%-*s%s\n", margin, label, strings.TrimSpace(line))
}

func millis(ms int64) time.Duration { return time.Duration(ms) * time.Millisecond }

// span rounds a duration for people.
func span(d time.Duration) string {
	switch {
	case d >= 2*day:
		return fmt.Sprintf("%d days", d/day)
	case d >= 10*time.Second:
		return d.Round(time.Second).String()
	case d >= time.Second:
		return d.Round(100 * time.Millisecond).String()
	case d >= 10*time.Millisecond:
		return d.Round(time.Millisecond).String()
	}
	return fmt.Sprintf("%.1fms", d.Seconds()*1000)
}

// signed is span with a word for the sign.
func signed(d time.Duration, positive, negative string) string {
	if d < 0 {
		return span(-d) + " " + negative
	}
	return span(d) + " " + positive
}

func size[N int64 | uint64](bytes N) string {
	switch {
	case bytes >= 1<<30:
		return fmt.Sprintf("%.1f GiB", float64(bytes)/(1<<30))
	case bytes >= 10<<20:
		return fmt.Sprintf("%d MiB", bytes>>20)
	}
	return fmt.Sprintf("%d KiB", bytes>>10)
}
