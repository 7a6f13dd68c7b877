package server

import (
	"fmt"
	"slices"

	"github.com/hashicorp/go-hclog"
	"github.com/prometheus/client_golang/prometheus"

	"github.com/fencekv/fencekv/cluster"
	"github.com/fencekv/fencekv/fsm"
	"github.com/fencekv/fencekv/httpapi/wire"
)

var (
	protectionOn = prometheus.NewDesc("fencekv_protection",
		"1 if a protection is switched on at this node, otherwise 0.", []string{"kind"}, nil)
	settingProblems = prometheus.NewDesc("fencekv_setting_problems",
		"Settings that may protect nothing, such as an empty one. fencekv doctor names them.", []string{"problem"}, nil)
)

// protections tells the status, the metrics and the log which protections are on, and which settings ask for
// one in vain.
type protections struct {
	node    *cluster.Node
	options *Options
}

// state returns nil until the node has been up to date, because its store may lack anything before that.
func (p *protections) state() *fsm.State {
	if state, age := p.node.Stale(); age != cluster.UnknownAge {
		return state
	}
	return nil
}

func (p *protections) problems() []wire.SettingProblem {
	all := slices.Clone(p.options.SettingProblems)
	if state := p.state(); state != nil {
		for _, prefix := range p.options.AuditReads {
			if !coversKey(state, prefix) {
				all = append(all, noKeyProblem(prefix))
			}
		}
	}
	return all
}

// coversKey counts a deleted key, because its history can be read. The whole store needs no key.
func coversKey(state *fsm.State, prefix string) bool {
	for range state.Entries(prefix, "") {
		return true
	}
	return prefix == ""
}

func noKeyProblem(prefix string) wire.SettingProblem {
	return wire.SettingProblem{
		Setting: "audit-reads", Problem: wire.SettingNoKey, Message: fmt.Sprintf("the audited prefix %q covers no key", prefix),
		Advice: "Compare it with `fencekv list`. If its keys come later, nothing is wrong.",
	}
}

// warn logs the problems once. It leaves out prefixes without keys, because every new cluster has them.
func (p *protections) warn(log hclog.Logger) {
	for _, problem := range p.options.SettingProblems {
		log.Warn(problem.Message, "advice", problem.Advice)
	}
}

// Describe implements prometheus.Collector.
func (*protections) Describe(to chan<- *prometheus.Desc) {
	to <- protectionOn
	to <- settingProblems
}

// Collect implements prometheus.Collector.
func (p *protections) Collect(to chan<- prometheus.Metric) {
	o := p.options
	on := map[string]bool{"tls": o.TLS.Cert != "", "encryption": o.Node.Keys != nil, "backups": o.Node.Backups.Dir != "", "audit": o.AuditLog != nil}
	if state := p.state(); state != nil {
		on["access-control"] = state.AccessControl()
	}
	for kind, isOn := range on {
		to <- prometheus.MustNewConstMetric(protectionOn, prometheus.GaugeValue, map[bool]float64{true: 1}[isOn], kind)
	}
	counts := map[string]float64{wire.SettingEmpty: 0, wire.SettingQuoted: 0, wire.SettingNoKey: 0}
	for _, found := range p.problems() {
		counts[found.Problem]++
	}
	for problem, count := range counts {
		to <- prometheus.MustNewConstMetric(settingProblems, prometheus.GaugeValue, count, problem)
	}
}
