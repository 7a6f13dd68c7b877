package bulk

import (
	"os"
	"time"
)

// freedAtOnce is the most that one step gives back to the disk. The disk may discard those blocks at once.
const freedAtOnce = 2 << 20

// Remove is os.Remove for a large file, see Hold.
func (p *Pace) Remove(path string) error {
	defer p.Hold(path)()
	return os.Remove(path)
}

// Hold makes the deletion of a large file quick, because blocks are only freed at the last close. Call release once,
// after the deletion. They are then freed in the background. A file that still has a name or a reader stays whole.
// A mount of the file is neither, so use this only for files that nobody else has a reason to read.
func (p *Pace) Hold(path string) (release func()) {
	if !p.sharesDisk(path) {
		return func() {}
	}
	file, err := os.Open(path)
	if err != nil {
		return func() {}
	}
	return func() {
		p.mu.Lock()
		defer p.mu.Unlock()
		p.held = append(p.held, file)
		if p.freed == nil {
			p.freed = make(chan struct{})
			go p.freeAll()
		}
	}
}

// Flush frees what was released without further rests, and waits for that.
func (p *Pace) Flush() {
	if p == nil {
		return
	}
	p.mu.Lock()
	freed := p.freed
	p.hurry.Store(freed != nil)
	p.mu.Unlock()
	if freed != nil {
		<-freed
	}
}

func (p *Pace) freeAll() {
	for file := p.nextHeld(); file != nil; file = p.nextHeld() {
		for steps := (unusedBytes(file) - 1) / freedAtOnce; steps > 0; steps-- {
			began := time.Now()
			if shrink(file, steps*freedAtOnce) != nil {
				break
			}
			if !p.hurry.Load() {
				p.rest(began, freedAtOnce)
			}
		}
		_ = file.Close() // which frees the last piece
	}
}

// nextHeld returns nil if no file is left, and freeAll must then end.
func (p *Pace) nextHeld() (file *os.File) {
	p.mu.Lock()
	defer p.mu.Unlock()
	if len(p.held) == 0 {
		close(p.freed)
		p.held, p.freed = nil, nil
		p.hurry.Store(false)
		return nil
	}
	file, p.held = p.held[0], p.held[1:]
	return file
}
