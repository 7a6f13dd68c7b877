package keys

import (
	"bytes"
	"context"
	"encoding/json/jsontext"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"path/filepath"
	"strings"
	"time"
	"unicode/utf8"

	"github.com/spf13/cobra"

	"github.com/fencekv/fencekv/client"
	"github.com/fencekv/fencekv/cmd/fencekv/internal/cli"
	"github.com/fencekv/fencekv/cmd/fencekv/internal/help"
	"github.com/fencekv/fencekv/cmd/fencekv/internal/sops"
	"github.com/fencekv/fencekv/cmd/fencekv/internal/term"
	"github.com/fencekv/fencekv/cmd/fencekv/internal/trees"
	"github.com/fencekv/fencekv/fsm"
	"github.com/fencekv/fencekv/httpapi/wire"
	"github.com/fencekv/fencekv/internal/text/document"
	"github.com/fencekv/fencekv/internal/text/shell"
	"github.com/fencekv/fencekv/internal/text/textfile"
)

// fileTypes are the content types of files. The system's table is not used, so that every machine
// stores the same type.
var fileTypes = map[string]string{".json": wire.TypeJSON, ".yaml": "application/yaml", ".yml": "application/yaml"}

func PutCommand(a *cli.App) *cobra.Command {
	var f cli.WriteFlags
	var contentType, stated string
	var ifAbsent bool
	var ttl *time.Duration
	cmd := &cobra.Command{
		Use:   "put KEY VALUE|-|@FILE",
		Short: "Write a key",
		Long: `Write a key. The value is the argument, the contents of a file with @FILE, or
standard input with -.

A fenced key needs the token of a lock that covers it. Inside fencekv lock, put
uses the token of that lock. You can also give one with --fence-token. Without
any, put takes the key's lock for the duration of the write. It refuses with
--no-lock, after fencekv locks require, and if the token is empty.

Programs that follow the key get the write after a canary has tried it, and put
doesn't wait for that. With --now, all get this write at once, and put waits for
those that report. The exit code is then 9 if they make no progress for a
minute, if none uses the value, or if somebody has replaced it.
` + help.Details + `
A file that ends in .json, .yaml or .yml is stored with the matching content
type, unless you give --content-type. Empty input is refused, because the
program that should have written it may have failed. For an empty value, give
'' as the argument, or add --allow-empty.

A value with the content type application/json must be JSON. Comments and
trailing commas become spaces, and other mistakes are refused.

On standard input, a single line of text loses its line end, unless you give
--type string or --content-type. Several lines and other bytes stay exact.

A key keeps its type if the text fits. Over a boolean, on, off, yes and no are
booleans, and other words need --type string. So do those four with --now for a
new key. See docs/configure/files.md.`,
		Example: `  fencekv put app/web/rps 100
  fencekv put app/web/checkout false --now  # a kill switch
  fencekv put app/web/tag 1.10 --type string
  fencekv put app/web/limits @limits.json --reason 'more traffic'
  fencekv put jobs/report done --fence-token "${TOKEN:?}"  # from acquire`,
		Args:              cobra.ExactArgs(2),
		ValidArgsFunction: cli.ByPosition(cli.CompleteKeys(a), cli.CompleteFiles),
		RunE: func(cmd *cobra.Command, args []string) (err error) {
			data, curl, err := value(a, args[1])
			if errors.Is(err, fs.ErrNotExist) {
				return adviseLiteral(a, args[0], args[1])
			} else if err != nil {
				return err
			}
			if strings.HasPrefix(args[1], "@") && !cmd.Flags().Changed("content-type") {
				contentType = fileTypes[strings.ToLower(filepath.Ext(args[1]))]
			}
			if curl != "" {
				path := strings.TrimPrefix(args[1], "@")
				warning := warnOfEncrypted(a, args[0], path, data, contentType)
				defer func() {
					if err == nil {
						cli.NoteLines(a, warning)
					} else {
						cli.NoteCauses(a, warning)
					}
				}()
			}
			read := data
			isExact := cmd.Flags().Changed("content-type") || document.Type(stated) == document.String
			if args[1] == "-" && !isExact {
				data = withoutLineEnd(data)
			}
			if !cmd.Flags().Changed("content-type") && contentType != "" && textfile.HasByteOrderMark(data) {
				if data, err = textfile.Decode(sourceOf(args[1]), data); err != nil {
					return err
				}
			}
			k := document.Key{Name: args[0], Data: data, ContentType: contentType}
			isEmpty := len(bytes.Trim(data, "\r\n")) == 0 // echo prints a line end for a variable that is not set
			switch {
			case isEmpty && curl != "":
				err = cli.RefuseEmptyInput(cmd, strings.TrimPrefix(args[1], "@"))
			case k.HasJSONType() && stated == "", strings.HasPrefix(k.Name, fsm.SchemaPrefix):
				k.Data, err = readJSON(sourceOf(args[1]), k)
			}
			if err != nil {
				return err
			}
			// --curl would print a value from standard input, which may be a password.
			if args[1] != "-" && !bytes.Equal(k.Data, read) {
				curl = "" // the file has other bytes
			}
			p := &typedPut{
				value:     k,
				isUrgent:  f.Now,
				stated:    document.Type(stated),
				plainOnly: cmd.Flags().Changed("ttl") || cmd.Flags().Changed("sequence"),
			}
			if cmd.Flags().Changed("ttl") {
				return putWithTTL(a, cmd, p, ifAbsent, *ttl, &f)
			}
			return putWithoutTTL(a, cmd, p, ifAbsent, curl, &f)
		},
	}
	f.Define(cmd)
	trees.AwaitConsumers(a, cmd, &f)
	ttl = defineTTL(cmd)
	cli.DefineAllowEmpty(cmd)
	cmd.Flags().StringVar(&contentType, "content-type", "", "content `type` to store with the value")
	cmd.Flags().BoolVar(&ifAbsent, "if-absent", false, "write only if the key does not exist")
	cmd.MarkFlagsMutuallyExclusive("if-absent", "if-revision")
	cmd.Flags().StringVar(&stated, "type", "", "store the value as this `type`: string, number, boolean or date; needs the read right")
	for _, other := range []string{"content-type", "ttl", "sequence"} {
		cmd.MarkFlagsMutuallyExclusive("type", other)
	}
	return cmd
}

