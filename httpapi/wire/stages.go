package wire

// Admission answers GET /v1/admission. It turns the keys that a consumer has read into those that it may use.
type Admission struct {
	// Keys are the previous values of the keys that are held back. A key that didn't exist is Deleted.
	Keys     []WatchedKey `json:"keys"`
	Revision uint64       `json:"revision"` // up to which the consumer's keys are known to be current
	Held     []uint64     `json:"held"`     // revisions of the changes that it must not use yet, in order

	// Canary says that its keys have a change which stages still hold back from others, as in Config.
	Canary bool `json:"canary,omitempty"`

	// Outdated says that the consumer must not use its keys at all. They have changed, so its watch brings
	// newer ones.
	Outdated bool `json:"outdated,omitempty"`
	Read
}

// LayerSeparator joins the prefixes in a request for an Admission. No key contains it.
const LayerSeparator = "\n"

// Tried names the last keys that have made a difference to a consumer. It is no canary for a later change.
type Tried struct {
	Revision uint64   `json:"revision"`
	Held     []uint64 `json:"held,omitempty"`
}

// StageEach is the size of a stage that has one consumer of each service.
const StageEach = "each"

// Stage says how far a rollout in stages has come.
type Stage struct {
	Sizes  []string `json:"sizes"`  // such as "1" and "25%". One more stage follows, for all consumers
	Number int64    `json:"number"` // of the open stage, from 1
}

// StageProgress is what a pipeline must know to begin a rollout in stages, and to fill the open stage.
type StageProgress struct {
	Obstacle string `json:"obstacle,omitempty"` // why a rollout in stages can't begin
	Failure  string `json:"failure,omitempty"`  // why the open stage can't succeed
	Retained bool   `json:"retained,omitempty"` // the prefix has a retention, so the store keeps its previous values

	// LeaderSteers is always true. The apply of release 0.13.0 refuses a node that leaves it out.
	LeaderSteers bool `json:"leaderSteers,omitempty"`

	// These count the live consumers to which the change makes a difference, as far as that is known.
	Consumers int64 `json:"consumers"`
	Admitted  int64 `json:"admitted"`
	Healthy   int64 `json:"healthy"` // of those that are admitted

	Unaffected int64 `json:"unaffected"` // they were admitted, and the change has made no difference to them
	Vacant     int64 `json:"vacant"`     // places in the stage whose consumers have ended

	// The stage needs More consumers. They are those whose reports were created up to the revision Through.
	More    int64  `json:"more"`
	Through uint64 `json:"through"`

	Services *StageServices `json:"services,omitempty"`

	NoCanary    int64  `json:"noCanary,omitempty"`    // services of which the full stage has no consumer
	NoCanaryFor string `json:"noCanaryFor,omitempty"` // name of a consumer of one of them
	Untested    bool   `json:"untested,omitempty"`    // those of a service that could try the change fail for other reasons

	// AwaitCorrection counts the failing consumers that are held back from a correction. In their service, a canary is
	// healthy with the change, and no consumer is healthy without it. Unless the change replaces a suspect of their
	// failure, the canary has been healthy for 20 seconds, because the end of an outage looks the same at first.
	AwaitCorrection int64 `json:"awaitCorrection,omitempty"`

	// HoldsOnlySick says that the stages protect nobody. All canaries are healthy, and the change has cured each service
	// with held-back consumers. Those have all stayed sick for 20 seconds since a canary of theirs passed its check.
	HoldsOnlySick bool `json:"holdsOnlySick,omitempty"`

	Untried *UntriedKeys `json:"untried,omitempty"` // nil if there are none, or consumers are still held back
	Trials  *Trials      `json:"trials,omitempty"`

	Audience *Audience `json:"audience,omitempty"` // nil without an unfinished rollout

	Recoveries []Recovery `json:"recoveries,omitempty"` // the newest first; at most 10, and none during a rollout
}

