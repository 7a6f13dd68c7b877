package follow

import (
	"slices"
	"strings"

	"github.com/fencekv/fencekv/internal/text/lazy"
)

// curl succeeds with any status, so a check that calls it would pass on a 503. This file adds the missing options to
// the line that the user has typed. It changes only that text, so a script does what it does when it is run by hand.

var (
	// quoted and substitution match the parts of a word in which sh sees no operators of the line.
	quoted       = lazy.Regexp(`'[^']*'|"(?:\\.|[^"\\])*"|\\.`)
	substitution = lazy.Regexp("`[^`]*`" + `|[$<]\((?:[^()]|\([^()]*\))*\)`)

	// isScript matches several lines, a function, and a group of commands whose output goes into a pipe.
	isScript = lazy.Regexp(`\n|\(\s*\)|(\)|;\s*(\}|done|fi))\s*(\d?>\S+\s*)*\|[^|]`)

	// curlCall matches curl where a command begins. Its group has the arguments and redirections.
	curlCall = lazy.Regexp(`(?:^|[;&|(])\s*` +
		`(?:(?:[!{]|if|elif|while|until|then|else|do|exec|command|env|time|timeout|nice|nohup|sudo|xargs|` +
		`(?:-[^vV\s](?:\s+[^\s-])?|\d|\w+=)[^\s;&|]*)\s+)*` + // their options may have a value
		`(?:[\w./${}~-]*/)?curl(\s(?:[<>]&|[^;&|()])+)`)

	discardsResponse = lazy.Regexp(`(-[[:alpha:]]*o|--output|>)\s*(/dev/\w+|-\s)|\d?>&\d|2>`)
	savesResponse    = lazy.Regexp(`>|\s(-[[:alpha:]]*[oOD]|--output|--remote-name|--dump-header)`)
	takesOutput      = lazy.Regexp("[^|]\\|[^|]|`|\\$\\(")
	endsAtFailure    = lazy.Regexp(`^($|&&|\|\|\s*exit\b)`)

	// curlOperation matches the places where the options for further URLs begin.
	curlOperation = lazy.Regexp(`^|\s(--next|-:)\s`)
	// skipsCurlrc matches an option that works only as the first one.
	skipsCurlrc = lazy.Regexp(`^\s+(-q|--disable\s)`)
)

// withFailingCurl returns a line whose calls of curl fail if any of their URLs responds with a status of 400 or more.
// It leaves those calls alone whose response the line may read, because that may expect an error.
func withFailingCurl(line string) string {
	bare := withoutNestedText(line)
	if isScript().MatchString(bare) {
		return line
	}
	isPlain := !takesOutput().MatchString(line)
	for _, call := range slices.Backward(curlCall().FindAllStringSubmatchIndex(bare, -1)) {
		from, to := call[2], call[3]
		arguments, rest := bare[from:to], bare[to:]
		isPiped := strings.HasPrefix(rest, "|") && !strings.HasPrefix(rest, "||")
		isSaved := savesResponse().MatchString(discardsResponse().ReplaceAllString(arguments, ""))
		mayReadFile := !isPlain || !endsAtFailure().MatchString(rest)
		isSavedForLater := isSaved && mayReadFile
		if isPiped || isSavedForLater || slices.Contains(strings.Fields(arguments), "--no-fail") {
			continue
		}
		for _, operation := range slices.Backward(curlOperation().FindAllStringIndex(arguments, -1)) {
			at := from + operation[1]
			line = line[:at] + failOptions(arguments[operation[1]:]) + line[at:]
		}
	}
	return line
}

// failOptions returns what must precede the arguments of curl. Without --fail-early, only the last URL counts.
func failOptions(arguments string) string {
	options := " --fail-early "
	if skipsCurlrc().MatchString(arguments) {
		options = " -q" + options
	}
	if !strings.Contains(arguments, "--fail-with-body") { // curl refuses both together
		options += "--fail "
	}
	return options
}

// withoutNestedText replaces quoted text and substitutions with as many underscores, so that positions stay.
func withoutNestedText(line string) string {
	blank := func(text string) string { return strings.Repeat("_", len(text)) }
	line = strings.ReplaceAll(line, "\\\n", "  ")
	line = quoted().ReplaceAllStringFunc(line, blank)
	return substitution().ReplaceAllStringFunc(line, blank)
}