func putWithoutTTL(a *cli.App, cmd *cobra.Command, p *typedPut, ifAbsent bool, curl string, f *cli.WriteFlags) error {
	if cmd.Flags().Changed("type") {
		if err := p.checkStated(); err != nil {
			return err
		}
	}
	p.condition = f.Condition()
	if ifAbsent {
		p.condition = client.Absent()
	}
	f.Before = func(ctx context.Context, c *cli.Caller) error { return p.prepare(ctx, a, c) }
	f.After = func(ctx context.Context, c *cli.Caller, w *client.Written) {
		p.warnOfType(ctx, a, c, w.Revision, w.Created)
	}
	return a.Write(cmd, p.value.Name, curl, f, p.send)
}

// value reads the value argument: - stands for standard input, @FILE for the contents of a file,
// and anything else for itself. The second result is how curl writes the same.
func value(a *cli.App, arg string) (data []byte, curl string, err error) {
	file, named := strings.CutPrefix(arg, "@")
	switch {
	case arg == "-":
		data, err = readValue(a.Stdin)
		return data, "@-", err
	case named:
		f, err := os.Open(file)
		if err != nil {
			return nil, "", fmt.Errorf("read value: %w", err)
		}
		defer f.Close()
		data, err = readValue(f)
		return data, arg, err
	}
	return []byte(arg), "", nil
}

// adviseLiteral explains that arg names no file. It may be a text such as @daily, which not even -- protects.
func adviseLiteral(a *cli.App, key, arg string) error {
	return fmt.Errorf("read value: %s: no such file or directory\nCheck the path. To store this text itself, send it on standard input:\n  printf %%s %s | %s",
		term.Printable(arg[1:]), shell.Word(arg), a.Flags.Repeat([]string{key, "-"}, nil))
}

// warnOfEncrypted returns a warning if SOPS has encrypted the file whose data is about to be stored.
func warnOfEncrypted(a *cli.App, key, path string, data []byte, contentType string) []string {
	text, _ := textfile.DecodeValue(data)
	file, isEncrypted := sops.Detect(path, text)
	if !isEncrypted {
		return nil
	}
	changed := map[string][]string{"request-id": nil, "request-base": nil} // another value is another request
	if contentType != "" {
		changed["content-type"] = []string{contentType}
	}
	return file.Warning("To store it decrypted, run", file.Format, a.Flags.Repeat([]string{key, "-"}, changed))
}

// sourceOf returns the name under which messages show the value argument.
func sourceOf(arg string) string {
	if name, isFile := strings.CutPrefix(arg, "@"); isFile {
		return name
	}
	if arg == "-" {
		return textfile.Stdin
	}
	return "VALUE"
}

// readJSON returns what to store for a value that is declared as JSON. Programs would get anything else as a string.
func readJSON(source string, k document.Key) ([]byte, error) {
	if jsontext.Value(k.InUTF8().Data).IsValid() {
		return k.Data, nil
	}
	text, err := textfile.Decode(source, k.Data)
	if err == nil {
		text, err = textfile.JSON(source, text)
	}
	if err != nil && !strings.HasPrefix(k.Name, fsm.SchemaPrefix) {
		return nil, fmt.Errorf("%w\nNothing was changed. Correct the JSON, or store it as a string with --content-type text/plain.", err)
	}
	return text, err
}

// withoutLineEnd removes what echo adds to a single line of text. Several lines and other bytes stay exact.
func withoutLineEnd(data []byte) []byte {
	line, hasEnd := bytes.CutSuffix(data, []byte("\n"))
	line = bytes.TrimSuffix(line, []byte("\r"))
	_, isText := textfile.DecodeValue(line)
	if hasEnd && isText && utf8.Valid(line) && !bytes.ContainsAny(line, "\r\n") {
		return line
	}
	return data
}

// readValue stops reading as soon as a value is too long for any store, so that a huge file does
// not fill the memory.
func readValue(r io.Reader) ([]byte, error) {
	data, err := io.ReadAll(io.LimitReader(r, fsm.MaxValueBytes+1))
	if err != nil {
		return nil, fmt.Errorf("read value: %w", err)
	}
	if len(data) > fsm.MaxValueBytes {
		return nil, fmt.Errorf("read value: is longer than %d bytes, the limit of every store", fsm.MaxValueBytes)
	}
	return data, nil
}
