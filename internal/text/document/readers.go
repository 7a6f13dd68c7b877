package document

import "strings"

// Nest is Arrange for the readers that were released without kinds. For them every slash begins a level, and rule
// 3 is an error. Then Nest returns the first such key, and the value that it is under. It changes keys.
func Nest(keys []Key) (top *Node, above, below *Key) {
	values := make(map[string]*Key, len(keys))
	for i := range keys {
		k := &keys[i]
		if k.Kind, _, _ = strings.Cut(k.Kind, "/"); !k.KeepsPlace() {
			values[k.Name] = k
		}
	}
	for i, k := range keys {
		for end := range len(k.Name) {
			if k.Name[end] == '/' && values[k.Name[:end]] != nil {
				return nil, values[k.Name[:end]], &keys[i]
			}
		}
	}
	return Arrange(keys), nil, nil
}

// Map returns a section as nested maps. The function value says what each key is.
func (n *Node) Map(value func(*Key) any) map[string]any {
	fields := make(map[string]any, len(n.Fields))
	for name, field := range n.Fields {
		if field.Key != nil {
			fields[name] = value(field.Key)
		} else {
			fields[name] = field.Map(value)
		}
	}
	return fields
}

// Plain is like Value, but a date is a string.
func (k *Key) Plain() any {
	v := k.Value()
	if date, ok := v.(DateText); ok {
		return string(date)
	}
	return v
}
