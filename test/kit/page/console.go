package page

import "strings"

// Step is one thing that a person does at a terminal, and the output that follows.
type Step struct {
	Terminal string // empty for the terminal in which the page began
	Command  string // without the prompt
	Key      string // such as "Ctrl-Z". With neither a command nor a key, the person only looks.
	Output   string
}

// Steps reads a console block. It begins in the page's first terminal, and has these lines:
//
//	$ COMMAND      a command, which continues in the next line after a backslash
//	<Ctrl-Z>       a key
//	# Terminal A   a change to another terminal
//
// All other lines are output.
func Steps(console string) (steps []Step) {
	terminal, continued := "", false
	for line := range strings.Lines(console) {
		text := strings.TrimSuffix(line, "\n")
		switch {
		case continued:
			steps[len(steps)-1].Command += "\n" + text
		case strings.HasPrefix(text, "# Terminal "):
			terminal = strings.TrimPrefix(text, "# Terminal ")
		case strings.HasPrefix(text, "$ "):
			steps = append(steps, Step{Terminal: terminal, Command: text[2:]})
		case strings.HasPrefix(text, "<") && strings.HasSuffix(text, ">"):
			steps = append(steps, Step{Terminal: terminal, Key: strings.Trim(text, "<>")})
		case len(steps) == 0 || steps[len(steps)-1].Terminal != terminal:
			steps = append(steps, Step{Terminal: terminal, Output: line})
		default:
			steps[len(steps)-1].Output += line
		}
		continued = strings.HasSuffix(text, `\`)
	}
	return steps
}
