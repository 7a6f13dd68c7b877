package keys

import (
	"cmp"
	"crypto/sha256"
	"encoding/binary"
	"fmt"
	"net/http"
	"slices"
	"strings"
	"time"

	"github.com/fencekv/fencekv/configuration/canaries"
	"github.com/fencekv/fencekv/configuration/rollouts"
	"github.com/fencekv/fencekv/fsm"
	"github.com/fencekv/fencekv/httpapi/internal/call"
	"github.com/fencekv/fencekv/httpapi/internal/problem"
	"github.com/fencekv/fencekv/httpapi/wire"
)

// Configs serves the merged documents of layers.
type Configs struct {
	watches   *Watches
	layers    *layerCache
	documents *mergedCache
}

// NewConfigs returns the handler of a node, which keeps up to cacheBytes of documents.
func NewConfigs(watches *Watches, cacheBytes int64) *Configs {
	return &Configs{
		watches:   watches,
		layers:    newLayerCache(watches.Node),
		documents: newMergedCache(int(cacheBytes), watches.Metrics.Configs.CacheBytes),
	}
}

// configQuery is a request for the document of some layers.
type configQuery struct {
	layers   []string
	optional []string
	consumer string // the key of its report; may be empty
	origins  bool
	known    knownRevisions
	wait     time.Duration
}

// configView is what a caller would get from one state, without the values.
type configView struct {
	state      *fsm.State
	verdict    canaries.Verdict
	contents   checksum // names the document
	tag        uint64   // the ETag
	held       []uint64
	canary     bool
	inRollout  bool
	newestPart uint64
	size       treeMeasure
	failure    *problem.Problem // why there is no document
	watched    []string         // only a write under these prefixes can change the view
	report     *reportAdvice    // nil until adviceOn
}

// reportAdvice says how a consumer reports on a document.
type reportAdvice struct {
	skipsTrying bool
	delay       time.Duration
}

// Get returns the document that a consumer may run now. With ?wait it first waits for news.
func (s *Configs) Get(w http.ResponseWriter, c *call.Call) error {
	q, err := readConfigQuery(c)
	if err != nil {
		return err
	}
	err = s.respond(w, c, q)
	if p := heldValuesGone(err); p != nil {
		return s.countFailure(p)
	}
	return err
}

func readConfigQuery(c *call.Call) (*configQuery, error) {
	layers, layersErr := c.QueryTrees("layer")
	consumer, consumerErr := queryConsumer(c)
	origins, originsErr := c.QueryFlag("origins")
	known, knownErr := parseKnownRevisions(c.Header)
	wait, waitErr := c.QueryDuration("wait", maxKeyWait)
	if err := cmp.Or(layersErr, consumerErr, originsErr, knownErr, waitErr); err != nil {
		return nil, err
	}
	optional := c.Query["optional"]
	for _, prefix := range optional {
		if !slices.Contains(layers, prefix) {
			return nil, problem.Invalid("optional", "%q must also be given as a layer, which says where it belongs", problem.Truncate(prefix))
		}
	}
	if slices.ContainsFunc(layers, func(prefix string) bool { return strings.HasPrefix(consumer, prefix) }) {
		return nil, problem.Invalid("consumer", "must not be inside a layer, or each report would cause the next")
	}
	return &configQuery{layers: layers, optional: optional, consumer: consumer, origins: origins, known: known, wait: wait}, nil
}

