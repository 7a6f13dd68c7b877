package term

import (
	"regexp"
	"strings"
)

var (
	// commandStart matches a program at the beginning of a line, or after the words that introduce it.
	commandStart = regexp.MustCompile(`(?:^|: |\bSee )((?:fencekv|chmod|chown|printf) )`)
	// shellWord matches a word as package shell quotes it.
	shellWord = regexp.MustCompile(`(?:"\$\(printf (?:'[^']*'|\\')+\)"|'[^']*'|"[^"]*"|\\.|[^ '"\\])+`)
)

// cutCommand returns the words of the command with which a line ends, and the text before it. words is nil
// if there is none.
func cutCommand(line string) (lead string, words []string) {
	for _, at := range commandStart.FindAllStringSubmatchIndex(line, -1) {
		lead, command := strings.TrimSuffix(line[:at[2]], " "), line[at[2]:]
		words := shellWord.FindAllString(command, -1)
		if strings.Join(words, " ") == command && (lead == "" || !isSentence(words)) {
			return lead, words
		}
	}
	return "", nil
}

// isSentence reports whether words have punctuation, or nothing that only a command would have.
func isSentence(words []string) bool {
	hasArgument := false
	for _, word := range words {
		if len(word) > 1 && strings.ContainsAny(word[len(word)-1:], ".,;:") {
			return true
		}
		hasArgument = hasArgument || strings.HasPrefix(word, "-") || strings.ContainsAny(word, "/'") || word == strings.ToUpper(word)
	}
	return !hasArgument
}

// wrapCommand never breaks a line inside quotes, where the backslash would become part of the word.
func (s Screen) wrapCommand(indent string, words []string) string {
	const continued = " \\"
	return indent + strings.ReplaceAll(Screen{Columns: s.Columns - len(continued)}.fill(len(indent), words), "\n", continued+"\n")
}
