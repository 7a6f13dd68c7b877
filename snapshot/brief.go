package snapshot

import (
	"github.com/fencekv/fencekv/fsm"
	"github.com/fencekv/fencekv/fsm/codec"
)

// briefRecord is a request record of the kind that format 4 adds.
type briefRecord struct{ *fsm.Record }

func (w *writer) writeBrief(s *fsm.State) {
	w.writeRequests(kindBriefRequest, s.BriefRecords())
	for gap := range s.RecordGaps() {
		w.startRecord()
		w.record.String(gap.Principal)
		w.record.String(gap.First)
		w.record.String(gap.Last)
		w.record.Uint(gap.Horizon)
		w.record.Int(gap.AtMs)
		w.writeRecord(kindRecordGap, gap)
	}
}

func decodeRecordGap(d *codec.Decoder) fsm.RecordGap {
	return fsm.RecordGap{
		Principal: d.String(maxSmallRecord), First: d.String(maxSmallRecord), Last: d.String(maxSmallRecord),
		Horizon: d.Uint(), AtMs: d.Int(),
	}
}

func (c *checker) checkRecordGap(gap fsm.RecordGap) error {
	if c.gaps++; c.gaps > fsm.MaxRecordGaps+1 || gap.First > gap.Last {
		return errShape
	}
	if gap.Horizon > c.header.Revision {
		return errNumber
	}
	return c.checkOrder(kindRecordGap, "/"+gap.Principal) // the name may be empty
}