func (s *Configs) respond(w http.ResponseWriter, c *call.Call, q *configQuery) error {
	var view *configView
	look := func(state *fsm.State) (err error) {
		if view == nil || view.state != state {
			view, err = s.viewOf(c, state, q)
		}
		return err
	}
	send := func(state *fsm.State, _ wire.Read) error {
		if err := look(state); err != nil {
			return err
		}
		return s.send(w, c, q, view)
	}
	if q.wait == 0 || !q.known.given {
		state, read, err := s.watches.States.Read(w, c)
		if err != nil {
			return err
		}
		return send(state, read)
	}
	return s.watches.longPoll(w, c, poll{
		wait: q.wait, send: send, consumer: q.consumer,
		isKnown:  func(state *fsm.State) bool { return look(state) == nil && view.isIn(q.known) },
		concerns: func(change fsm.Change) bool { return q.consumer != "" || mayChangeTree(change) },
		until:    func() time.Time { return view.verdict.Until },
		skipsQueue: func(state *fsm.State) bool { // the others wait for the canary, and get nothing until then
			if look(state) != nil {
				return false
			}
			return view.verdict.IsCanary || view.isIn(q.known) || s.adviceOn(c, q, view).delay > 0
		},
		prefixes: func() []string {
			watched := view.watched
			view = nil // a poll must not keep an old state in memory
			return watched
		},
	})
}

func (s *Configs) verdictOf(c *call.Call, state *fsm.State, q *configQuery) canaries.Verdict {
	life := canaries.Starts
	if len(q.known.listed) > 0 {
		life = canaries.Runs
	}
	v, _ := s.watches.canaryVerdict(c, state, q.layers, q.consumer, life)
	return v
}

// viewOf returns what q gets from state. It fails like admitLayer.
func (s *Configs) viewOf(c *call.Call, state *fsm.State, q *configQuery) (*configView, error) {
	v := &configView{state: state, verdict: s.verdictOf(c, state, q), held: []uint64{}, watched: slices.Clone(q.layers)}
	if v.verdict.Watch != "" {
		v.watched = append(v.watched, v.verdict.Watch)
	}
	hold := v.verdict.Hold
	if err := hold.Gone(); err != nil {
		if len(q.known.listed) == 0 {
			return nil, err
		}
		v.tag = q.known.listed[0] // it keeps whatever it has
		return v, nil
	}
	v.canary = v.verdict.IsUnproven
	contents := fmt.Append(nil, state.ClusterID(), " ", state.Epoch(), q.origins)
	var stored []storedKeys
	for _, prefix := range q.layers {
		standing := rollouts.StandingOf(state, prefix, q.consumer)
		layer, err := s.layers.summary(state, prefix, q.consumer, standing.Excluded, hold)
		if err != nil {
			return nil, err
		}
		contents = fmt.Appendf(contents, "%q%x", prefix, layer.contents)
		if q.consumer != "" {
			stored = append(stored, layer.stored)
			v.canary = v.canary || len(standing.DependsOn) > 0 && s.isAhead(state, prefix, q.consumer, standing)
		}
		v.inRollout, v.newestPart = v.inRollout || standing.IsInRollout, max(v.newestPart, layer.newestPart)
		v.held = append(v.held, layer.held...)
		v.watched = append(v.watched, standing.DependsOn...)
		v.size.keys += layer.keys
		v.size.bytes += layer.bytes
		if layer.keys == 0 && v.failure == nil && !slices.Contains(q.optional, prefix) {
			v.failure = emptyLayer(prefix, len(layer.held) > 0 || hold.ID(prefix) != "")
		}
	}
	v.failure = cmp.Or(v.failure, v.size.checkLimits(wire.Facts{}, "The keys of all layers count"))
	slices.Sort(v.held)
	slices.Sort(v.watched)
	v.held, v.watched = slices.Compact(v.held), slices.Compact(v.watched)
	v.contents = sha256.Sum256(contents)
	// A write that waits for a canary is not in the tag, so it costs the others no response and no report.
	tagWith := func(isCanary bool) uint64 {
		sum := sha256.Sum256(fmt.Append(contents, stored, v.held, isCanary, v.failure == nil))
		return binary.BigEndian.Uint64(sum[:])%wire.MaxNumber + 1
	}
	// A caller that got these values without the mark has tried them already, and would only try them again.
	if v.tag = tagWith(false); v.canary && !slices.Contains(q.known.listed, v.tag) {
		v.tag = tagWith(true)
	}
	if hold != nil {
		v.held = hold.Held
	}
	return v, nil
}

