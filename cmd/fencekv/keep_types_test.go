package main

import (
	"bytes"
	"fmt"
	"maps"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"

	"github.com/fencekv/fencekv/client"
	"github.com/fencekv/fencekv/client/clienttest"
	"github.com/fencekv/fencekv/client/tree"
	"github.com/fencekv/fencekv/httpapi/wire"
	"github.com/fencekv/fencekv/internal/text/document"
	"github.com/fencekv/fencekv/test/kit/seed"
)

// If this fails, some way to change one value also changes another one, or a type or a name.
func TestOnlyEditsChange(t *testing.T) {
	t.Parallel()
	server := clienttest.New(t)
	for round := range uint64(8) {
		t.Run(fmt.Sprint(round), func(t *testing.T) {
			t.Parallel()
			e := &editor{t: t, server: server, random: rand.New(rand.NewPCG(seed.Get(), round)), prefix: fmt.Sprint(round, "/first/")}
			e.create()
			steps := []func(){e.apply, e.editExport, e.editExport, e.editExport, e.put, e.copy, e.rollBack}
			for range 25 {
				before := maps.Clone(e.want)
				revisions, prefix := e.check(), e.prefix
				e.undone = ""
				oneOf(e.random, steps...)()
				for key, revision := range e.check() {
					if prefix == e.prefix && revision != revisions[key] && before[key] == e.want[key] && key != e.undone {
						t.Fatalf("%s was written, but not edited, in:\n%s", key, &e.log)
					}
				}
			}
		})
	}
}

// typedValue is all that a document takes from a key.
type typedValue struct{ Text, ContentType, Kind string }

// textsByType has strings that look like other types, and are quoted in every file that has types.
var textsByType = map[document.Type][]string{
	document.String:  {"1.10", "42", "true", "2024-01-02", "1e3"},
	document.Number:  {"17", "-3", "2.5", "123456789012"},
	document.Boolean: {"true", "false"},
	document.Date:    {"2030-05-06", "2031-07-08"},
	document.JSON:    {`["a"]`, `["b","c"]`, `[]`},
}

// editor changes a tree in random ways, and knows what it must be afterwards. The lists are outside of plain/, because
// .env and properties can't hold them.
type editor struct {
	t      *testing.T
	server *clienttest.Server
	random *rand.Rand
	prefix string
	want   map[string]typedValue
	undone string // the key that this step has rolled back
	log    strings.Builder
}

func oneOf[T any](random *rand.Rand, all ...T) T { return all[random.IntN(len(all))] }

func (e *editor) fencekv(input []byte, args ...string) []byte {
	e.t.Helper()
	var stdout, stderr bytes.Buffer
	fmt.Fprintf(&e.log, "fencekv %s\n%s", args, input)
	args = append([]string{args[0], "--yes", "--addr", e.server.URL, "--timeout", patience.String()}, args[1:]...)
	if code := run(e.t.Context(), args, bytes.NewReader(input), &stdout, &stderr, nil); code != 0 {
		e.t.Fatalf("exit code %d after:\n%s%s", code, &e.log, &stderr)
	}
	return stdout.Bytes()
}

// check compares the store with e.want, and returns the revisions of the keys.
func (e *editor) check() map[string]uint64 {
	e.t.Helper()
	stored, err := e.server.Client().Tree(e.t.Context(), e.prefix)
	if err != nil {
		e.t.Fatal(err)
	}
	got, revisions := map[string]typedValue{}, map[string]uint64{}
	for key, k := range stored.Keys {
		key = strings.TrimPrefix(key, e.prefix)
		got[key], revisions[key] = typedValue{string(k.Value), k.ContentType, k.Kind}, k.Revision
	}
	if diff := cmp.Diff(e.want, got); diff != "" {
		e.t.Fatalf("(-want +got):\n%s\nafter:\n%s", diff, &e.log)
	}
	return revisions
}

func (e *editor) create() {
	e.want = map[string]typedValue{"list": {`["a"]`, wire.TypeJSON, "json"}}
	for i := range 1 + e.random.IntN(6) {
		typ := oneOf(e.random, document.String, document.Number, document.Boolean, document.Date)
		e.want[fmt.Sprintf("plain/s%d/org/key%d", i, i)] = typedValue{oneOf(e.random, textsByType[typ]...), "", string(typ) + oneOf(e.random, "", "", "/1", "/2")}
	}
	e.applyAll(oneOf(e.random, tree.YAML, tree.TOML))
}

func (e *editor) applyAll(format tree.Format, flags ...string) {
	values, kinds := tree.Tree{}, tree.Kinds{}
	for key, v := range e.want {
		values[key], kinds[key] = tree.Value{Data: []byte(v.Text), ContentType: v.ContentType}, v.Kind
	}
	file, err := tree.WriteDocument(values, kinds, format)
	if err != nil {
		e.t.Fatal(err)
	}
	e.fencekv(file, append([]string{"apply", "-", e.prefix, "--format", string(format), "--prune"}, flags...)...)
}

