package term

import (
	"os"

	"golang.org/x/term"

	"github.com/fencekv/fencekv/internal/sys/platform"
)

// Screen is the terminal behind a stream. The zero value stands for a pipe or a file, which gets plain
// and complete output.
type Screen struct {
	Columns int // 0 if there is no terminal
	colours bool
	seal    string // see newSeal; empty if the output passes no outlet
}

// ScreenOf returns the terminal behind a stream. env looks up an environment variable.
func ScreenOf(stream any, env func(string) string) Screen {
	if o, ok := stream.(*outlet); ok {
		return o.screen
	}
	file, ok := stream.(*os.File)
	if !ok {
		return Screen{}
	}
	if !term.IsTerminal(int(file.Fd())) {
		return Screen{}
	}
	columns, _, _ := term.GetSize(int(file.Fd()))
	if columns == 0 { // a serial line does not know its size, and neither does the input of Windows
		columns = 80
	}
	plain := platform.Windows && env("WT_SESSION") == "" // the old console would print the sequences
	return Screen{Columns: columns, colours: env("NO_COLOR") == "" && env("TERM") != "dumb" && !plain}
}

func (s Screen) IsTerminal() bool { return s.Columns > 0 }

// Colour is a parameter of the terminal's command "select graphic rendition".
type Colour string

const (
	Bold   Colour = "1"
	Faint  Colour = "2"
	Red    Colour = "31"
	Green  Colour = "32"
	Yellow Colour = "33"
	cyan   Colour = "36"
)

const startSequence = "\x1b["

// Paint returns text in a colour, if the screen shows colours.
func (s Screen) Paint(c Colour, text string) string {
	if !s.colours || c == "" || text == "" {
		return text
	}
	return startSequence + s.seal + string(c) + "m" + text + startSequence + s.seal + "0m"
}

// OwnTerminal returns the terminal behind stdin if this process is in its foreground.
func OwnTerminal(stdin any) (fd int, ok bool) {
	f, isFile := stdin.(*os.File)
	if !isFile {
		return 0, false
	}
	fd = int(f.Fd())
	return fd, platform.InForeground(fd)
}