// Recovery names the consumers that were healthy until they got the change of a rollout, and have not recovered since
// its undo. They could not test the same values again.
type Recovery struct {
	Revision  uint64   `json:"revision"` // of the change
	Keys      []string `json:"keys"`     // that it has written or deleted, sorted, without those whose data the undo has kept
	Consumers int64    `json:"consumers"`
	Names     []string `json:"names"` // of the first 10
}

// Audience describes the consumers to which the change of an unfinished rollout makes a difference, as far as that
// is known. Unlike the counts of StageProgress, it also covers the last stage, and a rollout without stages.
type Audience struct {
	Admitted int64    `json:"admitted"`        // without those that fail for other reasons
	Healthy  int64    `json:"healthy"`         // of those
	Names    []string `json:"names,omitempty"` // of the 10 youngest that are admitted, sorted

	Checks []ServiceChecks `json:"checks,omitempty"` // for each service

	Stops     []Stops `json:"stops,omitempty"`     // the most frequent first; at most 10
	MoreStops int64   `json:"moreStops,omitempty"` // how many consumers are beyond that
}

// ServiceChecks counts the consumers of one service with and without a health check, also those that are held back.
type ServiceChecks struct {
	Checked      int64  `json:"checked"`
	Unchecked    int64  `json:"unchecked"`
	UncheckedFor string `json:"uncheckedFor,omitempty"` // name of one of those
}

// Stops says how often a consumer has stopped in good order while it had the change.
type Stops struct {
	Name  string `json:"name"` // of the last process that has stopped
	Times int64  `json:"times"`
}

// UntriedKeys are the keys of a change that no healthy consumer has tried.
type UntriedKeys struct {
	Keys []string `json:"keys"`           // at most 20
	More int64    `json:"more,omitempty"` // how many are beyond that
}

// Trials is what a pipeline must know to repeat the trial of a consumer that ends without a reported failure.
type Trials struct {
	Obstacle string `json:"obstacle,omitempty"` // why a rollout can't do that

	Unfilled    int64  `json:"unfilled,omitempty"`    // places that wait for a successor, and must not pass
	UnfilledFor string `json:"unfilledFor,omitempty"` // name of the consumer that has left one of them
	BakeFrom    uint64 `json:"bakeFrom,omitempty"`    // revision of the newest end or replacement. If it rises, bake again

	// Successors is set if places must be filled. It replaces those of the rollout's record.
	Successors map[uint64]uint64 `json:"successors,omitempty"`

	// Survivors has the services that must be healthy with the change for the time of a bake. It is nil unless the rollout
	// repeats trials.
	Survivors []Survivors `json:"survivors,omitzero"`
}

// Survivors are the processes of one service that are healthy with a change.
type Survivors struct {
	Service string   `json:"service"`           // an opaque ID
	Reports []uint64 `json:"reports,omitempty"` // for each process, the revision at which its report was created
	Stopped string   `json:"stopped,omitempty"` // name of the first consumer that the change may have made stop

	// Processes counts all that have had the change, also those that have ended.
	Processes int64 `json:"processes,omitempty"`

	// Healthy says when its processes were healthy with the change, the earliest first.
	Healthy []HealthySpan `json:"healthy,omitempty"`
	// AddsUp says that its processes live about as long as without the change. The spans then don't overlap, and their
	// sum counts. Otherwise the change may be what stops them, so a single span must last for the bake.
	AddsUp bool `json:"addsUp,omitempty"`
	// Starting counts the new processes that still try the change, if the times add up. A stage doesn't wait for them,
	// because some recycled workers are always starting.
	Starting int64 `json:"starting,omitempty"`
	// Ended says that all its processes have ended, healthy and in good order.
	Ended bool `json:"ended,omitempty"`
}

// HealthySpan is a time in the past. Its bounds count back from the response, so the caller's clock may differ.
type HealthySpan struct {
	FromMsAgo int64 `json:"fromMsAgo"`
	ToMsAgo   int64 `json:"toMsAgo"` // 0 while a process runs
}

// StageServices replaces StageProgress.Through if a size is StageEach.
type StageServices struct {
	Through map[string]uint64 `json:"through,omitempty"` // by an opaque ID of the service
}
