package main

import (
	"context"
	"flag"
	"fmt"
	"io"
	"os"
	"os/exec"
	"regexp"
	"strings"
	"unicode/utf8"

	"github.com/creack/pty"
)

var (
	escapes     = regexp.MustCompile("\x1b\\[[0-9;?]*[a-zA-Z]")
	overwritten = regexp.MustCompile(".*\r")
)

// terminalProgram is "terminal [FLAGS] PROGRAM [ARG...]" in scripts. It runs the program on a real
// pseudo-terminal, prints what stays on the screen, and ends with the program's exit code. If a line is
// wider than the terminal, the exit code is 99.
func terminalProgram() {
	flags := flag.NewFlagSet("terminal", flag.ExitOnError)
	columns := flags.Int("columns", 80, "width of the terminal")
	typed := flags.String("type", "", "the answer to each question that ends in [y/N]")
	meanwhile := flags.String("meanwhile", "", "a shell command to run between a question and its answer")
	interrupt := flags.String("interrupt", "", "press Ctrl-C once this text appears")
	raw := flags.Bool("raw", false, "also print colours and the text that was overwritten")
	_ = flags.Parse(os.Args[1:]) // exits after an error
	ctx, cancel := context.WithTimeout(context.Background(), patience)
	cmd := exec.CommandContext(ctx, flags.Arg(0), flags.Args()[1:]...)
	tty, err := pty.StartWithSize(cmd, &pty.Winsize{Rows: 24, Cols: uint16(*columns)})
	if err != nil {
		panic(err)
	}
	var sent []byte
	for buffer := make([]byte, 4096); err == nil; { // the end of the program is an error
		var n int
		n, err = tty.Read(buffer)
		sent = append(sent, buffer[:n]...)
		if *interrupt != "" && strings.Contains(string(sent), *interrupt) {
			*interrupt = ""
			_, err = io.WriteString(tty, "\x03")
		}
		if *typed != "" && strings.HasSuffix(string(sent), "[y/N] ") {
			if out, err := exec.CommandContext(ctx, "sh", "-c", *meanwhile).CombinedOutput(); err != nil {
				panic(fmt.Sprintf("%v: %s", err, out))
			}
			_, err = io.WriteString(tty, *typed+"\n")
		}
	}
	_ = cmd.Wait() // the exit code says it
	cancel()
	all := strings.ReplaceAll(string(sent), "\r\n", "\n")
	shown := overwritten.ReplaceAllString(escapes.ReplaceAllString(all, ""), "")
	if *raw {
		fmt.Print(all)
	} else {
		fmt.Print(shown)
	}
	for line := range strings.SplitSeq(shown, "\n") {
		if utf8.RuneCountInString(line) > *columns {
			fmt.Fprintf(os.Stderr, "wider than %d columns: %s\n", *columns, line)
			os.Exit(99)
		}
	}
	os.Exit(cmd.ProcessState.ExitCode())
}
