package snapshot

import (
	"strings"

	"github.com/fencekv/fencekv/fsm"
	"github.com/fencekv/fencekv/fsm/codec"
)

// writeSweeps writes the work that is left for later log entries. The order is that of their line.
func (w *writer) writeSweeps(s *fsm.State) {
	for sweep := range s.Sweeps() {
		w.startRecord()
		w.record.Byte(byte(sweep.Task))
		w.record.String(sweep.Prefix)
		w.record.String(sweep.From)
		w.record.Bool(sweep.Again)
		w.writeRecord(kindSweep, sweep)
	}
}

func decodeSweep(d *codec.Decoder) fsm.Sweep {
	return fsm.Sweep{Task: fsm.Task(d.Byte()), Prefix: d.String(fsm.MaxKeyBytes), From: d.String(maxSmallRecord), Again: d.Bool()}
}

func (c *checker) checkSweep(sweep fsm.Sweep) error {
	c.upload += int64(64 + len(sweep.Prefix) + len(sweep.From)) // nothing else limits their number
	if sweep.Task == 0 || sweep.Task > fsm.LastTask || !strings.HasPrefix(sweep.From, sweep.Prefix) {
		return errShape
	}
	c.kind = kindSweep
	return nil
}
