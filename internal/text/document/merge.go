package document

// Merge returns the keys of the document that layers form, and the index of the layer that each comes from. Both
// are by name. Files with overrides, templates and the route for layers all use it.
//
//  1. A later key replaces an earlier one with the same name. A list is one key.
//  2. Sections are merged name by name.
//  3. A later value replaces an earlier section, and a later section an earlier value.
//  4. A null or an empty object adds nothing to an earlier section.
func Merge(layers [][]Key) (keys map[string]Key, origins map[string]int) {
	keys, origins = map[string]Key{}, map[string]int{}
	for i, layer := range layers {
		GiveWay(keys, layer)
		for _, k := range layer {
			keys[k.Name], origins[k.Name] = k, i
		}
	}
	for name, k := range keys {
		for _, path := range k.Above() {
			if origins[path] > origins[name] {
				delete(keys, path)
			}
		}
	}
	for name := range origins {
		if _, kept := keys[name]; !kept {
			delete(origins, name)
		}
	}
	return keys, origins
}
