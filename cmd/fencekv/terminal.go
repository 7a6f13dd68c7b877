package main

import (
	"os"

	"golang.org/x/sys/unix"
	"golang.org/x/term"
)

// screen is the terminal behind a stream. The zero value stands for a pipe or a file, which gets plain
// and complete output.
type screen struct {
	columns int // 0 if there is no terminal
	colours bool
}

// screenOf returns the terminal behind a stream. env looks up an environment variable.
func screenOf(stream any, env func(string) string) screen {
	if o, ok := stream.(*outlet); ok {
		return o.screen
	}
	file, ok := stream.(*os.File)
	if !ok {
		return screen{}
	}
	columns, _, err := term.GetSize(int(file.Fd()))
	if err != nil {
		return screen{}
	}
	if columns == 0 { // a serial line does not know its size
		columns = 80
	}
	return screen{columns: columns, colours: env("NO_COLOR") == "" && env("TERM") != "dumb"}
}

func (s screen) isTerminal() bool { return s.columns > 0 }

// colour is a parameter of the terminal's command "select graphic rendition".
type colour string

const (
	bold   colour = "1"
	faint  colour = "2"
	red    colour = "31"
	green  colour = "32"
	yellow colour = "33"
	cyan   colour = "36"
)

// paint returns text in a colour, if the screen shows colours.
func (s screen) paint(c colour, text string) string {
	if !s.colours || c == "" || text == "" {
		return text
	}
	return "\x1b[" + string(c) + "m" + text + "\x1b[0m"
}

// ownTerminal returns the terminal behind stdin if this process is in its foreground.
func ownTerminal(stdin any) (fd int, ok bool) {
	f, isFile := stdin.(*os.File)
	if !isFile {
		return 0, false
	}
	fd = int(f.Fd())
	front, err := unix.IoctlGetInt(fd, unix.TIOCGPGRP)
	return fd, err == nil && front == unix.Getpgrp()
}
