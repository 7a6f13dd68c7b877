package keys

import (
	"context"
	"encoding/json"
	"fmt"

	"github.com/spf13/cobra"

	"github.com/fencekv/fencekv/cmd/fencekv/internal/cli"
	"github.com/fencekv/fencekv/cmd/fencekv/internal/term"
	"github.com/fencekv/fencekv/fsm"
	"github.com/fencekv/fencekv/httpapi/wire"
	"github.com/fencekv/fencekv/internal/text/document"
	"github.com/fencekv/fencekv/internal/text/textfile"
)

// maxTxnFile is the largest file of a transaction in bytes. The server has the same limit.
const maxTxnFile = 3 * fsm.MaxTxnBytes

func TxnCommand(a *cli.App) *cobra.Command {
	var f cli.WriteFlags
	cmd := &cobra.Command{
		Use:   "txn FILE|-",
		Short: "Make several changes at once, or none of them",
		Long: `Make up to 4,000 puts, deletes and checks, all or none, at one revision.
FILE is the JSON of POST /v1/txn:

  {"resource": "app/", "ops": [
    {"op": "check", "key": "app/version", "ifRevision": 17},
    {"op": "put", "key": "app/limit", "value": "10", "ifExists": true},
    {"op": "delete", "key": "app/old"}]}

If the file has no "tokens", the transaction carries --fence-token, or the
token of the fencekv lock it runs under. That lock must cover every key that is
written. To write under several locks, list their tokens in the file.

To write a key that has no fence only while you hold a lock, list the token in
the file, and check a key that the lock covers. For the lock job and token 7:

  {"resource": "job", "tokens": [7], "ops": [
    {"op": "check", "key": "job", "ifRevision": 0},
    {"op": "put", "key": "other", "value": "done"}]}

A check needs a condition. This one says that there is no key job.`,
		Example: "  fencekv txn changes.json",
		Args:    cobra.ExactArgs(1),
		RunE: func(cmd *cobra.Command, args []string) error {
			body, err := txnBody(a, args[0])
			if err != nil {
				return err
			}
			if _, err := f.Options(cmd, 0); err != nil {
				return err
			}
			var warning string
			defer func() { a.ShowWarnings(warning) }()
			send := func(ctx context.Context, c *cli.Caller) (*wire.Committed, error) {
				return c.TxnFromFile(ctx, cmd, body, &f)
			}
			return cli.Ask(cmd.Context(), a, send, func(done *wire.Committed) term.Sheet {
				warning = done.Warning
				return term.Sheet{Rows: [][]string{
					{"resource", done.Resource},
					{"revision", term.Number(done.Revision)},
					{"versions", fmt.Sprint(done.Versions)},
					{"request", done.RequestID},
					{"", term.Mark(done.Replayed, "replayed")},
				}}
			})
		},
	}
	f.DefineRequest(cmd)
	return cmd
}

func txnBody(a *cli.App, path string) ([]byte, error) {
	name, text, err := textfile.ReadArg(path, a.Stdin, maxTxnFile)
	if err == nil {
		text, err = textfile.JSON(name, text)
	}
	if err != nil {
		return nil, err
	}
	var body map[string]json.RawMessage
	if err := json.Unmarshal(text, &body); err != nil || body == nil {
		return nil, fmt.Errorf("%s must be a JSON object", name)
	}
	var ops []wire.TxnOp
	_ = json.Unmarshal(body["ops"], &ops) // the store explains what is wrong with them
	if err := checkDeclaredJSON(name, ops); err != nil {
		return nil, err
	}
	if _, given := body["tokens"]; given {
		return text, nil
	}
	if err := a.CheckEmptyToken(); err != nil {
		return nil, err
	}
	for _, op := range ops {
		if op.Op == wire.OpCheck {
			continue // needs no token
		}
		if err := a.CheckLock(op.Key); err != nil {
			return nil, err
		}
	}
	if a.Flags.Token == 0 {
		return text, nil
	}
	if body["tokens"], err = json.Marshal([]uint64{a.Flags.Token}); err != nil {
		return nil, err
	}
	return json.Marshal(body)
}

// checkDeclaredJSON refuses a value that has the content type of JSON, but that programs would get as a string.
func checkDeclaredJSON(name string, ops []wire.TxnOp) error {
	for _, op := range ops {
		data, err := op.Bytes()
		k := document.Key{Data: data, ContentType: op.ContentType}.InUTF8()
		if err != nil || !k.HasJSONType() {
			continue
		}
		if why := textfile.WhyNotJSON(k.Data); why != "" {
			return fmt.Errorf("%s: the value of %s is not JSON: %s\nNothing was changed. Correct the value, or give it another contentType.", name, term.Printable(op.Key), why)
		}
	}
	return nil
}
