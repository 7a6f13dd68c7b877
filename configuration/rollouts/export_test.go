package rollouts

// WithCache runs task with an empty cache of some size. With 0, everything is decoded each time.
func WithCache(limit int, task func()) {
	before := decoded
	defer func() { decoded = before }()
	decoded = &cache{limit: limit}
	task()
}

// CountDecodes returns how many values task has not found in the cache.
func CountDecodes(task func()) int {
	before := decoded.decodes
	task()
	return decoded.decodes - before
}
