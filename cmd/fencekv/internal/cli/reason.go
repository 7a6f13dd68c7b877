package cli

import (
	"strings"
	"unicode"
	"unicode/utf8"

	"github.com/spf13/cobra"

	"github.com/fencekv/fencekv/fsm"
	"github.com/fencekv/fencekv/internal/text/lazy"
)

// maxFoldedReason leaves space for the words that a rollback puts before its reason.
const maxFoldedReason = fsm.MaxReasonBytes - len("rollback to revision 18446744073709551615: ")

var emptyLine = lazy.Regexp(`\n\s*\n`)

// isControl reports whether the store refuses a character in a reason.
func isControl(r rune) bool { return r < ' ' || r == 0x7f }

// foldReason makes one line of a --reason that has several, such as a commit message. The store keeps only
// one short line. A reason without a line break or another control character stays as it is.
func foldReason(a *App, cmd *cobra.Command) error {
	flag := cmd.Flag("reason")
	if flag == nil || !strings.ContainsFunc(flag.Value.String(), isControl) {
		return nil
	}
	paragraphs := emptyLine().Split(strings.TrimSpace(flag.Value.String()), -1)
	for i, p := range paragraphs {
		words := strings.FieldsFunc(p, func(r rune) bool { return unicode.IsSpace(r) || isControl(r) })
		paragraphs[i] = strings.Join(words, " ")
	}
	line := strings.Join(paragraphs, " | ")
	if len(line) > maxFoldedReason {
		end := maxFoldedReason - len("...")
		for end > 0 && !utf8.RuneStart(line[end]) {
			end--
		}
		if line = line[:end] + "..."; a.Flags.Output != AsJSON { // there, stderr is only for a refusal
			Notef(a, "warning: --reason is long, so only its first %d bytes are kept\n", end)
		}
	}
	return flag.Value.Set(line)
}
