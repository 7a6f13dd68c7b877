package httpapi_test

import (
	"fmt"
	"strings"
	"testing"

	"github.com/fencekv/fencekv/fsm"
	"github.com/fencekv/fencekv/httpapi/wire"
)

const (
	canaryRecords = wire.RolloutPrefix + "app/" + wire.CanaryRecordInfix
	canaryRecord  = canaryRecords + "1"
)

// rewriteRecord writes canaryRecord as the leader does, more often than any history lasts.
func (s *site) rewriteRecord() {
	for n := range 12 {
		state, _ := s.node.Stale()
		if state.Level() < fsm.Level8 {
			s.do("PUT", "/v1/kv/"+canaryRecord, fmt.Sprint(n))
			continue
		}
		r := fsm.KeptRecord{Key: canaryRecord, Value: fmt.Append(nil, n)}
		if e := state.Entry(canaryRecord); e != nil {
			r.If = e.Now.Revision
		}
		s.node.do(s.t, &fsm.KeepRecords{Records: []fsm.KeptRecord{r}})
	}
}

// withRecordAtEachLevel runs a test on a store in which a record has changed after the revision since.
func withRecordAtEachLevel(t *testing.T, test func(t *testing.T, s *site, since uint64)) {
	for _, level := range []uint64{fsm.Level7, fsm.Level8} {
		t.Run(fmt.Sprint("level ", level), func(t *testing.T) {
			s := newSite(t)
			s.node.do(t, &fsm.Raise{Level: level})
			s.node.keep(1)
			s.rewriteRecord()
			s.do("PUT", "/v1/kv/rollouts/app/note", "old").is(201, wire.Applied)
			state, _ := s.node.Stale()
			s.do("PUT", "/v1/kv/rollouts/app/note", "new").is(200, wire.Applied)
			s.rewriteRecord()
			test(t, s, state.Revision())
		})
	}
}

// If this fails, a program that copies or deletes what it lists meets keys that it may not write. Its next page
// fails too, because a record has no past.
func TestListsLeaveOutCanaryRecords(t *testing.T) {
	withRecordAtEachLevel(t, func(t *testing.T, s *site, since uint64) {
		for query, want := range map[string]string{
			"":                                   "rollouts/app/note",
			"?prefix=rollouts/app/&shallow=true": "rollouts/app/note",
			"?mentions=1":                        "",
			fmt.Sprint("?revision=", since):      "rollouts/app/note",
			"?prefix=" + canaryRecords:           canaryRecord,
		} {
			var got []string
			for _, k := range decode[wire.List](s.do("GET", "/v1/kv"+query, "").is(200, "")).Keys {
				got = append(got, k.Key)
			}
			equal(t, "the list"+query, want, strings.Join(got, " "))
		}
		equal(t, "the document", `{"note":"new"}`, strings.TrimSpace(string(s.do("GET", "/v1/document/rollouts/app/", "").body)))
	})
}

// If this fails, a watch of the whole store can't continue after a restart of its node.
func TestWatchesLeaveOutCanaryRecords(t *testing.T) {
	withRecordAtEachLevel(t, func(t *testing.T, s *site, since uint64) {
		all := s.follow(fmt.Sprint("?after=", since), lines)
		equal(t, "the status", 200, all.status)
		equal(t, "the past", "rollouts/app/note", all.next().Changes[0].Key)
		s.node.keep(100)
		all, named := s.follow("", lines), s.follow("?prefix="+canaryRecords, lines)
		s.rewriteRecord()
		s.do("PUT", "/v1/kv/last", "1").is(201, wire.Applied)
		equal(t, "the next change", "last", all.next().Changes[0].Key)
		equal(t, "a watch of the records", canaryRecord, named.next().Changes[0].Key)
	})
}

// If this fails, the records keep an operator from repairing the keys beside them.
func TestRollbackLeavesOutCanaryRecords(t *testing.T) {
	withRecordAtEachLevel(t, func(t *testing.T, s *site, _ uint64) {
		s.do("POST", "/v1/rollback/rollouts/", `{}`).is(200, wire.Applied)
		equal(t, "the key", "old", string(s.do("GET", "/v1/kv/rollouts/app/note", "").body))
		equal(t, "the record", "11", string(s.do("GET", "/v1/kv/"+canaryRecord, "").body))
	})
}

// If this fails, a caller is told to ask for a right that would not help.
func TestRefusalsOfCanaryRecordSayWhy(t *testing.T) {
	s := newUnseenSite(t)
	s.grant("web", fsm.Grant{Prefix: "app/", Rights: fsm.RightRead | fsm.RightRollout})
	s.rewriteRecord()
	const withTTL = `{"holder":"x","ttlMs":15000,"replace":true,"value":"{}"}`
	for refused, want := range map[*answer]string{
		s.as("web", "PUT", "/v1/kv/"+canaryRecord, "{}"):          "only the cluster writes",
		s.as("web", "POST", "/v1/acquire/"+canaryRecord, withTTL): "only the cluster writes",
		s.as("web", "DELETE", "/v1/kv/"+canaryRecord, ""):         "only an administrator of its tree may delete",
	} {
		if p := refused.fails(wire.CodeForbidden); !strings.Contains(p.Detail, want) {
			t.Errorf("%s: the detail is %q", refused.what, p.Detail)
		}
	}
}
