package bulk

import "os"

// Remove is os.Remove for a large file, see Hold.
func (p *Pace) Remove(path string) error {
	defer p.Hold(path)()
	return os.Remove(path)
}
