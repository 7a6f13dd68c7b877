package records

import (
	"testing"

	"github.com/google/go-cmp/cmp"

	"github.com/fencekv/fencekv/httpapi/wire"
)

// If this fails, released nodes and commands read another end than the one that they write themselves.
func TestEnds(t *testing.T) {
	const (
		begin    = `"holder":"ci","token":7,"revision":9,"previous":8,"changes":2,"keys":5,"reason":"why",`
		signed   = `"endedBy":"ann","author":"deploy",`
		switches = `"yields":true,"knowsUnrelated":true,"sparesEnded":true,"repeatTrial":true,`
		stages   = `"stages":{"sizes":["each"],"number":1,"successors":{"12":11}},"allowsWrites":true}`
	)
	ann := Ender{Name: "ann", Author: "deploy"}
	for name, c := range map[string]struct {
		end  func(*Record)
		want string
	}{
		"finish": {(*Record).Finish, `{"phase":"done",` + begin + switches + stages},
		"accept": {func(r *Record) { r.Accept(ann) }, `{"phase":"done",` + begin + signed + switches + stages},
		"abort": {
			func(r *Record) { r.Abort(ann, "slow") },
			`{"phase":"rolled-back",` + begin + `"failure":"slow",` + signed + switches + stages,
		},
		"undo": {
			func(r *Record) { r.Undo("sick") },
			`{"phase":"rolled-back",` + begin + `"failure":"sick",` + switches + `"stages":{"sizes":["each"],"number":1},"allowsWrites":true}`,
		},
	} {
		r := running()
		before := string(r.Encode())
		ended := r
		c.end(&ended)
		if diff := cmp.Diff(c.want, string(ended.Encode())); diff != "" {
			t.Errorf("%s (-want +got):\n%s", name, diff)
		}
		if diff := cmp.Diff(before, string(r.Encode())); diff != "" {
			t.Errorf("%s has changed what a copy shares, such as that in a node's cache:\n%s", name, diff)
		}
	}
}

func running() Record {
	r := Begin("ci", 7, 2, "why")
	r.PlanTree(5, 8)
	r.PlanStages([]string{wire.StageEach}, nil)
	r.SetPolicy(SurvivorTrial)
	r.Stored(9)
	r.AdmitMore(&wire.StageProgress{Trials: &wire.Trials{Successors: map[uint64]uint64{12: 11}}}, 12)
	return r
}
