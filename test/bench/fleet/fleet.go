// Package fleet has the callers of `bench fleet`: many instances with one client each, and a bystander.
//
// The benchmark starts one process for the instances and one for the bystander. It sends each a [Plan],
// and then any number of [Request]s, as lines of JSON. The response to each request is a [Status].
//
// To measure the client of a release, build ./program in that release's source, and pass it to the benchmark
// with -clients.
package fleet

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"slices"
	"time"
)

// The kinds of fleet. A change has a version, and each kind has its way to apply it.
const (
	Config        = "config"        // FollowConfig has the version
	Exec          = "exec"          // `exec --watch` has started its command with the version
	Registrations = "registrations" // the instance is listed with the version
	Locks         = "locks"         // the instance holds its lock, and has written the version with it
)

const (
	// LockTTL is that of the bystander's lock and of the instances' locks.
	LockTTL = 15 * time.Second
	// ConfigPrefix is above all layers.
	ConfigPrefix = "config/"
	// StagedLayer is the layer that a rollout changes. All services follow it.
	StagedLayer = ConfigPrefix + "production/"
	// BadKey makes each instance of Config refuse its values, as long as it exists.
	BadKey = baseLayer + "bad"
	// InstancePrefix is above the keys of registrations and locks.
	InstancePrefix = "instances/"

	baseLayer   = ConfigPrefix + "base/"
	versionKey  = baseLayer + "version"
	lateReport  = 2 * time.Second // longer than etcd needs to deliver a change
	callTimeout = 10 * time.Second
	retryPause  = time.Second // of an instance, after its client has given up
)

// Plan says what a process is.
type Plan struct {
	Bystander     bool // otherwise the instances
	Etcd          bool // otherwise fencekv
	Kind          string
	Instances     int
	Services      int           // that the instances belong to
	SharedLast    bool          // each service has its own layer first, so that all report in one folder
	Health        bool          // each instance of Config has a health check, which passes
	ManyAddresses bool          // each instance calls from its own loopback address
	Ramp          time.Duration // over which the instances start
	Endpoints     []string
	Rotate        bool     // each instance of fencekv begins Endpoints at another node
	CA            string   // file
	AdminSecret   string   // of the bystander
	Secrets       []string // by service
	Binary        string   // of fencekv, for Exec
}

// Follows reports whether the instances learn of a change from the store. The other kinds learn of it
// from a Request.
func (p *Plan) Follows() bool { return p.Kind == Config || p.Kind == Exec }

// endpointsOf returns the endpoints in the order of one instance.
func (p *Plan) endpointsOf(instance int) []string {
	if !p.Rotate {
		return p.Endpoints
	}
	first := instance % len(p.Endpoints)
	return slices.Concat(p.Endpoints[first:], p.Endpoints[:first])
}

// Request asks for a Status.
type Request struct {
	Version     int64 // of the newest change; the process begins to apply it if it is new
	Now         bool  // the bystander writes a new version past the canaries
	LateReports bool  // in the new phase, the instances of etcd wait with each report
	NewPhase    bool  // the bystander forgets its longest gap
	CountOpen   bool  // fill in Status.Open
	List        bool  // fill in Status.Listed
}

// Status is the state of a process.
type Status struct {
	Done    int       // instances that have the version; 1 if the bystander has written it
	DoneAt  time.Time // when the last of them got it
	Losses  int64     // of locks, or exits of `exec --watch`
	Problem string    // the newest error of a client

	// These are only for the instances.
	Checked     int   // those of Done whose health check has run with the version
	Refusing    int   // instances that have refused BadKey
	Dials       int64 // including those that failed
	Connections int64 // that were ever opened
	Open        int   // connections now

	// These are only for the bystander.
	Holds      bool          // its lock
	LongestGap time.Duration // between two acknowledged writes
	Listed     int           // instances whose report or key in the store has the version; with Plan.Health, only healthy ones
}

// Layers returns the prefixes that a service follows.
func (p *Plan) Layers(service int) []string {
	if p.SharedLast {
		return []string{ownLayer(service), StagedLayer, baseLayer}
	}
	return []string{baseLayer, StagedLayer, ownLayer(service)}
}

func ownLayer(service int) string { return fmt.Sprintf("%sservice-%d/", ConfigPrefix, service) }

// Serve runs the plan in the first line of in, and responds to the requests after it until in ends.
func Serve(in io.Reader, out io.Writer) error {
	requests := json.NewDecoder(in)
	var plan Plan
	if err := requests.Decode(&plan); err != nil {
		return fmt.Errorf("read the plan: %w", err)
	}
	start := startInstances
	if plan.Bystander {
		start = startBystander
	}
	respond, err := start(context.Background(), &plan)
	if err != nil {
		return err
	}
	for {
		var request Request
		err := requests.Decode(&request)
		if errors.Is(err, io.EOF) {
			return nil
		}
		if err != nil {
			return fmt.Errorf("read a request: %w", err)
		}
		status, err := respond(request)
		if err != nil {
			return err
		}
		if err := json.NewEncoder(out).Encode(status); err != nil {
			return err
		}
	}
}

// responder is a running role.
type responder func(Request) (Status, error)

// record is the part of a report that the bystander reads. Registrations and locks write their version
// in this form.
type record struct {
	Revision int64  `json:"revision"`
	State    string `json:"state"`
}

func recordOf(revision int64) []byte { return fmt.Appendf(nil, `{"revision":%d}`, revision) }