// edit gives a key under a folder another text of its type. It returns the key, and its text before.
func (e *editor) edit(folder string) (key, old string) {
	keys := slices.DeleteFunc(slices.Sorted(maps.Keys(e.want)), func(key string) bool { return !strings.HasPrefix(key, folder) })
	key = oneOf(e.random, keys...)
	v := e.want[key]
	kind, _ := document.ParseKind(v.Kind)
	for old = v.Text; v.Text == old; {
		v.Text = oneOf(e.random, textsByType[kind.Type]...)
	}
	e.want[key] = v
	return key, old
}

func (e *editor) apply() {
	key, _ := e.edit("")
	e.applyAll(oneOf(e.random, tree.YAML, tree.JSON, tree.TOML), e.mayRevert(key))
}

// mayRevert returns the flag that an edit needs if it happens to take back an earlier put.
func (e *editor) mayRevert(key string) string { return "--replace-hotfix=" + e.prefix + key }

// editExport changes one line of an export, as in a text editor. The file then matches the store.
func (e *editor) editExport() {
	format, folder := oneOf(e.random, "yaml", "json", "toml", "env", "properties"), "plain/"
	if format != "env" && format != "properties" {
		folder = oneOf(e.random, "", folder)
	}
	file := string(e.fencekv(nil, "export", e.prefix+folder, "--format", format, oneOf(e.random, "--typed", "--typed=false")))
	key, old := e.edit("plain/")
	name := key[strings.LastIndexByte(key, '/')+1:]
	above, rest, _ := strings.Cut(file, name)
	v := e.want[key]
	isPlain := strings.HasPrefix(v.Kind, "number") || strings.HasPrefix(v.Kind, "boolean")
	if quote := rest[strings.Index(rest, old)-1]; isPlain && (quote == '"' || quote == '\'') && e.random.IntN(2) == 0 {
		old = string(quote) + old + string(quote) // the edit drops the quotes
	}
	file = above + name + strings.Replace(rest, old, v.Text, 1)
	e.fencekv([]byte(file), oneOf(e.random, "apply", "import"), e.mayRevert(key), "-", e.prefix+folder, "--format", format)
	e.fencekv([]byte(file), "diff", "-", e.prefix+folder, "--format", format, "--exit-code")
}

// put writes one value under the lock of the tree, which has fenced it.
func (e *editor) put() {
	key, _ := e.edit("")
	key, text := e.prefix+key, e.want[key].Text
	way := oneOf(e.random, "command", "transaction", "fetch")
	if way == "command" {
		e.fencekv([]byte(text), "put", key, "-", "--allow-empty")
		return
	}
	fmt.Fprintln(&e.log, way, key, text)
	ctx, c := e.t.Context(), e.server.Client()
	lease, err := c.Lock(ctx, e.prefix, client.LockOptions{Holder: way})
	if err != nil {
		e.t.Fatal(err)
	}
	if way == "transaction" {
		_, err = c.Txn(ctx, key, []client.Op{client.PutOp(key, []byte(text), client.Condition{})}, client.Fence(lease.Token()))
	} else {
		const fetchType = "text/plain;charset=UTF-8"
		_, err = c.Put(ctx, key, []byte(text), client.Fence(lease.Token()), client.ContentType(fetchType))
		if name := strings.TrimPrefix(key, e.prefix); err == nil && strings.HasPrefix(e.want[name].Kind, "string") {
			// A string keeps the charset, which other steps don't expect.
			_, err = c.Put(ctx, key, []byte(text), client.Fence(lease.Token()))
		}
	}
	if err != nil {
		e.t.Fatal(err)
	}
	if err := lease.Release(ctx); err != nil {
		e.t.Fatal(err)
	}
}

// copy continues with a copy of the tree. JSON has no dates.
func (e *editor) copy() {
	format := oneOf(e.random, "yaml", "json", "toml")
	file := e.fencekv(nil, "export", e.prefix, "--typed", "--format", format)
	e.prefix = strings.TrimSuffix(e.prefix, "/") + "+/"
	e.fencekv(file, oneOf(e.random, "apply", "import"), "-", e.prefix, "--format", format)
	for key, v := range e.want {
		if format == "json" {
			v.Kind = strings.Replace(v.Kind, "date", "string", 1)
			e.want[key] = v
		}
	}
}

// rollBack gives a key another type, and undoes that.
func (e *editor) rollBack() {
	e.undone = oneOf(e.random, slices.Sorted(maps.Keys(e.want))...)
	key := e.prefix + e.undone
	e.fencekv(nil, "put", key, `"another text"`, "--content-type", oneOf(e.random, "", "text/plain", wire.TypeJSON))
	e.fencekv(nil, "rollback", oneOf(e.random, key, e.prefix))
}
