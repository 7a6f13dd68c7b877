package main

import (
	"encoding/binary"
	"os"
	"strings"
	"unicode/utf16"

	"github.com/rogpeppe/go-internal/testscript"
)

// windowsScript is "windows FILE...". It saves files again as Windows PowerShell does: in UTF-16 with CR LF.
func windowsScript(ts *testscript.TestScript, _ bool, args []string) {
	for _, name := range args {
		text := "\ufeff" + strings.ReplaceAll(ts.ReadFile(name), "\n", "\r\n")
		data, err := binary.Append(nil, binary.LittleEndian, utf16.Encode([]rune(text)))
		ts.Check(err)
		ts.Check(os.WriteFile(ts.MkAbs(name), data, 0o600))
	}
}
