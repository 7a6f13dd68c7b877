package rollout

import (
	"fmt"
	"slices"
	"strings"
	"text/template"

	"github.com/fencekv/fencekv/client"
	"github.com/fencekv/fencekv/client/tree"
	"github.com/fencekv/fencekv/cmd/fencekv/internal/follow"
	"github.com/fencekv/fencekv/httpapi/wire"
)

// templateKeys are the keys as templates see them, without their prefixes.
type templateKeys struct {
	prefixes follow.Layers
	values   tree.Tree
	sorted   []string // lets ls find its keys without looking at all others, see BenchmarkRender
	nulls    nullWatch
}

func newTemplateKeys(t *client.Tree, prefixes follow.Layers) *templateKeys {
	values := prefixes.Values(t)
	return &templateKeys{prefixes, values, values.Keys(), nullWatch{inVariable: map[string]string{}, warnings: map[string]bool{}}}
}

func (k *templateKeys) functions() template.FuncMap {
	return template.FuncMap{
		"key": k.key, "keyExists": k.exists, "keyOr": k.keyOr, "keyOrDefault": k.keyOrDefault, "keyJSON": k.keyJSON,
		"ls": k.list, "tree": k.list, "safeLs": k.listSome, "safeTree": k.listSome,
		"explode": explode, "byKey": byKey,
		"beginAction": k.nulls.beginAction, "printAction": k.nulls.printAction, "setAction": k.nulls.setAction,
	}
}

func (k *templateKeys) value(name string) (tree.Value, error) {
	if !k.exists(name) {
		return tree.Value{}, fmt.Errorf("there is no key %s", k.fullNames(name))
	}
	return k.values[name], nil
}

func (k *templateKeys) key(name string) (string, error) {
	v, err := k.value(name)
	return k.nulls.text(name, v), err
}

func (k *templateKeys) exists(name string) bool {
	_, there := k.values[name]
	return there
}

func (k *templateKeys) keyOr(name, other string) string {
	if !k.exists(name) {
		return other
	}
	return k.nulls.text(name, k.values[name])
}

// keyOrDefault also replaces an empty value, as in consul-template.
func (k *templateKeys) keyOrDefault(name string, other any) any {
	return orDefault(other, k.values[name].Text())
}

// listed is a key that ls returns.
type listed struct {
	Key  string // relative to the argument of ls
	Path string // as the function key takes it

	of *templateKeys
}

// Value is a method, so that a null is noticed when a template reads it.
func (l listed) Value() string { return l.of.nulls.text(l.Path, l.of.values[l.Path]) }

func (l listed) String() string { return "{" + l.Key + " " + l.Value() + "}" }

// list returns the keys at all levels below a name, in order.
func (k *templateKeys) list(under string) []listed {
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
func (k *templateKeys) listSome(under string) ([]listed, error) {
	if all := k.list(under); len(all) > 0 {
		return all, nil
	}
	return nil, fmt.Errorf("there are no keys under %s", k.fullNames(under))
}

func (k *templateKeys) fullNames(name string) string {
	return strings.Join(k.prefixes, name+" or ") + name
}

// explode returns keys as nested objects, with a level for each slash. JSON values are decoded.
func explode(keys []listed) (map[string]any, error) {
	top, hasValue := map[string]any{}, map[string]bool{}
	for _, k := range keys {
		hasValue[k.Key] = true
	}
	for _, k := range keys {
		level, rest := top, k.Key
		for {
			name, below, nested := strings.Cut(rest, "/")
			if !nested {
				break
			}
			if above := k.Key[:len(k.Key)-len(below)-1]; hasValue[above] {
				return nil, fmt.Errorf("%s has a value and also the key %s below it, and an object can't hold both", above, k.Key)
			}
			if level[name] == nil {
				level[name] = map[string]any{}
			}
			level, rest = level[name].(map[string]any), below // only keys with a value are something else
		}
		level[rest] = k.Value()
		if k.of.values[k.Path].ContentType == wire.TypeJSON {
			var err error
			if level[rest], err = parseJSON(k.Value()); err != nil {
				return nil, fmt.Errorf("%s: %w", k.Path, err)
			}
		}
	}
	return top, nil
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
