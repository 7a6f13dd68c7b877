package templates

import (
	"errors"
	"fmt"
	"slices"
	"strings"
	"sync"
	"text/template"

	"github.com/fencekv/fencekv/client"
	"github.com/fencekv/fencekv/client/tree"
	"github.com/fencekv/fencekv/cmd/fencekv/internal/follow"
	"github.com/fencekv/fencekv/httpapi/wire"
	"github.com/fencekv/fencekv/internal/text/document"
)

// Keys are the keys as templates see them, without their prefixes.
type Keys struct {
	prefixes follow.Layers
	values   tree.Tree
	sorted   []string // lets ls find its keys without looking at all others, see BenchmarkRender
	nulls    nullWatch

	// These are made only for templates that need them.
	withKinds, configured func() map[string]document.Key // the second lacks the keys that expire
}

// NewKeys returns the keys of t, merged in the order of prefixes.
func NewKeys(t *client.Tree, prefixes follow.Layers) *Keys {
	values := prefixes.Values(t)
	return &Keys{
		prefixes, values, values.Keys(),
		nullWatch{inVariable: map[string]string{}, warnings: map[string]bool{}},
		sync.OnceValue(func() map[string]document.Key { return prefixes.Keys(t) }),
		sync.OnceValue(func() map[string]document.Key { return prefixes.Document(t) }),
	}
}

// Warnings returns the set of warnings about the nulls that templates have printed.
func (k *Keys) Warnings() map[string]bool { return k.nulls.warnings }

func (k *Keys) functions() template.FuncMap {
	return template.FuncMap{
		"key": k.key, "keyExists": k.exists, "keyOr": k.keyOr, "keyOrDefault": k.keyOrDefault, "keyJSON": k.keyJSON,
		"ls": k.list, "tree": k.list, "safeLs": k.listSome, "safeTree": k.listSome,
		"document": k.document, "explode": explode, "byKey": byKey,
	}
}

func (k *Keys) value(name string) (tree.Value, error) {
	if !k.exists(name) {
		return tree.Value{}, fmt.Errorf("there is no key %s", k.fullNames(name))
	}
	k.nulls.last = name
	return k.values[name], nil
}

func (k *Keys) key(name string) (string, error) {
	v, err := k.value(name)
	if err != nil {
		return "", err
	}
	return k.nulls.text(name, v), nil
}

func (k *Keys) exists(name string) bool {
	_, there := k.values[name]
	return there
}

func (k *Keys) keyOr(name, other string) string {
	if !k.exists(name) {
		return other
	}
	return k.nulls.text(name, k.values[name])
}

// keyOrDefault also replaces an empty value, as in consul-template.
func (k *Keys) keyOrDefault(name string, other any) any {
	if k.exists(name) {
		k.nulls.last = name
	}
	return orDefault(other, k.values[name].Text())
}

// listed is a key that ls returns.
type listed struct {
	Key  string // relative to the argument of ls
	Path string // as the function key takes it

	of *Keys
}

// Value is a method, so that a null is noticed when a template reads it.
func (l listed) Value() string { return l.of.nulls.text(l.Path, l.of.values[l.Path]) }

func (l listed) String() string { return "{" + l.Key + " " + l.Value() + "}" }

// list returns the keys at all levels below a name, in order.
func (k *Keys) list(under string) []listed {
	if under = strings.TrimSuffix(under, "/"); under != "" {
		under += "/"
	}
	all := []listed{}
	first, _ := slices.BinarySearch(k.sorted, under)
	for _, path := range k.sorted[first:] {
		name, inside := strings.CutPrefix(path, under)
		if !inside {
			break
		}
		all = append(all, listed{name, path, k})
	}
	return all
}

// listSome is like list, but fails if there are no keys.
func (k *Keys) listSome(under string) ([]listed, error) {
	if all := k.list(under); len(all) > 0 {
		return all, nil
	}
	return nil, fmt.Errorf("there are no keys under %s", k.fullNames(under))
}

func (k *Keys) fullNames(name string) string {
	return strings.Join(k.prefixes, name+" or ") + name
}

// document returns the typed document of all keys, or the part of it under a name. Keys that expire are no
// part of it.
func (k *Keys) document(under ...string) (any, error) {
	if len(under) > 1 {
		return nil, errors.New("takes at most one name")
	}
	name := strings.TrimSuffix(strings.Join(under, ""), "/")
	var keys []document.Key
	for _, l := range k.list(name) {
		if key, there := k.configured()[l.Path]; there {
			key.Name = l.Key
			keys = append(keys, key)
		}
	}
	if key, there := k.configured()[name]; there && (keys == nil || !key.KeepsPlace()) {
		k.nulls.last = name
		return typedValue(&key), nil
	}
	return document.Arrange(keys).Map(typedValue), nil
}

// typedValue returns a key as the function document does.
func typedValue(k *document.Key) any { return withNumbers(k.WithDates()) }

// explode returns keys as nested objects, with the names of their document. JSON values are decoded, and all
// others are strings.
func explode(list []listed) (map[string]any, error) {
	keys, values := make([]document.Key, len(list)), make(map[string]any, len(list))
	for i, l := range list {
		keys[i] = l.of.withKinds()[l.Path]
		keys[i].Name = l.Key
	}
	top, above, below := document.Nest(keys)
	if above != nil {
		return nil, fmt.Errorf("%s has a value and also the key %s below it, and an object can't hold both", above.Name, below.Name)
	}
	for i, l := range list {
		values[l.Key] = l.Value()
		if keys[i].ContentType == wire.TypeJSON {
			var err error
			if values[l.Key], err = parseJSON(l.Value()); err != nil {
				return nil, fmt.Errorf("%s: %w", l.Path, err)
			}
		}
	}
	return top.Map(func(k *document.Key) any { return values[k.Name] }), nil
}

// byKey groups keys by their first part, which it removes.
func byKey(keys []listed) (map[string][]listed, error) {
	groups := map[string][]listed{}
	for _, k := range keys {
		group, rest, nested := strings.Cut(k.Key, "/")
		if !nested {
			return nil, fmt.Errorf("%s is in no group, because there is no slash in %s", k.Path, k.Key)
		}
		k.Key = rest
		groups[group] = append(groups[group], k)
	}
	return groups, nil
}