// isAhead reports whether stages give a consumer another layer than a caller without a report.
func (s *Configs) isAhead(state *fsm.State, prefix, consumer string, standing rollouts.Standing) bool {
	own, ownErr := s.layers.summary(state, prefix, consumer, standing.Excluded, nil)
	others, err := s.layers.summary(state, prefix, "", rollouts.StandingOf(state, prefix, "").Excluded, nil)
	return cmp.Or(ownErr, err) != nil || others.contents != own.contents
}

// isIn reports whether the caller has v. The tag * stands only for documents.
func (v *configView) isIn(known knownRevisions) bool {
	return known.has(v.tag) && (v.failure == nil || !known.any)
}

func (s *Configs) send(w http.ResponseWriter, c *call.Call, q *configQuery, v *configView) error {
	etag := wire.FormatETag(v.tag)
	store := w.Header().Get(wire.HeaderStore)
	revision := v.state.Revision()
	if v.isIn(q.known) {
		c.AnswerHeaders.Set(w.Header(), call.HeaderETag, etag)
		w.WriteHeader(http.StatusNotModified)
		return nil
	}
	if p := v.failure; p != nil { // without the header, so that no tool saves the tag beside an older document
		p.Facts.ETag, p.Facts.Store, p.Facts.Revision, p.Facts.Held = etag, store, revision, v.held
		return s.countFailure(p)
	}
	merged, release, err := s.documents.get(c, v.contents, func() (*mergedDocument, error) { return s.merge(c, q, v) })
	if err != nil {
		return err
	}
	defer release()
	c.AnswerHeaders.Set(w.Header(), call.HeaderETag, etag)
	advice := s.adviceOn(c, q, v)
	merged.send(w, c, wire.Config{
		ETag: etag, Store: store, Revision: revision, Held: v.held, Canary: v.canary,
		SkipTrying: advice.skipsTrying, ReportAfterMs: advice.delay.Milliseconds(),
	})
	return nil
}

// adviceOn decides once for each view. Only a consumer for which no canary or rollout waits may report late.
func (s *Configs) adviceOn(c *call.Call, q *configQuery, v *configView) *reportAdvice {
	if v.report != nil {
		return v.report
	}
	isOrdinary := !v.inRollout && !v.canary && v.failure == nil
	v.report = &reportAdvice{skipsTrying: isOrdinary && rollouts.MaySkipTrying(v.state, q.consumer, v.newestPart)}
	if v.report.skipsTrying && !v.verdict.IsCanary && c.Prefers(wire.PreferLateReport) {
		v.report.delay = s.watches.Gate.DelayReport()
	}
	return v.report
}

func (s *Configs) merge(c *call.Call, q *configQuery, v *configView) (*mergedDocument, error) {
	defer c.Ticket.EndBuilding()
	if err := c.ReserveList(v.size.bytes + 2*bytesOfNode*v.size.keys); err != nil {
		return nil, err
	}
	s.watches.Metrics.Configs.Merges.Inc()
	return mergeLayers(v.state, q, v.verdict.Hold, c.Reads)
}

func (s *Configs) countFailure(p *problem.Problem) error {
	s.watches.Metrics.Configs.Failures.WithLabelValues(string(p.Code)).Inc()
	return p
}

func emptyLayer(prefix string, isHeld bool) *problem.Problem {
	advice := "Check its name, or declare it optional"
	if isHeld {
		advice = "A rollout in stages or a canary still holds its first keys back"
	}
	return &problem.Problem{
		Code: wire.CodeKeyNotFound, Facts: wire.Facts{Resource: prefix},
		Detail: fmt.Sprintf("the layer %q has no configuration. %s", prefix, advice),
	}
}
